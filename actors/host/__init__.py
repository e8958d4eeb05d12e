"""Computes the host's desired state beyond its WireGuard interfaces: nftables, policy routing, IPv4 and sysctls.

A user makes this host a subnet router with `smeg-cli share 192.168.1.0/24`:

1. `meshes.py` collects the new setting, and `actors/host/actor.py` asks `plan.py` for the new desired state (the plan).
2. `layout.py` classifies the host's networks and interfaces, now including the shared subnet.
3. `packet_path.py` generates the nftables table that filters and NATs the members' packets. `routing_rules.py` and
   `forwarding.py` add policy routing rules, sysctls, and accept rules for foreign firewalls.
4. `actors/host/edges/reconciler.py` applies the plan, and `offer_checks.py` judges the result. The subnet is
   advertised only if its setup succeeded. Otherwise `replies.py` fails the command with the problem.

`rules_core.py` and `rules_filter.py` enforce each mesh's access rules (ACL). See also `docs/guides/firewall.md`.
"""
