"""Generates the nftables netdev table that relays WireGuard data packets. `relay_offload.py` loads it.

On ingress, a verdict map takes the source endpoint and the WireGuard receiver index (`Flow.session`, `@th,96,32`) to a
chain. The chain rewrites addresses and ports, and uses `fwd`, which bypasses routing, conntrack and other firewalls.

GRO (`gro.py`) may coalesce one sender's packets for different receivers into a batch, of which the rules see only the
first header. So what may be a batch goes through the splitter (`splitter.py`), and its packets are looked up again.

On a host that cannot have a splitter, links with GRO use `_GRO_CHAIN` instead of `_NO_GRO_CHAIN`. It forwards only two
kinds of datagram, and leaves the others to the daemon:

- Those too short to hold two data packets, such as tunnelled TCP ACKs.
- Those of a bulk flow (a long run of equally large packets) whose length is a multiple of the flow's packet size.

A packet of the same size for another receiver can hide inside a bulk flow's batch, and is then misdelivered. As soon as
a batch starts with such a packet, the sender is put into `_SUSPENDED_SET`, which suspends its offload.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv4Address, IPv6Address

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard.rtnetlink import Link
from smeg.edges.wireguard.splitter import SplitterLinks
from smeg.model.tunnels.flow import DEFAULT_SOURCE, PLAIN_TTL, Flow, fitting_batch_ttls
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.wire.wireguard import MIN_DATA_BYTES

SUSPENSION_MILLISECONDS = 500
"""How long a sender's offload stays suspended after it has mixed packets for several receivers."""
LOOPBACK_INDEX = 1
_NO_GRO_CHAIN = "separate"
_GRO_CHAIN = "joined"
_FLOW_MAP, _BULK_FLOW_MAP, _SUSPENDED_SET = "flows", "transfers", "mixed"  # Each name is followed by an IP version.
_UDP_HEADER_BYTES = 8
_IP_HEADER_BYTES = {4: 20, 6: 40}
_LONGEST_DATAGRAM_BYTES = 65535
_TWO_PACKETS_BYTES = 2 * (MIN_DATA_BYTES + 32)
"""The minimum length of two data packets with a payload. WireGuard pads an IP packet to at least 32 bytes."""
_IP_KEYWORD = {4: "ip", 6: "ip6"}
_ELEMENT = re.compile(r"(\S+) \. (\d+) \. (0x[0-9a-f]+) : goto to-(\S+)-(\d+)")
"""Matches a map element in `nft list` output, or the comment that `for_old_nft` writes in its place."""
_FORWARD_RULE = re.compile(r"daddr set (\S+) udp dport set (\d+) ip6? saddr set (\S+)")
"""The receiver and the source address in a rule of `_forward_rule`."""


class Route(Struct, frozen=True):
    """How relayed packets leave this host: by which link, to which next hop, and from which address."""

    link: Link
    neighbour: IPv4Address | IPv6Address
    source: IPv4Address | IPv6Address
    mtu: int


class _Element(Struct, frozen=True):
    """Identifies an element of `_FLOW_MAP` or `_BULK_FLOW_MAP`."""

    map: str
    sender: Endpoint
    receiver_index: str | None = None

    def key(self) -> str:
        sender = f"{self.sender.host} . {self.sender.port}"
        return sender if self.receiver_index is None else f"{sender} . {self.receiver_index}"


class Ruleset(Struct, frozen=True):
    """The contents of the table, in a form that `changes_text` can compare."""

    links: Mapping[Link, bool]
    """The ingress links, and whether each uses `_GRO_CHAIN`."""
    chains: Mapping[str, tuple[str, ...]]
    """The rules by chain name. A chain comes after the chains that it jumps to."""
    elements: Mapping[_Element, str]
    """The target chain of each map element."""
    by_sender: bool = False
    """Whether map keys omit the receiver index (`for_old_nft`)."""


EMPTY_RULESET = Ruleset({}, {}, {})


def build_ruleset(
    port: int, routes: Mapping[Flow, Route], links: Mapping[Link, bool], splitter: SplitterLinks | None
) -> Ruleset:
    """The rules that forward these flows from the local UDP `port`. `links` says for each ingress if it uses GRO."""
    gro_links = [link for link, uses_gro in links.items() if uses_gro]
    if splitter:
        links = dict.fromkeys([*links, splitter.outlet], False)

    chains: dict[str, tuple[str, ...]] = {}
    elements: dict[_Element, str] = {}
    bulk_flows: dict[Endpoint, list[Flow]] = {}
    any_link_uses_gro = any(links.values())
    for flow, route in routes.items():
        chain = _chain_name("to", flow.to)
        splitting = _splitting_rules(flow, route, gro_links, splitter) if splitter else ()
        chains[chain] = (*splitting, *_receiver_rules(port, flow.to, route, links))
        elements[_Element(_FLOW_MAP, flow.source, _receiver_index(flow))] = chain
        headers = _IP_HEADER_BYTES[_ip_version(flow.to)] + _UDP_HEADER_BYTES
        if any_link_uses_gro and 0 < flow.packet_bytes <= route.mtu - headers:  # Only bulk flows have a packet size.
            bulk_flows.setdefault(flow.source, []).append(flow)

    for sender, flows in bulk_flows.items():
        chain = _chain_name("transfer", sender)
        chains[chain] = _bulk_flow_rules(port, flows, routes[flows[0]])
        elements[_Element(_BULK_FLOW_MAP, sender)] = chain
    return Ruleset(links, chains, elements)


