"""Persists the daemon's state, so that other actors do not wait for the disk.

- Owns: the state folder, with each mesh's keys and documents.
- Read first: `actor.py`.

`smeg/edges/disk/` reads and writes the files.
"""
