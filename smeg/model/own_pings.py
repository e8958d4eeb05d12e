"""The marks of the echo requests that smegmesh itself sends. The rules of a mesh let them pass."""

SELF_TEST = b"smeg"
"""The first bytes of the data with which `up` and `doctor` test a tunnel."""
IDENTIFIER = 0x534D
"""The identifier in the header of the requests that measure paths."""