def _splitting_rules(flow: Flow, route: Route, gro_links: Iterable[Link], splitter: SplitterLinks) -> Iterator[str]:
    """The rules that come before `_receiver_rules`."""
    # The splitter needs no neighbour, so any address will do.
    split = f'fwd {_IP_KEYWORD[_ip_version(flow.to)]} to {route.source} device "{splitter.inlet.name}"'
    for index in sorted(link.index for link in gro_links):
        may_be_batch = f"meta iif {index} udp length >= {_UDP_HEADER_BYTES + _TWO_PACKETS_BYTES}"
        yield f"{may_be_batch} {split}"
        yield f"{may_be_batch} accept"  # In some kernels, `fwd` does nothing if the splitter is gone.
    if route.link.index == LOOPBACK_INDEX:
        # Split packets count as another host's, and `lo` does not reset that.
        yield f"meta iif {splitter.outlet.index} meta pkttype set host"


def _receiver_rules(port: int, to: Endpoint, route: Route, links: Iterable[Link]) -> tuple[str, ...]:
    """Packets above the egress MTU are left to the daemon, which can fragment them."""
    larger_mtu_links = sorted(link.index for link in links if link.mtu > route.mtu)
    skip_oversized = (f"meta iif {index} meta length > {route.mtu} accept" for index in larger_mtu_links)
    forward = _forward_rule(port, to, route)
    marks = fitting_batch_ttls(route.mtu)
    if LOOPBACK_INDEX not in larger_mtu_links or _ip_version(to) == 6 or not marks:
        return *skip_oversized, forward
    # A batch from a proxy for WireGuard over TCP is longer than the MTU, although each of its packets may fit.
    is_fitting_batch = f"meta iif {LOOPBACK_INDEX} ip ttl >= {marks[0]} ip ttl <= {marks[-1]}"
    return f"{is_fitting_batch} ip ttl set {PLAIN_TTL} {forward}", *skip_oversized, forward


def _bulk_flow_rules(port: int, flows: list[Flow], route: Route) -> tuple[str, ...]:
    """The rules for one sender's bulk `flows`, which share a receiver and a packet size. `accept` skips the offload."""
    first = flows[0]
    size = first.packet_bytes
    version = _ip_version(first.source)
    sender = f"{_IP_KEYWORD[version]} saddr . udp sport"
    suspended = f"@{_SUSPENDED_SET}{version}"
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
    chains = dict(ruleset.chains)
    elements = {each: chain for each, chain in ruleset.elements.items() if each.map == _BULK_FLOW_MAP}
    for flow in sorted(ruleset.elements.keys() - elements.keys(), key=_Element.key):
        chain = _chain_name("sender", flow.sender)
        goto = f"goto {ruleset.elements[flow]}"
        rule = f'@th,96,32 {flow.receiver_index} {goto} comment "for {flow.key()} : {goto}"'
        chains[chain] = (*chains.get(chain, ()), rule)
        elements[_Element(_FLOW_MAP, flow.sender)] = chain
    return Ruleset(ruleset.links, chains, elements, by_sender=True)


def listed_flows(listing: str) -> frozenset[Flow]:
    """Parse the flows from the output of `nft list table`."""
    rules = _FORWARD_RULE.findall(listing)
    sources = {_chain_name("to", Endpoint(host, int(port))): local for host, port, local in rules}

    flows: list[Flow] = []
    for host, port, index, to, to_port in _ELEMENT.findall(listing):
        sender = Endpoint(host, int(port))
        session = int.from_bytes(int(index, 16).to_bytes(4, "big"), "little")  # The inverse of `_receiver_index`.
        receiver = Endpoint(to.replace("_", ":"), int(to_port))  # The inverse of `_chain_name`.
        local = sources.get(f"to-{to}-{to_port}", DEFAULT_SOURCE)
        flows.append(Flow(sender, session, receiver, local=local, is_to_proxy=to == LOCALHOST))
    return frozenset(flows)


def _ip_version(endpoint: Endpoint) -> int:
    return 6 if ":" in endpoint.host else 4


def _chain_name(kind: str, endpoint: Endpoint) -> str:
    return f"{kind}-{endpoint.host.replace(':', '_')}-{endpoint.port}"


