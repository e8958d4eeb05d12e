"""Serialises which configured prefixes (*offers*) a member is not advertising now, and why.

The list is the annex `LABEL`, by which `status` on other nodes explains a missing route. IPv4 subnets are IPv4-mapped,
and `::/0` is the exit node. An exit node that is listed but still advertised is degraded, and only a last resort.
"""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv6Network
from itertools import islice

import orjson
from msgspec import Struct

from smeg.documents.annex_readers import reads_json
from smeg.documents.keys import NodeKey
from smeg.model.addressing import ipv4
from smeg.model.membership.annex_table import Annexes, annexes_with_label
from smeg.model.membership.members import Members
from smeg.model.routes.advertised_routes import may_advertise
from smeg.text_decoding import short_line

LABEL = "withheld"
MAX_OFFERS = 48
"""Offers in the annex. A withheld exit is never cut off, because `::/0` sorts first."""
MAX_REASON_CHARACTERS = 200
Withheld = Mapping[IPv6Network, str]
"""The reason for each offer, as a clause in which "it" is the member."""


def body(withheld: Withheld) -> bytes:
    """The body of the annex. Many offers have the same reason, so each reason is written once."""
    networks: dict[str, list[str]] = {}
    for prefix in sorted(withheld)[:MAX_OFFERS]:
        networks.setdefault(_sanitised(withheld[prefix]), []).append(str(ipv4.unmapped(prefix)))
    return orjson.dumps([{"reason": why, "networks": each} for why, each in networks.items()]) if networks else b""


class _OffersWithReason(Struct):
    reason: str
    networks: list[str]


@reads_json(LABEL, list[_OffersWithReason], otherwise={})
def read_body(groups: list[_OffersWithReason]) -> Withheld:
    """The inverse of `body`. Drops IPv6 zone ids (`%eth0`), in which the sender could hide any text."""
    entries = ((network, group.reason) for group in groups for network in group.networks)
    return {
        ipv4.parse_mapped(network.partition("%")[0]): _sanitised(why) for network, why in islice(entries, MAX_OFFERS)
    }


def _sanitised(reason: str) -> str:
    return short_line(reason, MAX_REASON_CHARACTERS) or "it has given no reason"


def withheld_offers(members: Members, annexes: Annexes) -> dict[NodeKey, Withheld]:
    """The offers that each member withholds, as far as its certificate allows them."""
    found: dict[NodeKey, Withheld] = {}
    for node in sorted(node for node in annexes_with_label(annexes, LABEL) if node in members):
        grant, listed = members.table[node].certified.grant, read_body(annexes[node][LABEL].body)
        if allowed := {prefix: reason for prefix, reason in listed.items() if may_advertise(grant, prefix)}:
            found[node] = allowed
    return found
