"""Defines the *journal*: when admins' documents reached this node, and the versions that they replaced.

A document's date is its signer's word, which a thief can choose. The journal goes by this node's clock, so an undo can
tell what was there before the theft. `actors/membership/journaling.py` chooses the documents, and
`smeg/edges/disk/journal_table.py` stores them. All times are in seconds since 1970.
"""

from enum import StrEnum

from msgspec import Struct


class Contact(StrEnum):
    """Whether this node would have heard of a change. The values are stored."""

    STARTED = "started"
    """The mesh has started here, and may still be catching up. It is not known when it stopped before that."""
    CONNECTED = "connected"
    CUT_OFF = "cut off"


class ContactMark(Struct, frozen=True):
    at: int
    contact: Contact


class JournalEntry(Struct, frozen=True):
    """The journal's part of one write to the database."""

    at: int
    arrived: tuple[bytes, ...] = ()
    """The hashes of documents. Those that are in the journal already keep their time."""
    marks: tuple[ContactMark, ...] = ()


class Past(Struct, frozen=True):
    """The raw documents of a mesh, now and at an earlier `time`."""

    time: int
    documents: tuple[bytes, ...]
    """All that the database has now."""
    replaced: tuple[bytes, ...] = ()
    """All versions that only the journal still has."""
    then: tuple[bytes, ...] | None = None
    """The journaled documents that this node had at that time. None if the journal does not cover it."""
    was_cut_off: bool = False
    """Whether `then` may lack changes that had been made."""
    begins: int | None = None
    """The earliest time that the journal covers. None if it is empty."""
    full_since: int | None = None
    """Set if `time` is not covered because the journal was full then."""
