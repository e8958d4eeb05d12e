"""The networks and the exit that a member is set to offer, but does not advertise at the moment, and the reasons.

The member publishes them in an annex, so that `status` can tell its users why they are gone. No route depends on this
annex. IPv4 networks are mapped prefixes, and `::/0` stands for the exit.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from ipaddress import IPv6Network
from itertools import islice

import orjson

from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.model import ipv4
from smeg.model.advertised_routes import may_advertise
from smeg.model.annex_table import labelled
from smeg.model.members import Members

LABEL = "withheld"
"""The label of the annex."""
MAX_OFFERS = 48
"""Offers in the annex. The exit is always among them."""
MAX_REASON_CHARACTERS = 200
Withheld = Mapping[IPv6Network, str]
"""The reason for each offer, as a clause in which "it" is the member."""


def body(withheld: Withheld) -> bytes:
    """The body of the annex. Many offers have the same reason, so each reason is written once."""
    networks: dict[str, list[str]] = {}
    for prefix in sorted(withheld)[:MAX_OFFERS]:
        networks.setdefault(_legible(withheld[prefix]), []).append(str(ipv4.plain(prefix)))
    return orjson.dumps([{"reason": why, "networks": each} for why, each in networks.items()]) if networks else b""


def read_body(text: bytes) -> Withheld:
    """The inverse of `body`. No offers if it cannot be read."""
    with suppress(ValueError):
        return dict(islice(_entries(orjson.loads(text)), MAX_OFFERS))
    return {}


def _entries(value: object) -> Iterator[tuple[IPv6Network, str]]:
    """Raises `ValueError`."""
    for group in value if isinstance(value, list) else ():
        match group:
            case {"reason": str(reason), "networks": list(networks)}:
                yield from ((ipv4.read(str(each).partition("%")[0]), _legible(reason)) for each in networks)


def _legible(reason: str) -> str:
    """A reason as one short line without control characters."""
    line = " ".join("".join(each if each.isprintable() else " " for each in reason[:MAX_REASON_CHARACTERS]).split())
    return line or "it has given no reason"


def withheld_offers(members: Members, annexes: Mapping[NodeKey, Mapping[str, Annex]]) -> dict[NodeKey, Withheld]:
    """The offers that each member withholds, as far as its certificate allows them."""
    found: dict[NodeKey, Withheld] = {}
    for node in sorted(node for node in labelled(annexes, LABEL) if node in members):
        grant, listed = members.table[node].certified.grant, read_body(annexes[node][LABEL].body)
        if allowed := {prefix: reason for prefix, reason in listed.items() if may_advertise(grant, prefix)}:
            found[node] = allowed
    return found
