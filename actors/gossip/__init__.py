"""Carries the other actors' messages between nodes, for all meshes.

- Owns: the gossip port, the connections to other nodes, and the heartbeats' UDP sockets.
- Read first: `actor.py`, then `edges/__init__.py`, which follows a message to another node.

The other modules draw conclusions from the connections: this host's public address (`address_discovery.py`), RTTs
(`member_rtts.py`), evidence of a failure (`monitored_links.py`), and a change of network (`suspend_and_roaming.py`).
"""
