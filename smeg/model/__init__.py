"""The values that messages carry: the members of a mesh, its rings, routes between meshes, the state of an interface.

They are immutable, so all actors of a node can share one object. When a large value such as `Members` changes, the new
version shares everything that is the same with the one before.

| Subject | Files |
|---|---|
| members | `members` (start here), `rings`, `arrival`, `former_members`, `role_reasons`, `tags` |
| settings that admins sign | `standing` (start here), `setting_versions`, `rules_value`, `tag_merging` |
| interfaces and tunnels | `device`, `slack`, `round_trip`, `forwarding`, `hooks`, `new_keys` |
| routes | `route_policy`, `advertised_routes`, `load_sharing`, `exit_chains`, `withheld_offers` |
| IPv4, exits and shared networks | `ipv4`, `seniority`, `exits`, `shares`, `shared_here` |
| the host | `host_plan`, `kernel_routing`, `openings`, `own_pings`, `nftables_hint` |
| static clients | `static_clients`, `device_evictions` |
| one mesh on this node | `stored`, `restored`, `mesh_settings`, `record_settings`, `enforced_rules` |
"""
