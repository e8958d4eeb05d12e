"""The part of the system's daemon that runs as root. `docs/guides/firewall.md` describes it for users.

A new member gets its line in /etc/hosts:

1. At the start, `privilege_separation.py` has given the state folder to the user smeg-node, has forked the root helper,
   and has made the daemon that user. `obstacles.py` says on which hosts that is not possible.
2. The Hosts actor sends a `WriteHosts` (`smeg/edges/system/root_requests.py`) to the helper.
3. `serving.py` decodes the request, which checks the form of each name.
4. `request_handler.py` passes the request to `names.py`, which compares it with the configuration. Then the same code
   writes the file as in a daemon that is root.

The helper reads the configuration itself, and takes only names, addresses and numbers from the daemon. It runs only the
configured hooks, publishes only names in the zone or in accepted domains, changes only accept rules and its own policy
in other firewalls, and opens only the sockets of mesh interfaces. Accepted domains never come from the state folder.
"""
