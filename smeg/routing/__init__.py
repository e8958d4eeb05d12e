"""Routes to prefixes through other members, across any number of meshes.

    received_advertisements    the advertisements in one mesh that count
    member_advertisements      verifies those of one member hop by hop, with `foreign_members`
    path_vector                chooses among the advertised routes, without loops at any moment
    chosen_routes              makes routes for interfaces from the chosen ones
    routed_mesh                one mesh from the point of view of the routing table
    core                       joins all of these for all meshes of the daemon
    mesh_ipv4                  IPv4 addresses and shared networks in one mesh
    host_planner               what the host needs for IPv4, exits and shared networks

Start with `path_vector.py`, which needs nothing else of the daemon. `docs/routing.md` has the rules and the reasons.
"""

from smeg.moved import departed

__getattr__ = departed(__name__)
