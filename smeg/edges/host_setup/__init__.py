"""Reads a host, and changes it to its plan (`smeg/host/`).

keeper        applies a plan in a safe order; start here
facts         reads the host's own networks
tables        the tables of nftables
held_tables   their second copies, which other programs cannot remove
routing       addresses, routes and routing rules
settings      the kernel's settings, and the values that they had before
"""
