"""Defines an entry of the audit log, which `history.py` derives."""

from enum import StrEnum
from hashlib import blake2b

from msgspec import Struct

from smeg.documents.records import PREFIX_BYTES


class HistoryEvent(StrEnum):
    """The types of entries about nodes, admins and tokens. Those about settings are in `setting_kinds.py`."""

    ADMITTED = "admitted"
    CHANGED = "changed"
    """An admin has renewed or changed the certificate of a node."""
    EVICTED = "evicted"
    LEFT = "left"
    ADMIN_ADDED = "admin-added"
    ADMIN_REMOVED = "admin-removed"
    TOKEN_CANCELLED = "token-cancelled"


class HistoryEntry(Struct, frozen=True):
    at: int
    """In seconds since 1970, by the clock of the signer; 0 if the document does not say."""
    what: HistoryEvent | str
    about: bytes
    """The key of the node, admin or device. For a token, the first 8 bytes of the invite's hash."""
    by: bytes
    """The key of the signer."""
    detail: str = ""
    version: int = 0
    """The version number of a setting. It orders the entries of one second."""
    ephemeral: bool = False
    """Whether the entry is garbage-collected along with an ephemeral member or an expired token."""
    name: str = ""
    """The name of the subject, if that is a device or a person."""
    device: bytes = b""
    device_name: str = ""
    tags: frozenset[str] | None = None
    summary: str | None = None
    """These four are as in `HistoryLine`."""

    @property
    def id(self) -> bytes:
        """An id that is the same on all members. A later entry that replaces this one has the same id."""
        is_admin_change = self.what in (HistoryEvent.ADMIN_ADDED, HistoryEvent.ADMIN_REMOVED)
        signer = self.by if is_admin_change else b""
        content = self.what.encode() + b"\0" + self.about + signer
        return blake2b(content, digest_size=PREFIX_BYTES).digest()
