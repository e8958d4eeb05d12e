"""The names of members, in DNS and in /etc/hosts. `docs/dns.md` has the rules.

A member's name, alias and services are part of its signed record, which gossip brings to all members. On each of them,
`actors/dns.py` and `actors/hosts.py` get the records in `MembersChanged`, and pass them to a `Zone`.

    zone            the records of each name, in all meshes of this node; start here
    index           the members and addresses to which a label leads within one mesh
    short_names     which names lead to members also without their zone
    dns_messages    turns the bytes of a query into the bytes of the answer
    exit_queries    which queries of its users an exit answers itself, and which names it hides
    hosts_file      the text of /etc/hosts with the names of the zone
"""
