"""Sets up the host beyond its WireGuard interfaces: nftables, policy routing, IPv4 and sysctls.

- Owns: smegmesh's nftables tables, routing rules, IPv4 addresses and routes, sysctls, the kill switch, and the
  connection logs.
- Read first: `actor.py`.

A user makes this host a subnet router with `smeg-cli share 192.168.1.0/24`:

1. `meshes.py` collects the new setting, and `actor.py` asks `plan.py` for the new desired state (the plan).
2. `layout.py` classifies the host's networks and interfaces, now including the shared subnet.
3. `packet_path.py` generates the nftables table that filters and NATs the members' packets. `routing_rules.py` and
   `forwarding.py` add policy routing rules, sysctls, and accept rules for foreign firewalls.
4. `edges/reconciler.py` applies the plan, and `offer_checks.py` judges the result. The subnet is
   advertised only if its setup succeeded. Otherwise `replies.py` fails the command with the problem.

`status` calls this actor `exit`. See also `docs/guides/firewall.md`.
"""
