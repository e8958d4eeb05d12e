"""The result of `Ledger.take`, under the name by which `tests/builders.py` imports it."""

from smeg.membership.ledger import LedgerChanges

IntakeResult = LedgerChanges
