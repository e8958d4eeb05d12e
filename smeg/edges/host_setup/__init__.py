"""Reads a host, and changes it to its plan (`smeg/host/`)."""
