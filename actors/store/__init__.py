"""Persists the daemon's state, so that other actors do not wait for the disk.

- Owns: the state folder, with each mesh's keys and documents.
- Receives: `SaveOwn`, `SaveMesh`, `DocumentsLearned`, `LoadMesh`, `ForgetMesh` and `TakeBackup`.
- Sends: `Saved` or `SaveFailed`, `MeshLoaded`, `DiskFailed` and `DamageChanged`.
- Read first: `actor.py`.

`smeg/edges/disk/` reads and writes the files.
"""
