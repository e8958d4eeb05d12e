"""Membership of a mesh: the CRDT, the certificates that prove who belongs to it, and repair between replicas.

A document passes these steps: `intake` checks it, `chain` follows its credential to the root key, `replica` decides
whether it is newer, and `roster` works out the members. `ledger` holds these parts together, and `core` decides what to
send.

Start with `core.py` for the messages and with `ledger.py` for the state. `docs/membership.md` has the rules and the
reasons.
"""

from smeg.moved import departed

__getattr__ = departed(__name__)
