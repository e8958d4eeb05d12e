"""Negotiates paths for pairs whose packets relays have to decrypt, because one end runs an older version."""
