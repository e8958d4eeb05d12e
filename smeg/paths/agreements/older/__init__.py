"""Agreements between members whose packets relays decrypt, because one of the two runs an older version."""
