"""Tests in Debian containers with their own systemd. `docs/internals/testing.md` says how to run them.

`bed.py` boots the containers in an isolated network, `shell.py` runs commands in them, and `machine.py` reboots them or
cuts their power. `trees.py` builds their file systems, `index.py` is a package index for pip, and `channel.py` a conda
channel. `logins.py` adds ssh and a terminal, and `dns_servers.py` has servers that show which of them was asked.

The router is 203.0.113.1, the containers begin at 203.0.113.7, and "the internet" is 198.51.100.1 or www.example.org.
`bed.add("laptop", nat="home")` puts a container behind a NAT, and `nat="cloud"` forwards all ports to it. The fixture
`bed` lasts for one test and `shared_bed` for one file, and `pair` is a mesh of two containers in the latter.
"""
