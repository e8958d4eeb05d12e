"""Identifies smegmesh's own ICMPv6 echo requests, which the access rules of a mesh always allow."""

SELF_TEST = b"smeg"
"""The payload prefix with which `smeg-cli up` and `doctor` test a tunnel."""
ROUTINE_TEST = SELF_TEST + b"idle"
"""The payload prefix of the daemon's periodic tunnel tests, which do not count as use of the tunnel."""
IDENTIFIER = 0x534D
"""The ICMP identifier of the requests that measure paths."""
