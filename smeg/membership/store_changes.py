"""The result of offering documents to a ledger, from which the Membership core works out what to save and to send."""

from __future__ import annotations

from msgspec import Struct, field

from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.documents.records import Record
from smeg.documents.removes import AdminDocument, Confirmation, Remove
from smeg.membership.double_counters import DoubleCounter


class StoreChanges(Struct):
    """The effects that the documents of one message had on a ledger."""

    changed: dict[NodeKey, list[Record | Remove]] = field(default_factory=dict)
    """The accepted records and removes, by node. The list is empty if documents about the node were only dropped."""
    annexes: list[Annex] = field(default_factory=list)
    """The accepted annexes, oldest first."""
    certificates: list[bytes] = field(default_factory=list)
    """The raw certificates that were stored since the last message, issuers first."""
    newly_certified: set[NodeKey] = field(default_factory=set)
    """Nodes with a new credential, which the other members may not have yet."""
    obsolete: list[bytes] = field(default_factory=list)
    """Hashes of the documents that were replaced or dropped."""
    incomplete: set[NodeKey] = field(default_factory=set)
    """Nodes whose certificates are missing. The sender can be asked for them."""
    waiting: list[bytes] = field(default_factory=list)
    """Raw documents that were refused with a `RETRYABLE` code."""
    flooded: set[bytes] = field(default_factory=set)
    """The invitations that had no room for a credential."""
    alarms: list[DoubleCounter] = field(default_factory=list)
    has_ended: bool = False
    """Whether a record was refused because it lies behind the horizon (`garbage_collection.py`)."""

    @property
    def are_urgent(self) -> bool:
        """Whether an admin has decided something, such as an eviction or new rules."""
        statements = (statement for of_node in self.changed.values() for statement in of_node)
        return any(isinstance(each, AdminDocument) and not isinstance(each, Confirmation) for each in statements)
