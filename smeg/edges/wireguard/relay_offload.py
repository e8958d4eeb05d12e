"""Has the kernel pass on the data packets of WireGuard sessions between other members, with rules of nftables.

The rules take a packet as it arrives at a network device, change its addresses and ports, and send it straight to the
next hop. So routing, connection tracking and other packet filters of this host never see it. Everything that the rules
do not take reaches the raw sockets of this host as usual. So if another program removes the rules, the daemon passes
the packets on itself. It writes the rules again when the next session begins, after two minutes at most.

Linux before 6.18 refuses rules that read beyond byte 255 of a packet, and so most of those that recognize joined
packets. They are left out there if nothing joins packets. Otherwise the daemon passes on all packets.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import cache, cached_property
from ipaddress import ip_address

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.commands import run
from smeg.edges.system.host_watch import filter_generation
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.edges.system.nftables import removal
from smeg.edges.system.underlay import source_address
from smeg.edges.wireguard.joined_packets import what_joins_packets
from smeg.edges.wireguard.rtnetlink import Link, NextHop, RouteSocket
from smeg.errors import LocalError, Problem
from smeg.messages.paths import LOCALHOST
from smeg.model.forwarding import SLOW_RELAY
from smeg.model.nftables_hint import nftables_hint
from smeg.tunnels.path_size import MIN_MTU
from smeg.tunnels.relaying import LEAST_DATA_BYTES, Flow

LARGEST = 1500
"""bytes. Larger packets are left to the daemon, because the kernel has probably joined them."""
_HEADERS = 28
"""bytes of the headers of IPv4 and UDP."""
_LAST_NEAR_BYTE = 255
"""The highest offset that a rule may read before Linux 6.18."""
_SESSION_IN_KEYS = (1, 0, 6)
"""The oldest nftables that is known to take raw bytes of a packet as part of a key. Some older ones crash on that."""
_SENDER_TYPES = "type ipv4_addr . inet_service", "type ipv6_addr . inet_service"
"""The keys of the maps for older ones, which take no `typeof` there either."""
_LOOPBACK = 1
"""The index of the link `lo`."""


@dataclass(frozen=True, slots=True)
class _Contents:
    """The contents of the nftables table."""

    links: frozenset[Link]
    """The links by which packets arrive."""
    chains: Mapping[str, tuple[str, ...]]
    """The rules of each chain, by its name. A chain comes after those to which it leads."""
    elements: Mapping[tuple[str, str], str]
    """The chain for the packets of each flow, by the name of the map and the key in it."""
    by_sender: bool = False
    """Whether the keys lack the session: see `_by_sender`."""


_ELEMENT = re.compile(r"(\S+) \. (\d+) \. (0x[0-9a-f]+) : goto to-(\S+)-(\d+)")
"""An element of a map, as nftables prints it, or the comment of a rule that stands for one."""
_NOTHING = _Contents(frozenset(), {}, {})


class RelayOffload:
    """The nftables table for one port. For use from one thread."""

    def __init__(self, port: int) -> None:
        """`port`: WireGuard's UDP port on this host."""
        self._port = port
        self._table = f"smeg-relay-{port}"
        self._removal = removal("netdev", self._table)
        self._written: _Contents | None = None
        """The rules in the kernel. None if they are unknown: an earlier daemon may have left some."""
        self._generation = 0
        """The generation number of nftables' rules after the last change."""
        self._sees_joined = True
        """Whether the rules in the kernel recognize all joined packets."""
        self.problem: Problem | None = None
        """Why the kernel took none of the flows in the last call of `set`."""

    def set(self, flows: Collection[Flow]) -> frozenset[Flow]:
        """Have the kernel pass on exactly these flows. Returns those that it does pass on; the caller passes on the
        packets of all others itself.

        Some packets of these flows still reach the caller, who has to pass them on, too: fragments, packets that are
        too large for the next link, packets that the kernel has joined, and those that come by an unexpected link.
        """
        self.problem = None
        try:
            with closing(RouteSocket()) as ip:
                passed, wanted = _plan(self._port, flows, ip)
        except LocalError as error:
            self.problem = _slow(error.problem.message, error.problem.hint) if flows else None
            passed, wanted = frozenset(), _NOTHING
        if wanted == _NOTHING:
            self.close()
            return frozenset()
        if self._nft_is_old:
            wanted = _by_sender(wanted)
        before = filter_generation()
        present = self._written if before == self._generation else None
        if not self._sees_joined and what_joins_packets():
            present = None
        if wanted == present:
            return passed
        changes = (
            None if present is None or present.links != wanted.links else _changes_text(self._table, present, wanted)
        )
        if changes is None or not run(["nft", "-f", "-"], changes).worked:
            self.problem = self._replace(wanted)
        if self.problem is not None:
            self._written = None
            self.close()
            return frozenset()
        self._written = wanted
        # If another program has changed rules at the same time, the next call writes the whole table.
        self._generation = before + 1
        return passed

    @cached_property
    def _nft_is_old(self) -> bool:
        """Also true if the version is unknown, because the rules for old versions work with all."""
        found = re.search(r"v(\d+)\.(\d+)\.(\d+)", run(["nft", "--version"]).output)
        return found is None or tuple(map(int, found.groups())) < _SESSION_IN_KEYS

    def _replace(self, wanted: _Contents) -> Problem | None:
        """Write the whole table. Returns the problem if that failed."""
        whole = self._removal + _table_text(self._table, self._port, wanted, LARGEST)
        refusal = run(["nft", "-f", "-"], whole).error
        self._sees_joined = not refusal
        if not refusal:
            return None
        near = self._removal + _table_text(self._table, self._port, wanted, _LAST_NEAR_BYTE)
        joining = what_joins_packets()
        if error := run(["nft", *(["--check"] if joining else []), "-f", "-"], near).error:
            return _slow(error, nftables_hint(error))
        if joining:
            why = f"{joining} joins packets, and the kernel refuses the rules that tell them apart: {refusal}"
            return _slow(why, "use Linux 6.18 or later, or the kernel's WireGuard on devices without rx-gro-list")
        return None

    def offloaded_flows(self) -> frozenset[Flow]:
        """The flows in the rules that an earlier daemon has left."""
        listed = run(["nft", "list", "table", "netdev", self._table])
        return frozenset(map(_flow, _ELEMENT.finditer(listed.output))) if listed.worked else frozenset()

    def close(self) -> None:
        """Remove all rules."""
        if self._written != _NOTHING:
            run(["nft", "-f", "-"], self._removal)
            self._written = _NOTHING


