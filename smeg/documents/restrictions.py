"""Defines the *restriction* that an admin signs for a member, a device or an invitation, and its encoding.

A member chooses which of its certificates it presents, so no certificate can take a permission away. A restriction can:
it is a mesh-wide setting (`smeg/model/settings/restrictions.py`), which all members apply to every certificate of its
holder. It does not cover the role, because all members have to agree on who is a peer.
"""

from collections.abc import Collection
from ipaddress import IPv6Network
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from smeg.documents.certificates import ALL_PREFIXES, MAX_END, Grant
from smeg.documents.signing import MAX_PREFIXES
from smeg.util.replacing import replace
from smeg.util.untrusted_json import parse_json

_Time = Annotated[int, Meta(ge=0, le=MAX_END)]


class Restriction(Struct, frozen=True):
    """The most that the holder may do, whatever its certificate says. Times are in seconds since 1970."""

    prefixes: tuple[IPv6Network, ...] = ALL_PREFIXES
    exit: bool = True
    ends: int | None = None
    """When the holder's access ends. None if it is permanent."""
    since: int = 0
    """When `ends` was set."""

    @property
    def is_kept_out(self) -> bool:
        """Whether `admin remove --undo` has ended the access. Every other end lies after the time when it is set."""
        return self.ends == self.since

    def has_ended(self, wall: float) -> bool:
        return self.ends is not None and self.ends <= wall

    def narrow(self, grant: Grant) -> Grant:
        """The permissions that both a certificate and this restriction allow."""
        return replace(grant, prefixes=_overlap(grant.prefixes, self.prefixes), exit=grant.exit and self.exit)

    def __and__(self, other: Restriction) -> Restriction:
        """The stricter value of each field."""
        # The restriction that ends first gives both times. A permanent one sorts last, and `since` breaks a tie.
        earlier = min(self, other, key=lambda each: (each.ends is None, each.ends, each.since))
        prefixes = tuple(sorted(_overlap(self.prefixes, other.prefixes)))
        since = earlier.since
        if earlier.ends is not None and (self.is_kept_out or other.is_kept_out):
            since = earlier.ends  # An earlier expiry must not hide the undo.
        return Restriction(prefixes, self.exit and other.exit, earlier.ends, since)


NO_RESTRICTION = Restriction()
NO_ACCESS = Restriction(prefixes=(), exit=False, ends=1)  # It ended in 1970.


def _overlap(first: Collection[IPv6Network], second: Collection[IPv6Network]) -> tuple[IPv6Network, ...]:
    """The prefixes that lie within both lists. The result is `first` if `second` covers all of that list."""
    covered = [each for each in first if _is_within_any(each, second)]
    # Where `second` is narrower than `first`, its own prefixes are the overlap.
    narrower = [each for each in second if _is_within_any(each, first) and not _is_within_any(each, covered)]
    return (*covered, *narrower)[:MAX_PREFIXES]


def _is_within_any(prefix: IPv6Network, others: Collection[IPv6Network]) -> bool:
    return any(map(prefix.subnet_of, others))


class _Fields(Struct):
    prefixes: Annotated[list[str], Meta(max_length=MAX_PREFIXES)]
    exit: bool
    ends: _Time | None
    since: _Time


def write_restriction(restriction: Restriction) -> bytes:
    prefixes = list(map(str, restriction.prefixes))
    return msgspec.json.encode(_Fields(prefixes, restriction.exit, restriction.ends, restriction.since))


def read_restriction(value: bytes) -> Restriction:
    """A malformed value allows nothing, until an admin replaces it."""
    try:
        fields = msgspec.convert(parse_json(value), _Fields)
        return Restriction(tuple(map(IPv6Network, fields.prefixes)), fields.exit, fields.ends, fields.since)
    except ValueError:
        return NO_ACCESS
