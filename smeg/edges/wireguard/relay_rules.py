"""Generates the nftables netdev table that relays WireGuard data packets. `relay_offload.py` loads it.

On ingress, a verdict map takes the source endpoint and the WireGuard receiver index (`Flow.session`, `@th,96,32`) to a
chain. The chain rewrites addresses and ports, and uses `fwd`, which bypasses routing, conntrack and other firewalls.

GRO (`gro.py`) may coalesce one sender's packets for different receivers into a batch, of which the rules see only the
first header. Links without GRO use the chain `separate`, which forwards everything. Links with GRO use the chain
`joined`, which forwards only two kinds of datagram, and leaves the others to the daemon:

- Those too short to hold two data packets, such as tunnelled TCP ACKs.
- Those of a bulk flow (maps `transfers4` and `transfers6`) whose length is a multiple of the flow's packet size.

A packet of the same size for another receiver can hide inside a bulk flow's batch, and is then misdelivered. As soon as
a batch starts with such a packet, the sender is put into the set `mixed4` or `mixed6`, which suspends its offload.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv4Address, IPv6Address

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard.rtnetlink import Link
from smeg.relaying.local_addresses import DEFAULT_SOURCE
from smeg.relaying.table import MIN_DATA_BYTES, Flow

MIXED_MILLISECONDS = 500
"""How long a sender's offload stays suspended (the sets `mixed4` and `mixed6`)."""
_UDP_HEADER_BYTES = 8
_IP_HEADER_BYTES = {4: 20, 6: 40}
_LONGEST_DATAGRAM_BYTES = 65535
_TWO_PACKETS_BYTES = 2 * (MIN_DATA_BYTES + 32)
"""The minimum length of two data packets with a payload. WireGuard pads an IP packet to at least 32 bytes."""
_SENDER_TYPES = {4: "type ipv4_addr . inet_service", 6: "type ipv6_addr . inet_service"}
_IP_KEYWORD = {4: "ip", 6: "ip6"}
_ELEMENT = re.compile(r"(\S+) \. (\d+) \. (0x[0-9a-f]+) : goto to-(\S+)-(\d+)")
"""Matches a map element in `nft list` output, or the comment that `for_old_nft` writes in its place."""
_FORWARD_RULE = re.compile(r"daddr set (\S+) udp dport set (\d+) ip6? saddr set (\S+)")
"""The receiver and the source address in a rule of `_forward_rule`."""


class Route(Struct, frozen=True):
    """The egress route to an endpoint."""

    link: Link
    neighbour: IPv4Address | IPv6Address
    source: IPv4Address | IPv6Address
    mtu: int


class Ruleset(Struct, frozen=True):
    links: Mapping[Link, bool]
    """The ingress links, and whether each uses GRO."""
    chains: Mapping[str, tuple[str, ...]]
    """The rules by chain name. A chain comes after the chains that it jumps to."""
    elements: Mapping[tuple[str, str], str]
    """The target chain, by map name and key."""
    by_sender: bool = False
    """Whether map keys omit the receiver index (`for_old_nft`)."""


EMPTY_RULESET = Ruleset({}, {}, {})


def build_ruleset(port: int, routes: Mapping[Flow, Route], links: Mapping[Link, bool]) -> Ruleset:
    """The rules that forward these flows from the local UDP port `port`. They arrive on `links`."""
    chains: dict[str, tuple[str, ...]] = {}
    elements: dict[tuple[str, str], str] = {}
    bulk_flows: dict[Endpoint, list[Flow]] = {}
    for flow, route in routes.items():
        chain = _chain_name("to", flow.to)
        chains[chain] = _receiver_rules(port, flow.to, route, links)
        elements[f"flows{_ip_version(flow.source)}", f"{_map_key(flow.source)} . {_receiver_index(flow)}"] = chain
        headers = _IP_HEADER_BYTES[_ip_version(flow.to)] + _UDP_HEADER_BYTES
        if any(links.values()) and 0 < flow.packet_bytes <= route.mtu - headers:
            bulk_flows.setdefault(flow.source, []).append(flow)
    for sender, flows in bulk_flows.items():
        chain = elements[f"transfers{_ip_version(sender)}", _map_key(sender)] = _chain_name("transfer", sender)
        chains[chain] = _bulk_flow_rules(port, flows, routes[flows[0]])
    return Ruleset(links, chains, elements)


