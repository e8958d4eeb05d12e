"""Asks the router in front of this host to open ports.

`port_mapping.py` keeps the ports open, by PCP (`port_control.py`), NAT-PMP (`nat_pmp.py`) or UPnP (`upnp.py`).
"""