def _receiver_index(flow: Flow) -> str:
    # nftables compares octets as if they were one number in network byte order.
    return f"{int.from_bytes(flow.session.to_bytes(4, 'little'), 'big'):#010x}"


def table_text(table: str, port: int, wanted: Ruleset) -> str:
    """A script for `nft -f` that creates the table."""
    lines = [f"table netdev {table} {{", *_maps_and_entry_chains(port, wanted.by_sender)]
    for link, uses_gro in sorted(wanted.links.items(), key=lambda item: item[0].index):
        hook = f'type filter hook ingress device "{link.name}" priority -500; policy accept;'
        lines += [f"chain from-{link.index} {{", hook, f"goto {_GRO_CHAIN if uses_gro else _NO_GRO_CHAIN}", "}"]
    return "\n".join([*lines, "}", changes_text(table, EMPTY_RULESET, wanted)])


def _maps_and_entry_chains(port: int, by_sender: bool) -> Iterator[str]:
    # Match only local destinations, and no fragments: those lack the UDP and WireGuard headers.
    # `@th,64,32` is the first word behind the UDP header: WireGuard's message type, which is 4 for data.
    data = f"udp dport {port} udp checksum != 0 @th,64,32 0x04000000 fib daddr type local"
    unfragmented = {4: f"ip frag-off & 0x3fff == 0 {data}", 6: f"ip6 nexthdr udp {data}"}
    no_gro_rules = []
    gro_rules = [f"udp length < {_UDP_HEADER_BYTES + _TWO_PACKETS_BYTES} goto {_NO_GRO_CHAIN}"]
    for version, ip in _IP_KEYWORD.items():
        sender = f"{ip} saddr . udp sport"
        sender_type = f"type ipv{version}_addr . inet_service"
        flow = sender if by_sender else f"{sender} . @th,96,32"
        flow_type = sender_type if by_sender else f"typeof {flow}"
        yield f"map {_FLOW_MAP}{version} {{ {flow_type} : verdict; }}"
        yield f"map {_BULK_FLOW_MAP}{version} {{ {sender_type} : verdict; }}"
        expiry = f"flags dynamic, timeout; timeout {SUSPENSION_MILLISECONDS}ms;"
        yield f"set {_SUSPENDED_SET}{version} {{ {sender_type}; {expiry} }}"
        no_gro_rules.append(f"{unfragmented[version]} {flow} vmap @{_FLOW_MAP}{version}")
        gro_rules.append(f"{unfragmented[version]} {sender} vmap @{_BULK_FLOW_MAP}{version}")
    yield from (f"chain {_NO_GRO_CHAIN} {{", *no_gro_rules, "}", f"chain {_GRO_CHAIN} {{", *gro_rules, "}")


def changes_text(table: str, written: Ruleset, wanted: Ruleset) -> str:
    """A script for `nft -f` that turns `written` into `wanted`. Both must have the same links."""
    removed = {each: each.key() for each, chain in written.elements.items() if wanted.elements.get(each) != chain}
    added = {each: chain for each, chain in wanted.elements.items() if written.elements.get(each) != chain}

    lines = [*_element_commands("delete", table, removed)]
    for chain, rules in wanted.chains.items():
        if written.chains.get(chain) != rules:
            lines += [f"add chain netdev {table} {chain}", f"flush chain netdev {table} {chain}"]
            lines += [f"add rule netdev {table} {chain} {rule}" for rule in rules]
    lines += _element_commands("add", table, {each: f"{each.key()} : goto {chain}" for each, chain in added.items()})
    lines += _resume_offload_commands(table, written, wanted)
    unused = (chain for chain in reversed([*written.chains]) if chain not in wanted.chains)
    lines += (f"delete chain netdev {table} {chain}" for chain in unused)
    return "".join(f"{line}\n" for line in lines)


def _resume_offload_commands(table: str, written: Ruleset, wanted: Ruleset) -> Iterator[str]:
    """Commands that resume the offload for senders whose bulk flow has changed, because the new flow's own packets have
    suspended it. Each sender is added to its set first, because deleting a missing element fails."""
    for element, chain in wanted.elements.items():
        if element.map != _BULK_FLOW_MAP:
            continue
        has_changed = chain in written.chains and written.chains[chain] != wanted.chains[chain]
        if has_changed:
            suspended = f"{_SUSPENDED_SET}{_ip_version(element.sender)} {{ {element.key()} }}"
            yield from (f"{command} element netdev {table} {suspended}" for command in ("add", "delete"))


def _element_commands(command: str, table: str, texts: Mapping[_Element, str]) -> Iterator[str]:
    by_map: dict[str, list[str]] = {}
    for element, text in texts.items():
        by_map.setdefault(f"{element.map}{_ip_version(element.sender)}", []).append(text)
    for name, items in by_map.items():
        yield f"{command} element netdev {table} {name} {{ {', '.join(items)} }}"