def _receiver_rules(port: int, to: Endpoint, route: Route, links: Iterable[Link]) -> tuple[str, ...]:
    """Packets above the egress MTU are left to the daemon, which can fragment them."""
    larger_mtu_links = sorted(link.index for link in links if link.mtu > route.mtu)
    skip_oversized = (f"meta iif {index} meta length > {route.mtu} accept" for index in larger_mtu_links)
    return *skip_oversized, _forward_rule(port, to, route)


def _bulk_flow_rules(port: int, flows: list[Flow], route: Route) -> tuple[str, ...]:
    """The rules for one sender's bulk `flows`, which share a receiver and a packet size. `accept` skips the offload."""
    first = flows[0]
    size, version = first.packet_bytes, _ip_version(first.source)
    sender, suspended = f"{_IP_KEYWORD[version]} saddr . udp sport", f"@mixed{version}"
    other_receiver = " ".join(sorted(f"@th,96,32 != {_receiver_index(flow)}" for flow in flows))
    multiples = range(_UDP_HEADER_BYTES + size, _LONGEST_DATAGRAM_BYTES + 1, size)
    return (
        f"udp length < {multiples.start} accept",
        f"{other_receiver} update {suspended} {{ {sender} }}",
        f"{other_receiver} accept",
        f"udp length != {{ {', '.join(map(str, multiples))} }} accept",
        f"{sender} != {suspended} {_forward_rule(port, first.to, route)}",
    )


def _forward_rule(port: int, to: Endpoint, route: Route) -> str:
    ip = _IP_KEYWORD[_ip_version(to)]
    return (
        f"{ip} daddr set {to.host} udp dport set {to.port} {ip} saddr set {route.source} udp sport set {port} "
        f'fwd {ip} to {route.neighbour} device "{route.link.name}"'
    )


def for_old_nft(ruleset: Ruleset) -> Ruleset:
    """Convert a ruleset for an old nft, whose map keys cannot contain the receiver index (a raw payload expression).
    The maps then lead to one chain per sender, which compares that sender's receiver indices in turn."""
    senders: dict[str, list[str]] = {}
    elements = {}
    for (name, key), target in sorted(ruleset.elements.items()):
        if not name.startswith("flows"):
            elements[name, key] = target
            continue
        host, port, index = key.split(" . ")
        chain = elements[name, f"{host} . {port}"] = _chain_name("sender", Endpoint(host, int(port)))
        senders.setdefault(chain, []).append(f'@th,96,32 {index} goto {target} comment "for {key} : goto {target}"')
    chains = {**ruleset.chains, **{chain: tuple(rules) for chain, rules in senders.items()}}
    return Ruleset(ruleset.links, chains, elements, by_sender=True)


def listed_flows(listing: str) -> frozenset[Flow]:
    """Parse the flows from the output of `nft list table`."""
    rules = _FORWARD_RULE.findall(listing)
    sources = {_chain_name("to", Endpoint(host, int(port))): local for host, port, local in rules}
    return frozenset(
        Flow(
            Endpoint(host, int(port)),
            int.from_bytes(int(index, 16).to_bytes(4, "big"), "little"),
            Endpoint(to.replace("_", ":"), int(to_port)),
            local=sources.get(f"to-{to}-{to_port}", DEFAULT_SOURCE),
        )
        for host, port, index, to, to_port in _ELEMENT.findall(listing)
    )


def _ip_version(endpoint: Endpoint) -> int:
    return 6 if ":" in endpoint.host else 4


def _chain_name(kind: str, endpoint: Endpoint) -> str:
    return f"{kind}-{endpoint.host.replace(':', '_')}-{endpoint.port}"


def _map_key(endpoint: Endpoint) -> str:
    return f"{endpoint.host} . {endpoint.port}"


