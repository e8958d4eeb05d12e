"""The member table of a mesh (`members.py`), and the values that describe members."""
