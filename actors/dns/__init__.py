"""Holds the actors that resolve the names of members.

`actor.py` is the host's DNS server, and `hosts_actor.py` writes `/etc/hosts` instead. Both use `name_check.py` and
`short_names.py`. `exit_actor.py` serves devices and the users of an exit node, and `container_actor.py` containers.
"""
