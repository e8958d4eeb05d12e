"""Requests port mappings from the NAT router in front of this host.

`mappings.py` creates and renews them by PCP (`port_control.py`), NAT-PMP (`nat_pmp.py`) or UPnP (`upnp.py`).
"""
