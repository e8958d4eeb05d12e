"""Computes the paths to members of older versions, whose packets relays have to decrypt."""
