"""Computes the paths through relays without `NET_RAW`, which can forward packets only by decrypting them."""
