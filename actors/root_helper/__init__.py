"""Implements privilege separation: a helper that stays root for a daemon that drops it (`docs/guides/firewall.md`).

The helper is a process, not an actor. Read `request_handler.py` first. A new member gets its line in /etc/hosts:

1. At the start, `privilege_separation.py` has given the state folder to the user smeg-node, forked the root helper, and
   dropped privileges. `smeg/edges/privilege_obstacles.py` finds the setups in which that is unsafe or impossible.
2. The Hosts actor sends a `WriteHosts` (`smeg/edges/system/root_requests.py`) to the helper.
3. `serving.py` decodes the request, which validates the syntax of each name.
4. `request_handler.py` dispatches it to `names.py`, which checks it against the configuration. Then the same code
   writes the file as in a daemon that is root.

The helper reads the configuration itself, and takes only names, addresses and numbers from the daemon. It runs only the
configured hooks, publishes only names in the mesh zone or in domains that root has accepted, changes only accept rules
and its own policy in foreign firewalls, and opens only the sockets of mesh interfaces.
"""
