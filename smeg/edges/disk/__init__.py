"""Persists the daemon's state in its state folder. `state_files.py` lists the files and what happens when one is
damaged, and `loader.py` reads and writes them.

A node joins a mesh, and the power fails meanwhile:

1. `store.py` has `mesh_folder.py` create the mesh's folder and write its keys. `files.py` writes each file
   atomically (temporary file, fsync, rename).
2. The mesh's documents go into SQLite (`document_table.py`).
3. `mesh.json` (`mesh_description.py`) is the commit point. If the power fails before it is written, the next start
   treats the mesh as never joined.
"""
