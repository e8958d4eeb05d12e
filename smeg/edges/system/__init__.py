"""This host, apart from WireGuard and the state folder."""
