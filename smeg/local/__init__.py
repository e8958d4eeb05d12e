"""This node's own part in a mesh: what it signs, as a member and as an admin.

Read `saving` first. It is the one way in which anything here changes: a command or a timer makes a `Change`, which is
saved, published and answered. After that, each behaviour can be read alone.

| Shared by all behaviours | File |
|---|---|
| a change is saved, published and answered | `saving` |
| the table of commands; their arguments | `requests`, `arguments` |
| entering the mesh; the states; the list of behaviours | `core`, `progress`, `behaviours` |
| the shared state: members, admin keys, configuration | `context`, `directory`, `authority`, `settings` |
| when this node's documents are signed again; a second daemon with the same keys | `publishing` |
| signing the record and the annexes; reading them from the disk | `record`, `annexes`, `remembered` |

| Behaviour of every node | File |
|---|---|
| join; find the mesh again | `joining`, `contacts` |
| exchange a short code for a token | `codes`, `code_words`, `code_exchange` |
| leave | `leaving` |
| be a peer or a client; the tests for that; their messages | `own_role`, `reachability`, `dial_backs` |
| name a client's relay in the record | `relay` |
| learn the address that other members see | `discovery` |
| publish an alias, a description or a service | `profile_commands` |
| adopt a new certificate; get a new key | `own_certificate`, `rekeying` |
| report which members this node sees | `presence_reports` |
| serve static clients | `static_client_host` |
| warn that the membership ends, or has ended | `membership_alarms` |
| start from a backup | `restored` |

| Behaviour of an admin | File |
|---|---|
| make, list and end tokens | `invitations` |
| evict | `evicting` |
| change a member's rights; renew its certificate | `granting`, `renewing` |
| add and remove admins; the root key | `admins` |
| sign the rules; choose the IPv4 network | `mesh_rules`, `ipv4_setting` |
| sign a version of a setting; repeat the one that counts | `setting_signer`, `setting_copies` |
| report a change of a setting that has lost | `setting_conflicts` |
| confirm members; list the history | `confirming`, `history_lists` |
"""
