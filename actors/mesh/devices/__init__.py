"""Manages the devices that connect to this peer: plain WireGuard clients, such as phones, that run no daemon.

`device_commands.py` handles `smeg-cli device add phone`. `device_identity.py` gives the phone its IPv4 address and its
tags, `own_devices.py` saves and publishes it, and `served_devices.py` has it added to the WireGuard interface.
"""
