"""Membership of a mesh: its signed documents, the members that follow from them, and the gossip that spreads them.

The first three files lead from the arrival of a document to the new list of members. `docs/membership.md` has the rules
as users see them.

| File | What is in it |
|---|---|
| `core.py` | the messages: documents arrive, and snapshots go to the other actors |
| `ledger.py` | the checks that a document has to pass |
| `roster.py` | who is a member, and why the others are not |
| `removals.py` | the other nodes that an eviction takes with it |
| `admins.py` | who is an admin, and which documents of a removed admin still count |
| `presence.py` | which members stay after their certificates have expired |
| `replica.py` | the CRDT: which of two documents is newer |
| `chain.py` | verifying certificates up to the root key |
| `certificate_store.py` | storing and finding the verified certificates |
| `rumours.py` | sending new documents to the neighbours |
| `repair_rounds.py` | when to compare the replica, and with which member |
| `repair.py` | comparing two replicas, and exchanging what differs |
| `range_digest.py` | the hash tree for that comparison |
| `admission.py` | a peer admits a node that has a token |
| `introductions.py` | a node presents itself to a member that may not know it |
| `first_state.py` | all documents for a node that knows nobody, and how far it can rely on a part of them |
| `switchboard.py` | which connection belongs to which member |
| `name_conflicts.py` | which of several members keeps a name |
| `device_names.py` | the names of devices without a daemon |
| `history.py` | what `smeg-cli history` lists |
| `clocks.py` | whether this host's clock agrees with the others |
| `settings_watch.py` | when a trial of rules is over, and whether a change is dated in the future |
"""