def _slow(why: str, hint: str) -> Problem:
    return Problem(SLOW_RELAY, f"this host relays slowly, in smeg-node instead of the kernel: {why}", hint)


def _plan(port: int, flows: Collection[Flow], ip: RouteSocket) -> tuple[frozenset[Flow], _Contents]:
    """The flows that the kernel can pass on, and the contents of the table for that."""
    link_at = cache(ip.link_at)

    @cache
    def route_to(host: str) -> tuple[Link, NextHop] | None:
        """None if WireGuard's packets do not leave this host directly, for example if the route leads into a mesh."""
        with suppress(LocalError, ValueError):
            if hop := ip.next_hop(ip_address(host)):
                link = link_at(hop.index)
                # A name that is not text cannot be written into a rule.
                is_usable = link.name != "lo" and not link.name.startswith(MESH_PREFIX) and link.name.isprintable()
                return (link, hop) if is_usable else None
        return None

    passed: dict[tuple[str, str], Flow] = {}
    links: set[Link] = set()
    chains: dict[str, str] = {}
    for flow in flows:
        # `LOCALHOST` stands for gossip connections.
        is_local = flow.source.host == LOCALHOST
        back = None if is_local else route_to(flow.source.host)
        onward = route_to(flow.to.host)
        if not (is_local or back) or onward is None or _version(flow.source) != _version(flow.to):
            continue
        chain = _chain(flow.to)
        if chain not in chains:
            chains[chain] = _forwarding_rule(port, flow.to, *onward)
        if chains[chain]:
            links.add(back[0] if back else link_at(_LOOPBACK))
            passed.setdefault(_element(flow), flow)
    elements = {element: _chain(flow.to) for element, flow in passed.items()}
    used = set(elements.values())
    rules = {name: ("jump joined", rule) for name, rule in chains.items() if name in used}
    return frozenset(passed.values()), _Contents(frozenset(links), rules, elements)


def _by_sender(contents: _Contents) -> _Contents:
    """The same for an old nftables: the maps lead to a chain for each sender, which compares its sessions in turn."""
    senders: dict[str, list[str]] = {}
    elements = {}
    for (name, key), onward in sorted(contents.elements.items()):
        host, port, session = key.split(" . ")
        chain = elements[name, f"{host} . {port}"] = f"sender-{host.replace(':', '_')}-{port}"
        senders.setdefault(chain, []).append(f'@th,96,32 {session} goto {onward} comment "for {key} : goto {onward}"')
    chains = {**contents.chains, **{chain: tuple(rules) for chain, rules in senders.items()}}
    return _Contents(contents.links, chains, elements, by_sender=True)


def _version(endpoint: Endpoint) -> int:
    return 6 if ":" in endpoint.host else 4


def _chain(to: Endpoint) -> str:
    return f"to-{to.host.replace(':', '_')}-{to.port}"


def _host(name: str) -> str:
    """The address in the name of a chain."""
    return name.replace("_", ":")


def _element(flow: Flow) -> tuple[str, str]:
    # nftables compares octets as if they were one number in network byte order.
    session = int.from_bytes(flow.session.to_bytes(4, "little"), "big")
    return f"flows{_version(flow.source)}", f"{flow.source.host} . {flow.source.port} . {session:#010x}"


