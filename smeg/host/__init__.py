"""The plan for the host: everything that meshes, shares, exits and rules need beside the WireGuard interfaces.

    packet_path     the whole way of a packet through the host; it leads to every rule; start here
    routing_rules   the step of that way in which the kernel chooses a route
    rules_filter    the step in which the rules of a mesh are enforced
    plan            the function that makes the plan
    layout          the networks and interfaces that the rules name
    forwarding      the settings of the kernel, and the openings in other firewalls
    nft_text        the text of tables, chains and sets
    dry_run         the rules of a mesh for the simulator
    meshes          collects the inputs of the plan from messages
    outcome         the problems, and the offers that count as set up, after the plan was applied

`actors/host.py` applies the plan with `smeg/edges/host_setup/`. `docs/host.md` describes the result.
"""