def _receiver_index(flow: Flow) -> str:
    # nftables compares octets as if they were one number in network byte order.
    return f"{int.from_bytes(flow.session.to_bytes(4, 'little'), 'big'):#010x}"


def table_text(table: str, port: int, wanted: Ruleset) -> str:
    """A script for `nft -f` that creates the table."""
    # Match only local destinations, and no fragments: those lack the UDP and WireGuard headers.
    data = f"udp dport {port} udp checksum != 0 @th,64,32 0x04000000 fib daddr type local"
    unfragmented = {4: f"ip frag-off & 0x3fff == 0 {data}", 6: f"ip6 nexthdr udp {data}"}
    sets, no_gro_rules, gro_rules = [], [], [f"udp length < {_UDP_HEADER_BYTES + _TWO_PACKETS_BYTES} goto separate"]
    for version, ip in _IP_KEYWORD.items():
        sender, sender_type = f"{ip} saddr . udp sport", _SENDER_TYPES[version]
        flow = sender if wanted.by_sender else f"{sender} . @th,96,32"
        sets += [
            f"map flows{version} {{ {sender_type if wanted.by_sender else f'typeof {flow}'} : verdict; }}",
            f"map transfers{version} {{ {sender_type} : verdict; }}",
            f"set mixed{version} {{ {sender_type}; flags dynamic, timeout; timeout {MIXED_MILLISECONDS}ms; }}",
        ]
        no_gro_rules += [f"{unfragmented[version]} {flow} vmap @flows{version}"]
        gro_rules += [f"{unfragmented[version]} {sender} vmap @transfers{version}"]
    lines = [*sets, "chain separate {", *no_gro_rules, "}", "chain joined {", *gro_rules, "}"]
    for link in sorted(wanted.links, key=lambda link: link.index):
        hook = f'type filter hook ingress device "{link.name}" priority -500; policy accept;'
        lines += [f"chain from-{link.index} {{", hook, f"goto {'joined' if wanted.links[link] else 'separate'}", "}"]
    return "\n".join([f"table netdev {table} {{", *lines, "}", changes_text(table, EMPTY_RULESET, wanted)])


def changes_text(table: str, written: Ruleset, wanted: Ruleset) -> str:
    """A script for `nft -f` that turns `written` into `wanted`. Both must have the same links."""
    removed = [element for element, chain in written.elements.items() if wanted.elements.get(element) != chain]
    added = {element: chain for element, chain in wanted.elements.items() if written.elements.get(element) != chain}
    lines = [*_element_commands("delete", table, removed)]
    for chain, rules in wanted.chains.items():
        if written.chains.get(chain) != rules:
            lines += [f"add chain netdev {table} {chain}", f"flush chain netdev {table} {chain}"]
            lines += [f"add rule netdev {table} {chain} {rule}" for rule in rules]
    lines += _element_commands("add", table, ((name, f"{key} : goto {chain}") for (name, key), chain in added.items()))
    lines += _resume_offload_commands(table, written, wanted)
    lines += [
        f"delete chain netdev {table} {each}" for each in reversed([*written.chains]) if each not in wanted.chains
    ]
    return "".join(f"{line}\n" for line in lines)


def _resume_offload_commands(table: str, written: Ruleset, wanted: Ruleset) -> Iterator[str]:
    """Commands that resume the offload for senders whose bulk flow has changed, because the new flow's own packets have
    suspended it. Each sender is added to its set first, because deleting a missing element fails."""
    for (name, sender), chain in wanted.elements.items():
        if name.startswith("transfers") and written.chains.get(chain) not in (None, wanted.chains[chain]):
            suspended = name.replace("transfers", "mixed")
            yield from (f"{command} element netdev {table} {suspended} {{ {sender} }}" for command in ("add", "delete"))


def _element_commands(command: str, table: str, elements: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Commands that add or delete elements, each given with the name of its map."""
    by_map: dict[str, list[str]] = {}
    for name, element in elements:
        by_map.setdefault(name, []).append(element)
    for name, items in by_map.items():
        yield f"{command} element netdev {table} {name} {{ {', '.join(items)} }}"
