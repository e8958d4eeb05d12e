"""Negotiates paths for pairs whose packets relays have to decrypt, because a client's relay lacks `NET_RAW`."""
