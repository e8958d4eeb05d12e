"""Queries the kernel's routes and conntrack table, and subscribes to changes, over netlink (`requests.py`).

For example, when another VPN adds a route, `host_watch.py` is notified, and `route_lookup.py` looks up the new path.
"""
