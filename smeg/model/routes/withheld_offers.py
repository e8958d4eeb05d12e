"""Serialises which configured prefixes (*offers*) a member is not advertising now, and why.

The list is the annex `LABEL`, by which `status` on other nodes explains a missing route. IPv4 subnets are IPv4-mapped,
and `::/0` is the exit node. An exit node that is listed but still advertised is degraded, and only a last resort.
An impaired subnet or service is a last resort, too. It is listed under `last_resort`, because members report any of
the `networks` as withdrawn. `unserved` lists the further subnets that members must keep off their default routes: those
that await their checks after a restart, the configured mapped subnets of all these, and on a bridge the subnets whose
routers in another mesh are offline.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address
from itertools import islice

import orjson
from msgspec import Struct

from smeg.documents.annex_readers import reads_json
from smeg.documents.keys import NodeKey
from smeg.model.addressing import ipv4
from smeg.model.membership.annex_table import Annexes, annexes_with_label
from smeg.model.membership.members import Members
from smeg.model.routes.advertised_routes import may_advertise
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.util.notation import abridged
from smeg.util.text_decoding import short_line

LABEL = "withheld"
MAX_OFFERS = 48
"""Offers in the annex. A withheld exit is never cut off, because `::/0` sorts first."""
MAX_REASON_CHARACTERS = 200
_MAX_IMPAIRMENT_REASONS = 4
FIREWALL_DROPS = "its firewall has dropped all requests for the service, and none has passed since"
"""This is a wire format: a restarted provider tells its own mark from that of a health check by this text."""
NOT_CHECKED = "it has not passed a check since an outage"
_NO_ROUTER = "it has no route there"
Withheld = Mapping[IPv6Network, str]
"""The reason for each offer, as a clause in which "it" is the member."""
Served = Mapping[NodeKey, Collection[IPv6Network]]
"""The service addresses of each provider (`MeshFacts.served_addresses`)."""


def body(withheld: Withheld, impaired: Withheld | None = None, unserved: Collection[IPv6Network] = ()) -> bytes:
    """The body of the annex. The `impaired` subnets, and then the `unserved` ones, get the room that is left."""
    room = max(0, MAX_OFFERS - len(withheld))
    last_resorts = _by_reason(_with_few_reasons(impaired or {}), room)
    groups = [{"reason": why, "networks": each} for why, each in _by_reason(withheld, MAX_OFFERS).items()]
    groups += [{"reason": why, "networks": [], "last_resort": each} for why, each in last_resorts.items()]
    for why, each in _by_reason(dict.fromkeys(unserved, _NO_ROUTER), max(0, room - len(impaired or {}))).items():
        groups.append({"reason": why, "networks": [], "unserved": each})
    return orjson.dumps(groups) if groups else b""


def with_outdated(old_body: bytes, outdated: Collection[IPv6Network]) -> bytes:
    """A body that also marks the `outdated` offers as last resorts. All that it has said before stays."""
    withheld, impaired, unserved = _read(old_body) or ({}, {}, {})
    marks = dict.fromkeys(outdated, NOT_CHECKED)
    exit_mark = {DEFAULT_ROUTE: marks.pop(DEFAULT_ROUTE)} if DEFAULT_ROUTE in marks else {}
    return body({**exit_mark, **withheld}, {**marks, **impaired}, unserved)


def _with_few_reasons(impaired: Withheld) -> Withheld:
    """Each subnet may have its own reason, and all of them would not fit into an annex."""
    kept = sorted(set(impaired.values()))[:_MAX_IMPAIRMENT_REASONS]
    return {prefix: why if why in kept else "it gets no answer there" for prefix, why in impaired.items()}


def _by_reason(offers: Withheld, limit: int) -> dict[str, list[str]]:
    """Many offers have the same reason, so each reason is written once."""
    networks: dict[str, list[str]] = {}
    for prefix in sorted(offers)[:limit]:
        networks.setdefault(_sanitised(offers[prefix]), []).append(str(ipv4.unmapped(prefix)))
    return networks


class _OffersWithReason(Struct):
    reason: str
    networks: list[str]
    last_resort: list[str] = []
    unserved: list[str] = []


@reads_json(LABEL, list[_OffersWithReason], otherwise=None)
def _read(groups: list[_OffersWithReason]) -> tuple[Withheld, Withheld, Withheld]:
    """The inverse of `body`."""
    withheld = _parse((network, group.reason) for group in groups for network in group.networks)
    impaired = _parse((network, group.reason) for group in groups for network in group.last_resort)
    unserved = _parse((network, group.reason) for group in groups for network in group.unserved)
    return withheld, {prefix: reason for prefix, reason in impaired.items() if prefix != DEFAULT_ROUTE}, unserved


def read_body(body: bytes) -> Withheld:
    withheld, _impaired, _unserved = _read(body) or ({}, {}, {})
    return withheld


def read_impaired(body: bytes) -> Withheld:
    _withheld, impaired, _unserved = _read(body) or ({}, {}, {})
    return impaired


def read_unserved(body: bytes) -> Withheld:
    _withheld, _impaired, unserved = _read(body) or ({}, {}, {})
    return unserved


def _parse(entries: Iterable[tuple[str, str]]) -> Withheld:
    """Drops IPv6 zone ids (`%eth0`), in which the sender could hide any text."""
    offers = {}
    for network, reason in islice(entries, MAX_OFFERS):
        without_zone_id = network.partition("%")[0]
        offers[ipv4.parse_mapped(without_zone_id)] = _sanitised(reason)
    return offers


def _sanitised(reason: str) -> str:
    return short_line(reason, MAX_REASON_CHARACTERS) or "it has given no reason"


def silence_text(interfaces: Iterable[str], neighbours: Sequence[IPv4Address | IPv6Address]) -> str:
    """The end of the reason for a subnet whose LAN is silent. This is a wire format: the annex has the addresses only
    here, and a restarted router reads them back, also from the annex that an earlier release has published."""
    protocol = "ARP" if neighbours[0].version == 4 else "neighbour discovery"
    addresses = abridged([str(each) for each in neighbours])
    return f"no answer to {protocol} on {', '.join(dict.fromkeys(interfaces))} from {addresses}"


def read_silent_neighbours(reason: str) -> list[IPv4Address | IPv6Address]:
    """The addresses that `silence_text` has listed. Empty for any other reason."""
    addresses = []
    for word in reason.split():
        with suppress(ValueError):  # Most words are not addresses.
            addresses.append(ip_address(word.removesuffix(",")))
    return addresses


def withheld_offers(members: Members, annexes: Annexes, served: Served | None = None) -> dict[NodeKey, Withheld]:
    """The offers that each member withholds, as far as its certificate or `served` allows them."""
    return _allowed(members, annexes, read_body, served or {})


def impaired_subnets(members: Members, annexes: Annexes, served: Served | None = None) -> dict[NodeKey, Withheld]:
    """The subnets that each member offers only as a last resort, as far as its certificate or `served` allows them."""
    return _allowed(members, annexes, read_impaired, served or {})


def unserved_subnets(members: Members, annexes: Annexes) -> dict[NodeKey, Withheld]:
    """The subnets that each member lists as `unserved`, as far as its certificate allows them."""
    return _allowed(members, annexes, read_unserved, served={})


def _allowed(
    members: Members, annexes: Annexes, read: Callable[[bytes], Withheld], served: Served
) -> dict[NodeKey, Withheld]:
    found: dict[NodeKey, Withheld] = {}
    for node in sorted(node for node in annexes_with_label(annexes, LABEL) if node in members):
        grant = members.table[node].certified.grant
        listed = read(annexes[node][LABEL].body)
        services = served.get(node, ())
        allowed = {prefix: why for prefix, why in listed.items() if prefix in services or may_advertise(grant, prefix)}
        if allowed:
            found[node] = allowed
    return found
