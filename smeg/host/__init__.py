"""The plan for the host: everything that meshes, shares, exits and rules need beside the WireGuard interfaces.

A user runs `smeg-cli share 192.168.1.0/24`:

1. `meshes.py` collects the new setting, and `actors/host.py` asks `plan.py` for a new plan.
2. `layout.py` names the networks and interfaces of the host, now with the shared one.
3. `packet_path.py` writes the table of nftables that filters and translates the members' packets. Its docstring shows
   the whole way of a packet. `routing_rules.py` and `forwarding.py` add routing rules, sysctls and firewall openings.
4. `smeg/edges/host_setup/reconciler.py` applies the plan, and `outcome.py` judges the result. The network is advertised
   only if it is set up. Otherwise `replies.py` lets the command fail with the problem.

`docs/guides/firewall.md` describes the result.
"""
