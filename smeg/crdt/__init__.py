"""Holds the membership CRDT: the signed add set and remove set, and what follows from them."""
