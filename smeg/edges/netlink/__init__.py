"""The kernel's routes, connections and notifications, by netlink. `requests.py` has the socket and the encoding.

Another VPN adds a route. `host_watch.py` hears of the change, and `route_lookup.py` asks which way a packet takes now.
"""
