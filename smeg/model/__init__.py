"""Defines the immutable values that actors exchange, and the pure functions that derive them from documents.

| Package | Values |
|---|---|
| `membership/` | the member table, the hash rings for gossip and monitoring, name resolution |
| `addressing/`, `devices/` | the IPv4 addresses of members; devices without a daemon, such as phones |
| `settings/` | what admins sign for a whole mesh, and how concurrent versions merge |
| `routes/`, `tunnels/`, `host_setup/` | routes and shared subnets; WireGuard state; the host's desired state |
| `alerts/` | messages about offline members, and the webhook that gets them |
| `storage/` | what is kept on disk |

`mesh_facts.py` combines all that follows from one mesh's documents. Actors share these objects without locks or copies.
"""
