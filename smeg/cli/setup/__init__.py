"""Implements `smeg-cli up` and `down`, which connect this machine to its meshes and disconnect it."""
