"""Describes a change that takes access away, and so is not in force until another member has stored it."""

from msgspec import Struct

from smeg.documents.keys import NodeKey


class Delivery(Struct, frozen=True):
    what: str
    """The change in words, such as "the eviction of laptop". A repeated command has the same."""
    targets: tuple[NodeKey, ...] = ()
    """The nodes that lose access. They could keep the change to themselves."""


RESIGNATION = Delivery("the end of this node's admin role")
"""Its signer is about to leave, so it needs a witness even if that is the only peer."""


class Undelivered(Struct, frozen=True):
    """The places in the replica whose documents no member has confirmed yet. A later version there counts, too."""

    delivery: Delivery
    keys: tuple[NodeKey, ...] = ()
    """The keys of admin documents."""
    labels: tuple[str, ...] = ()
    """The labels of this node's annexes."""
