"""Defines the values that are stored on disk for a mesh. `smeg.edges.disk` reads and writes them."""
