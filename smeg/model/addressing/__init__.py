"""The IPv4 addresses of members, and the tie-break between members that claim the same one."""
