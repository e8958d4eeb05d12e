"""Encodes route advertisements as annexes: one label for each prefix, and one for each certificate of a hop.

The bridges on the routes have most of their issuers in common, so each certificate has its own annex, and is published
only once. This module checks only the syntax; `member_advertisements.py` verifies the signatures.
"""

from collections.abc import Mapping
from contextlib import suppress
from ipaddress import IPv6Network
from itertools import chain

from smeg.documents.annex_readers import reads_bytes
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey, Secret, base32
from smeg.documents.signing import document_hash
from smeg.errors import RemoteError
from smeg.model.routes.advertised_routes import (
    MAX_ROUTE_BYTES,
    AdvertisedRoute,
    Advertisement,
    pack_routes,
    sign_route,
    unpack_routes,
)
from smeg.util.prefixes import read_prefix

_ADVERTISEMENT_LABEL_PREFIX = "offer:"
_CERTIFICATE_LABEL_PREFIX = "paper:"  # The spelling of both labels is part of the protocol.
_HASH_BYTES = 16
"""Bytes of a certificate's hash in its label. The label only has to differ from the other labels of the same node."""


def annex_bodies(
    mesh: str,
    advertisements: Mapping[IPv6Network, Advertisement],
    foreign_proofs: Mapping[tuple[str, NodeKey], tuple[bytes, ...]],
    identity: Secret,
) -> dict[str, bytes]:
    """This node's annexes in a mesh, by label: its signed advertisements, and the certificates for their hops.
    `foreign_proofs` maps a mesh id and a bridge to the certificates that show the bridge to be a member there."""
    by_label = {}
    for certificate in chain.from_iterable(foreign_proofs.values()):
        short_hash = base32(document_hash(certificate)[:_HASH_BYTES])
        by_label[_CERTIFICATE_LABEL_PREFIX + short_hash] = certificate

    # Certificates come first. The annexes are written and sent in this order, and an advertisement without its
    # certificates does not count.
    found = dict(sorted(by_label.items()))
    for prefix, advertisement in sorted(advertisements.items()):
        signed = [sign_route(route, prefix, mesh, identity) for route in advertisement.routes]
        found[f"{_ADVERTISEMENT_LABEL_PREFIX}{prefix}"] = _pack_within_limit(signed)
    return found


def _pack_within_limit(routes: list[AdvertisedRoute]) -> bytes:
    """Pack what fits into one annex, the widest routes first. `mask` has a bit for each served part of the prefix."""
    kept: list[AdvertisedRoute] = []
    widest_first = sorted(routes, key=lambda route: (-route.mask.bit_count(), route.mask))
    for route in widest_first:
        if len(pack_routes([*kept, route])) <= MAX_ROUTE_BYTES:
            kept.append(route)
    return pack_routes(kept)


def is_certificate(label: str) -> bool:
    return label.startswith(_CERTIFICATE_LABEL_PREFIX)


def is_for_routes(label: str) -> bool:
    return label.startswith((_ADVERTISEMENT_LABEL_PREFIX, _CERTIFICATE_LABEL_PREFIX))


def certificates(annexes: Mapping[str, Annex]) -> list[bytes]:
    """The certificates among a member's annexes, in the order of their labels."""
    found = [(label, annex.body) for label, annex in annexes.items() if is_certificate(label) and annex.body]
    return [body for _, body in sorted(found)]


def advertised(annexes: Mapping[str, Annex]) -> dict[IPv6Network, Annex]:
    """The advertisements among a member's annexes, by prefix. They are neither parsed nor verified."""
    prefixes = ((advertised_prefix(label), annex) for label, annex in annexes.items() if annex.body)
    return {prefix: annex for prefix, annex in prefixes if prefix is not None}


def advertised_prefix(label: str) -> IPv6Network | None:
    if not label.startswith(_ADVERTISEMENT_LABEL_PREFIX):
        return None
    return read_prefix(label.removeprefix(_ADVERTISEMENT_LABEL_PREFIX))


@reads_bytes(_ADVERTISEMENT_LABEL_PREFIX, otherwise=(), cached=0)
def _read_routes(body: bytes) -> tuple[AdvertisedRoute, ...]:
    """The decorator registers this parser for the label, without a cache, and returns () for a malformed body."""
    return unpack_routes(body)


def read_advertisement(prefix: IPv6Network, annex: Annex) -> Advertisement:
    """Read the advertisement in an annex. Raises `RemoteError`."""
    routes = _read_routes(annex.body)
    if not routes:
        raise RemoteError("malformed", "the routes cannot be read")
    if str(prefix) != annex.label.removeprefix(_ADVERTISEMENT_LABEL_PREFIX):  # Only the canonical spelling counts.
        raise RemoteError("malformed", f"the offer {annex.label[:60]} is not a prefix")
    return Advertisement(prefix, routes)


def originated_networks(node: NodeKey, annexes: Mapping[str, Annex]) -> list[IPv6Network]:
    """The subnets that a member originates itself: neither routes into other meshes nor the default route."""
    found = []
    for prefix, annex in sorted(advertised(annexes).items()):
        with suppress(RemoteError):  # `member_advertisements.py` reports malformed advertisements.
            origin = read_advertisement(prefix, annex).routes[0].hops[0]  # Only a bridge's hop names a mesh.
            is_originator = not origin.mesh and origin.node == node
            is_default_route = prefix.prefixlen == 0
            if is_originator and not is_default_route:
                found.append(prefix)
    return found


def bridged_networks(annexes: Mapping[str, Annex]) -> list[IPv6Network]:
    """The meshes and subnets that a member advertises as a bridge, without the default route."""
    found = []
    for prefix, annex in advertised(annexes).items():
        with suppress(RemoteError):  # `member_advertisements.py` reports malformed advertisements.
            if prefix.prefixlen > 0 and read_advertisement(prefix, annex).is_bridged:
                found.append(prefix)
    return found
