"""Keeps Python API names of earlier releases working. Only the import hook loads this package (`smeg/moved.txt`)."""
