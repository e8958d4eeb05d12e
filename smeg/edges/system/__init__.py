"""Wraps the operating system: subprocesses, files, sockets, /proc, systemd, and the client side of the root helper.

Most modules are independent of each other. `commands.py` runs tools such as `nft`. A daemon that has dropped root sends
privileged work to its helper: `root_requests.py` declares the requests, and `root_helper.py` sends them.
"""
