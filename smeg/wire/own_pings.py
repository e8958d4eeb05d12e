"""Defines how to recognise smegmesh's own ICMPv6 echo requests, which the access rules (ACL) always allow."""

SELF_TEST_PREFIX = b"smeg"
"""The payload prefix with which `smeg-cli up` and `doctor` test a tunnel."""
ROUTINE_TEST_PREFIX = SELF_TEST_PREFIX + b"idle"
"""The payload prefix of the daemon's periodic tunnel tests, which do not count as use of the tunnel."""
ECHO_ID = 0x534D
"""The ICMP identifier of the requests that measure paths."""

MAGIC = b"\xcasmg"
"""The first octets of each packet. WireGuard drops packets that begin with them."""
