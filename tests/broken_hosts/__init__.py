"""A working mesh is broken in the ways in which people do that, and `status` has to lead back to a working mesh.

`office.py` builds the mesh, `faults.py` lists the ways, and `test_broken_hosts.py` tries each of them.
"""
