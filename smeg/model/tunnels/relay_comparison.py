"""Describes the result of comparing a client's relay with its standby."""

from enum import Enum, auto

from msgspec import Struct

from smeg.documents.keys import NodeKey


class Finding(Enum):
    RELAY_LOSES = auto()
    RELAY_IS_SLOW = auto()
    BOTH_LOSE = auto()
    STANDBY_PASSES = auto()
    """A trial has shown nothing against the standby."""
    STANDBY_FAILS = auto()


class Decision(Enum):
    """A client's reaction to a finding."""

    MOVES = auto()
    RETURNS = auto()
    STAYS = auto()
    STANDBY_EXCLUDED = auto()
    SUSPECTS_OWN_LINK = auto()


class EchoCounts(Struct, frozen=True):
    """How one peer has answered the echo requests of a comparison."""

    peer: NodeKey
    lost: int
    """The requests that were not answered in time."""
    rtt: float | None
    """The lowest RTT in seconds, which may be 50 ms too high. None without a reply."""


class Comparison(Struct, frozen=True):
    finding: Finding
    pairs: int
    relay: EchoCounts
    standby: EchoCounts
