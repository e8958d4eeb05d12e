"""This node's own part in a mesh. `core` passes each message to the file for that behaviour, and `requests` has the
table of commands.

| Behaviour | Files |
|---|---|
| join; find the mesh again | `joining`, `contacts`; short codes: `codes`, `code_words`, `code_exchange` |
| leave | `leaving` |
| be a peer or a client | `own_role`, `reachability`, `dial_backs`; a client's relay: `relay` |
| get a new certificate, or a new key | `own_certificate`, `rekeying`; the admin's side: `renewing` |
| describe this node | `profile_commands`, `presence_reports`, `discovery` |
| serve static clients | `static_client_host` |
| notice an end, or a copy of the state | `membership_alarms`, `restored`, `second_daemon` |
| as an admin, decide who is in | `invitations`, `evicting`, `confirming`, `granting` |
| as an admin, run the mesh | `admins`, `mesh_rules`, `ipv4_setting`, `admin_duties` |

All of them work with the `context`: `progress` has the states, `directory` the other members, `authority` an admin's
keys, and `settings` the configuration. `record` and `annexes` write this node's documents, and `publishing` decides
when. `saving` has them on disk before they are sent, and `remembered` reads them after a start.
"""
