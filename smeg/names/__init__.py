"""The names of members, in DNS and in /etc/hosts. `docs/dns.md` has the rules.

A member's name, alias and services are part of its signed record, which gossip brings to all members. On each of them,
`actors/dns.py` and `actors/hosts.py` get the records in `MembersChanged`, and pass them to a `Zone`.
"""
