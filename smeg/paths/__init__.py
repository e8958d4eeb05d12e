"""Paths that two members agree on: a direct one, a third peer as relay, or TCP. Also the preshared key of their tunnel."""
