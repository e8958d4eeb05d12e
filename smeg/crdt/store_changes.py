"""Describes the effects of offering documents to a `DocumentStore`, which decide what is saved and gossiped."""

from msgspec import Struct, field

from smeg.crdt.reused_counters import ReusedCounter
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.documents.records import Record
from smeg.documents.removes import AdminDocument, Confirmation, Remove


class StoreChanges(Struct):
    changed: dict[NodeKey, list[Record | Remove]] = field(default_factory=dict)
    """By node: the accepted records, leaves and admin documents. Empty if its documents were only dropped."""
    annexes: list[Annex] = field(default_factory=list)
    """The accepted annexes, oldest first."""
    certificates: list[bytes] = field(default_factory=list)
    """The raw certificates that were stored since the last message, issuers first."""
    newly_certified: set[NodeKey] = field(default_factory=set)
    """Nodes with a new certificate, which the other members may not have yet."""
    obsolete: list[bytes] = field(default_factory=list)
    """Hashes of the documents that were replaced or dropped."""
    incomplete: set[NodeKey] = field(default_factory=set)
    """Nodes whose certificates are missing. The sender can be asked for them."""
    waiting: list[bytes] = field(default_factory=list)
    """Raw documents that were refused, but may be accepted once other documents have arrived."""
    overused_invites: set[bytes] = field(default_factory=set)
    """Hashes of the invitations that were used so often that a further node certificate was refused."""
    alarms: list[ReusedCounter] = field(default_factory=list)
    """The cases in which a node has signed two documents with one sequence number, as a cloned node does."""
    has_refused_collected_record: bool = False
    """Whether the record of an already garbage-collected member was refused (`garbage_collection.py`)."""

    @property
    def documents(self) -> tuple[bytes, ...]:
        """The raw documents to save, certificates first."""
        statements = (statement for of_node in self.changed.values() for statement in of_node)
        return (*self.certificates, *(each.raw for each in (*statements, *self.annexes)))

    @property
    def are_urgent(self) -> bool:
        """Whether an admin has signed more than a routine list of members (`Confirmation`), such as an eviction."""
        documents = (document for of_node in self.changed.values() for document in of_node)
        return any(isinstance(each, AdminDocument) and not isinstance(each, Confirmation) for each in documents)
