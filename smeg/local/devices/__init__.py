"""This node as the peer of devices, which use a mesh without a daemon.

`smeg-cli device add phone` is carried out by `device_commands.py`. `device_identity.py` gives the phone its IPv4
address and its tags, and `served_devices.py` tells the interface to offer the phone a tunnel.
"""
