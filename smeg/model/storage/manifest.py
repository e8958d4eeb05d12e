"""Defines the manifest of a mesh: the list of admin documents that this node's database must contain.

It is stored outside the database, so it reveals lost documents. `actors/membership/recovery.py` keeps it up to date.
"""

from enum import StrEnum

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.documents.token_summary import TokenSummary
from smeg.errors import LocalError
from smeg.model.membership.delivery import Undelivered
from smeg.problems.daemon import DOCUMENTS_LOST, STATE_FILE_DAMAGED

type EvictionTimes = tuple[tuple[NodeKey, int], ...]
"""Evicted or orphaned peers, and when this node saw each go, in seconds since 1970."""


class Topic(StrEnum):
    """The subject of a document. The values are stored, and shown to users."""

    RULES = "rules"
    TAGS = "tags"
    DNS = "DNS records"
    CANCELLATIONS = "token cancellations"
    EVICTIONS = "evictions"
    ADMINS = "admin changes"
    IPV4 = "the IPv4 network"
    OTHER = "other settings"


class ManifestEntry(Struct, frozen=True, array_like=True):
    """A required admin document. A later one under the same key satisfies the entry, too."""

    key: bytes
    """Its key in the replica. For the eviction of a node, that is the node's key."""
    serial: int
    topic: Topic
    token: TokenSummary | None = None
    """The document is no longer needed once this expired token is garbage-collected."""


class Manifest(Struct, frozen=True, rename="camel"):
    entries: tuple[ManifestEntry, ...] | None = None
    """None if none were recorded: a state from before 1.6.0 has no manifest."""
    rules_version: int = 0
    """The highest version of the access rules (ACL) that this node has ever had."""
    has_rules: bool = False
    """Whether members filter connections: the mesh has an ACL, or guests."""
    was_damaged: bool = False
    """Whether the database has lost documents, and the replica has not matched an intact member's since."""
    tokens_since: int = 0
    """When the user last accepted a loss, in seconds since 1970. This node refuses tokens that are older."""
    was_lost: bool = False
    """Whether `was_damaged` is set only because the former manifest could not be read. It may have recorded a loss."""
    undelivered: tuple[Undelivered, ...] = ()
    """This node's changes that take access away, and that no other member has confirmed."""
    evicted_peers: EvictionTimes = ()


class Loss(Struct, frozen=True):
    """Documents that this node's database has lost. The node admits nobody until they are recovered."""

    topics: tuple[Topic, ...] | None
    """None if it is not known what was lost. Empty if all admin documents are present, but others may be missing."""
    denies_all: bool
    """Whether the rules cannot be enforced, so that this host denies all connections from the mesh."""
    is_only_of_manifest: bool = False
    """Whether only the manifest is known to be lost, so that the database may be complete."""

    def in_words(self) -> str:
        if self.is_only_of_manifest:
            return "any that only the damaged manifest.json listed"
        if self.topics is None:
            return "any rules, tags, DNS records, token cancellations and evictions"
        return ", ".join(self.topics) or "which members and used tokens it knew"

    def error(self, mesh: str) -> LocalError:
        """The problem in `status`, and the refusal of commands that need the rules. `mesh` is the mesh's name."""
        if self.is_only_of_manifest:
            doubt = "this node cannot tell whether its database is complete, and admits no new members"
            return STATE_FILE_DAMAGED.error(f"manifest.json of {mesh} was damaged, so {doubt}", "manifest", mesh=mesh)
        effect = "admits no new members" + (" and denies all connections from the mesh" if self.denies_all else "")
        message = f"this node has lost documents of {mesh} ({self.in_words()}) from state.db, so it {effect}"
        return DOCUMENTS_LOST.error(message, mesh=mesh)
