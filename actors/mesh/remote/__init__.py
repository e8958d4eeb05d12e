"""Lets an admin run device commands on a peer, and ask any member read-only questions.

`commands.py` is the admin's side. `protocol.py` has the signed request, and the side of the member that verifies it.
"""
