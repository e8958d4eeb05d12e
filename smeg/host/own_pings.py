"""The marks of the echo requests that smegmesh itself sends. The rules of a mesh let them pass."""

SELF_TEST = b"smeg"
"""The first bytes of the data with which `up` and `doctor` test a tunnel."""
ROUTINE_TEST = SELF_TEST + b"idle"
"""The first bytes of the data with which a daemon tests a tunnel unasked. Such a test is no use of the tunnel."""
IDENTIFIER = 0x534D
"""The identifier in the header of the requests that measure paths."""