def _flow(found: re.Match[str]) -> Flow:
    host, port, session, to, to_port = found.groups()
    number = int.from_bytes(int(session, 16).to_bytes(4, "big"), "little")
    return Flow(Endpoint(host, int(port)), number, Endpoint(_host(to), int(to_port)))


def _forwarding_rule(port: int, to: Endpoint, link: Link, hop: NextHop) -> str:
    """The rule that sends a packet to an endpoint. Empty if this host has no source address for that."""
    source = source_address(to)
    if source is None:
        return ""
    ip = "ip" if source.version == 4 else "ip6"
    return (
        f"meta length <= {min(hop.mtu or LARGEST, link.mtu, LARGEST)} {ip} daddr set {to.host} udp dport set {to.port} "
        f'{ip} saddr set {source} udp sport set {port} fwd {ip} to {hop.neighbour} device "{link.name}"'
    )


def _table_text(table: str, port: int, contents: _Contents, last_byte: int) -> str:
    """Input for `nft -f` that makes the table. No rule reads at a higher offset than `last_byte`."""
    data = f"udp dport {port} udp checksum != 0 @th,64,32 0x04000000 fib daddr type local"
    key4, key6 = (f"{ip} saddr . udp sport{'' if contents.by_sender else ' . @th,96,32'}" for ip in ("ip", "ip6"))
    type4, type6 = _SENDER_TYPES if contents.by_sender else (f"typeof {key4}", f"typeof {key6}")
    hooks = "".join(
        f"""  chain from-{link.index} {{
    type filter hook ingress device "{link.name}" priority -500; policy accept;
    jump arriving
  }}
"""
        for link in sorted(contents.links, key=lambda link: link.index)
    )
    # A packet for another host is routed as usual. A fragment has other data where the ports and the number would be.
    return f"""table netdev {table} {{
  map flows4 {{ {type4} : verdict; }}
  map flows6 {{ {type6} : verdict; }}
  chain joined {{
{_joined_packet_rules(last_byte)}  }}
  chain arriving {{
    ip frag-off & 0x3fff == 0 {data} {key4} vmap @flows4
    ip6 nexthdr udp {data} {key6} vmap @flows6
  }}
{hooks}}}
{_changes_text(table, _NOTHING, contents)}"""


def _joined_packet_rules(last_byte: int) -> str:
    """Rules that leave to the daemon what the kernel has joined (generic receive offload): packets from one sender,
    all of the same size but the last. They may be for different receivers.

    In a joined packet, a second one begins within the payload: with a type of at most 4, and three zero octets.
    WireGuard pads data to a multiple of 16 bytes, so there are few offsets to check. Only packets that fill the MTU
    are not padded. They are recognized by that and not searched, to save time. So a handshake can get lost that was
    joined to such a length. WireGuard repeats it."""
    rules = [f"udp length > {MIN_MTU} udp length & 15 != 8 return"]
    for size in range(LEAST_DATA_BYTES, min(LARGEST - _HEADERS - LEAST_DATA_BYTES, last_byte - 8) + 1, 16):
        if size % 128 == LEAST_DATA_BYTES:
            # From here on, there is no room for a second packet.
            rules += [f"udp length < {8 + size + LEAST_DATA_BYTES} return"]
        rules += [f"@th,{(8 + size) * 8},32 & 0xf8ffffff == 0 accept"]
    return "".join(f"    {rule}\n" for rule in rules)


def _changes_text(table: str, written: _Contents, wanted: _Contents) -> str:
    """Input for `nft -f` that changes only what differs."""
    gone = [element for element, chain in written.elements.items() if wanted.elements.get(element) != chain]
    new = {element: chain for element, chain in wanted.elements.items() if written.elements.get(element) != chain}
    lines = [*_elements("delete", table, ((name, key) for name, key in gone))]
    for chain, rules in wanted.chains.items():
        if written.chains.get(chain) != rules:
            lines += [f"add chain netdev {table} {chain}", f"flush chain netdev {table} {chain}"]
            lines += [f"add rule netdev {table} {chain} {rule}" for rule in rules]
    lines += _elements("add", table, ((name, f"{key} : goto {chain}") for (name, key), chain in new.items()))
    lines += [
        f"delete chain netdev {table} {each}" for each in reversed([*written.chains]) if each not in wanted.chains
    ]
    return "".join(f"{line}\n" for line in lines)


def _elements(command: str, table: str, elements: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Commands that add or delete elements, each given with the name of its map."""
    by_map: dict[str, list[str]] = {}
    for name, element in elements:
        by_map.setdefault(name, []).append(element)
    for name, found in by_map.items():
        yield f"{command} element netdev {table} {name} {{ {', '.join(found)} }}"
