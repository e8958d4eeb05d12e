"""Generates the nftables table that enforces a mesh's access rules (ACL). The table outlives the daemon.

Every packet of a connection is tested, in both directions, by the addresses and the port with which the connection
began (`ct original`). So open connections end once they are no longer allowed. Other tables may still reject them.

The rules apply to the mesh's addresses on any input interface: the mesh's own, the one kept during a key rotation,
another mesh's, or that of a subnet shared in both directions. Packets with `EXIT_MARK` go to an exit node. Those with
`DIRECT_MARK` stay outside the meshes: WireGuard's own, and replies to outside hosts.

The destination selects a chain `toN`. From there a search tree of chains `fromportsN` leads to a chain `fromN`, which
looks the source up in a set. So a packet passes few rules however many there are, and each group of sources is stored
once. Likewise, `phoneN` (a device) and `peer` (this host) lead to chains `reachN`, which look the destination up.
While the mesh has guests, `bridging` checks the connections into other meshes (`crossings.py`).

A verdict map cannot replace the tree: its lookups miss during a table replacement, which resets allowed connections.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from math import ceil

from smeg.acl.address_sets import AddressSets
from smeg.acl.crossings import Crossings
from smeg.acl.entities import Network
from smeg.acl.senders import Senders
from smeg.acl.services import ICMP, Service
from smeg.acl.targets import Sources, Target
from smeg.model.host_setup.host_plan import Filter
from smeg.model.host_setup.nft_text import (
    FAMILIES,
    MESHES,
    MIDSTREAM,
    REPLY,
    REQUEST,
    UNTAGGED,
    base_chain,
    chain,
    collapsed,
)
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK
from smeg.util.prefixes import ALL_MESHES
from smeg.util.replacing import replace
from smeg.wire.own_pings import ECHO_ID, SELF_TEST_PREFIX

TARGETS_CHAIN = "towards"
FORWARD_CHAIN = "passing"
_TREE_FAN_OUT = 6
_NO_SENDERS = Senders()
_UNTRACKED = "meta l4proto tcp ct state untracked accept"
"""Accepts the retransmissions that `_recover_direction` exempts from conntrack."""
_PROBES = (
    f'icmpv6 id {ECHO_ID} accept comment "smegmesh measures its paths"',
    f'icmpv6 type {{ echo-request, echo-reply }} @th,64,32 0x{SELF_TEST_PREFIX.hex()} accept comment "up and doctor"',
    'icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept comment "not on interfaces of WireGuard"',
)
_REFUSED = (
    # Let one reply pass, so that its ACK gets a reset. Otherwise a client that only reads would hang forever.
    "ct direction reply meta l4proto tcp add @ending { ct id limit rate 1/minute burst 1 packets } accept",
    "meta l4proto tcp reject with tcp reset",
    "reject with icmpx type admin-prohibited",
)


def open_filter(interface: str, former_interface: str = "") -> Filter:
    """Allows everything, but enables connection tracking, so that later rules can apply to existing connections."""
    return Filter(_recover_direction(_names([interface, former_interface])))


def closed_filter(interfaces: Iterable[str]) -> Filter:
    """Denies all incoming connections, until the rules are known."""
    ifnames = _names(interfaces)
    rules = [f"iifname {ifnames} {REQUEST} drop"]
    chains = _filter_chain("arriving", "input", rules) + _filter_chain(FORWARD_CHAIN, "forward", rules)
    return Filter(_recover_direction(ifnames) + chains)


def pausing_filter(interfaces: Iterable[str]) -> Filter:
    """Drops TCP packets without SYN or RST (`MIDSTREAM`), and uses no conntrack. Loading a table enables conntrack
    before the table's rules apply, and a packet in that gap would slip past `_recover_direction`."""
    rules = [f"oifname {_names(interfaces)} {MIDSTREAM} drop"]
    return Filter(_filter_chain("pausing_own", "output", rules) + _filter_chain("pausing_behind", "forward", rules))


def _recover_direction(ifnames: str, subnets: Collection[Network] = ()) -> str:
    """Chains for TCP connections that predate conntrack, which takes the first packet that it sees as the original
    direction. If that packet goes into the mesh, the rules would never check the connection. So it is dropped, and its
    retransmissions pass untracked: conntrack then sees the remote ACK first. `subnets` are behind this host.

    The set keeps the ports for longer than TCP's maximum retransmission timeout."""
    ports = "tcp sport . tcp dport"
    into_mesh = f"oifname {ifnames} {MIDSTREAM} ct state new meta mark != {{ {DIRECT_MARK:#x}, {EXIT_MARK:#x} }}"
    unseen = f"{into_mesh} update @unseen {{ {ports} }} drop"
    repeated = f"{MIDSTREAM} {ports} @unseen notrack"

    sources = [f"iifname != {MESHES} {family} saddr {networks}" for family, networks in _sets(subnets)]
    chains = [
        ("unseen_own", "output priority filter - 8", [unseen]),
        ("repeated_own", "output priority raw", [f"oifname {ifnames} {repeated}"]),
        ("unseen_behind", "forward priority filter - 8", [f"{each} {unseen}" for each in sources]),
        ("repeated_behind", "prerouting priority raw", [f"{each} {UNTAGGED} {repeated}" for each in sources]),
    ]
    ports_set = "  set unseen { type inet_service . inet_service; size 65535; flags dynamic, timeout; timeout 3m; }\n"
    return ports_set + "".join(base_chain(name, f"filter hook {hook}", rules) for name, hook, rules in chains if rules)


def rules_filter(
    interface: str,
    targets: Sequence[Target],
    gossip_port: int,
    former_interface: str = "",
    mesh_networks: Collection[Network] = (),
    senders: Senders = _NO_SENDERS,
    crossings: Crossings | None = None,
    address_sets: AddressSets | None = None,
) -> Filter:
    """The table that allows each of `targets` (a destination with its permitted sources). The last is the internet.
    `senders` limit what this host and its devices may send over IPv4, where NAT gives them the same address.
    With the `address_sets` of the previous table, only changed addresses are formatted."""
    address_sets = address_sets or AddressSets()
    ifnames = _names([interface, former_interface])
    by_source = _ChainBuilder("from", "ct original {family} saddr", "ct original proto-dst", address_sets)
    target_chains = [by_source.entry_chain(f"to{at}", target) for at, target in enumerate(targets)]
    crossing_chains = _crossing_chains(ifnames, crossings, by_source) if crossings else []
    by_destination = _ChainBuilder("reach", "{family} daddr", "th dport", address_sets)
    sender_chains = _sender_chains(senders, by_destination)

    own_chain = next(f"to{at}" for at, target in enumerate(targets) if target.is_self)
    internet = f"to{len(targets) - 1}"
    onward = next((f"to{at}" for at, target in enumerate(targets) if target.is_onward), internet)
    subnets = [network for target in targets if not target.is_self for network in target.networks]
    to_this_mesh = [f"ct original {family} daddr {networks}" for family, networks in _sets(mesh_networks)]
    forward_rules = _forward_rules(ifnames, to_this_mesh, subnets, senders, internet, onward)

    text = [
        "  set ending { typeof ct id; size 65535; flags dynamic, timeout; timeout 1m; }\n",
        _recover_direction(ifnames, subnets),
        chain("refused", _REFUSED),
        chain("probes", _PROBES),
        *by_source.chains,
        *by_destination.chains,
        *target_chains,
        *sender_chains,
        *crossing_chains,
        chain(TARGETS_CHAIN, ["ct state vmap { invalid : drop, related : accept }", *_dispatch(ifnames, targets)]),
        chain("this_host", _this_host_rules(gossip_port, own_chain, internet)),
        _filter_chain("arriving", "input", _input_rules(ifnames, to_this_mesh, targets, subnets, own_chain)),
        _filter_chain("answering", "output", _output_rules(ifnames, to_this_mesh, senders)),
        _filter_chain(FORWARD_CHAIN, "forward", forward_rules),
    ]
    address_sets.finish_table()
    # The daemon keeps a copy with `flags owner`, which other processes cannot flush.
    return Filter("".join(text), by_source.sets | by_destination.sets, has_owned_copy=True)


def _sender_chains(senders: Senders, builder: _ChainBuilder) -> list[str]:
    devices = [builder.entry_chain(f"phone{at}", device) for at, device in enumerate(senders.devices)]
    return [*devices, builder.entry_chain("peer", senders.own)] if senders.own else devices


def _crossing_chains(ifnames: str, crossings: Crossings, builder: _ChainBuilder) -> list[str]:
    """For connections into another mesh. They have their own base chain, which no rule for a shared subnet bypasses."""
    chains = []
    rules = ["ct state related accept", builder.jump(crossings.free)]
    for at, target in enumerate(crossings.reached):
        chains.append(builder.entry_chain(f"across{at}", target))
        rules += (f"ct original {FAMILIES[each.version]} daddr {each} goto across{at}" for each in target.networks)

    leaving = f"iifname {ifnames} oifname {MESHES} oifname != {ifnames}"
    returning = f"oifname {ifnames} iifname {MESHES} iifname != {ifnames}"
    hooked = [
        f"{leaving} {REPLY} accept",
        f"{leaving} meta mark != {EXIT_MARK:#x} goto crossing",  # The rules for the internet cover an exit node.
        f"{returning} {REPLY} ct original ip6 daddr {ALL_MESHES} goto crossing",  # A reply has no such mark.
    ]
    return [*chains, chain("crossing", [*rules, "goto refused"]), _filter_chain("bridging", "forward", hooked)]


def _own_egress_rules(senders: Senders) -> list[str]:
    """Limit this host's own packets to the destinations (`filtered`) that could mistake it for one of its devices."""
    return [f"{family} daddr {networks} goto peer" for family, networks in _sets(senders.filtered)]


def _this_host_rules(gossip_port: int, own_chain: str, internet: str) -> Iterator[str]:
    """For connections to this host. Gossip and smegmesh's own probes pass, whatever the access rules say."""
    yield f"meta l4proto tcp ct original proto-dst {gossip_port} accept" if gossip_port else ""
    yield "meta l4proto icmpv6 jump probes"
    yield f"jump {TARGETS_CHAIN}"
    # A packet to another address was redirected here: a query to a DNS server on the internet, for example.
    yield f"ct status dnat goto {internet}"
    yield f"goto {own_chain}"


def _input_rules(
    ifnames: str, to_this_mesh: Iterable[str], targets: Iterable[Target], subnets: Collection[Network], own_chain: str
) -> Iterator[str]:
    """For packets that arrive at this host. `to_this_mesh` has a match on the mesh's addresses for each IP version."""
    yield f"iifname {ifnames} {REPLY} accept"  # Replies to this host's own connections.
    yield f"iifname {ifnames} goto this_host"
    yield from (f"iifname {MESHES} {REQUEST} {each} goto this_host" for each in to_this_mesh)

    from_outside = f'iifname != {MESHES} iifname != "lo" {REQUEST}'
    own_networks = [network for target in targets if target.is_self for network in target.networks]
    subnets_by_family = dict(_sets(subnets))
    for family, addresses in _sets(own_networks):
        sources = subnets_by_family.get(family)
        if sources:  # From a shared subnet to this host's mesh address.
            from_subnet = f"{family} daddr {addresses} {family} saddr {sources} {from_outside}"
            yield f"{from_subnet} ct status dnat jump {TARGETS_CHAIN}"  # A service address has rules of its own.
            yield f"{from_subnet} goto {own_chain}"


def _forward_rules(
    ifnames: str,
    to_this_mesh: Iterable[str],
    subnets: Collection[Network],
    senders: Senders,
    internet: str,
    onward: str,
) -> Iterator[str]:
    """First exempts unrelated traffic, then checks local destinations, then the internet, devices and LANs."""
    yield from (f"iifname {MESHES} oifname != {MESHES} {REQUEST} {each} jump {TARGETS_CHAIN}" for each in to_this_mesh)
    yield f"iifname != {ifnames} oifname != {ifnames} accept"  # Unrelated to this mesh.
    yield f"iifname != {MESHES} {_UNTRACKED}"
    # A query from this host's LAN uses its exit node, even if it was for a server in a subnet that it shares.
    yield f"iifname != {MESHES} {REQUEST} meta mark {EXIT_MARK:#x} accept"
    yield f"oifname != {MESHES} {REPLY} meta l4proto {{ tcp, udp }} ct original proto-dst 53 accept"  # Its reply.

    yield f"jump {TARGETS_CHAIN}"

    yield f"iifname {ifnames} {REQUEST} oifname != {MESHES} goto {internet}"  # This host is the exit node.
    # This host forwards the traffic of a device, or of its own users, to another exit node.
    yield f"iifname {ifnames} {REQUEST} meta mark {EXIT_MARK:#x} goto {onward}"
    for at, device in enumerate(senders.devices):
        yield from (f"iifname {ifnames} {REQUEST} ip saddr {each} goto phone{at}" for each in device.networks)
    yield f"oifname {ifnames} {REPLY} iifname != {MESHES} goto {internet}"  # Replies to this exit node's users.
    # NAT gives LAN hosts outside the shared subnets this host's address, so its limits apply to them.
    not_from_subnets = "".join(f"ip saddr != {each} " for family, each in _sets(subnets) if family == "ip")
    yield from (f"iifname != {MESHES} {REQUEST} {not_from_subnets}{each}" for each in _own_egress_rules(senders))


def _output_rules(ifnames: str, to_this_mesh: Iterable[str], senders: Senders) -> list[str]:
    """For packets that this host sends. A reply is checked like the request that it answers."""
    return [
        f"oifname != {MESHES} accept",
        # With an exit node in use, a reply to the outside still has the output interface of its first route lookup.
        f"meta mark {DIRECT_MARK:#x} accept",
        _UNTRACKED,
        *(f"oifname != {ifnames} {REPLY} {each} goto this_host" for each in to_this_mesh),
        f"oifname != {ifnames} accept",
        *(f"{REQUEST} ct state != related {each}" for each in _own_egress_rules(senders)),
        f"{REQUEST} accept",
        "goto this_host",
    ]


def _dispatch(ifnames: str, targets: Sequence[Target]) -> list[str]:
    """The rules that lead from a connection's destination to the chain of its target. Shared subnets come last."""
    to_others: list[str] = []
    to_subnets: list[str] = []
    for at, target in enumerate(targets):
        rules = to_subnets if target.is_subnet else to_others
        rules += (f"ct original {FAMILIES[each.version]} daddr {each} goto to{at}" for each in target.networks)
    # A shared subnet may cover members and remote subnets. A connection into the mesh is not for that subnet.
    into_mesh = [f"oifname {ifnames} {REQUEST} return", f"iifname {ifnames} {REPLY} return"]
    return [*to_others, *into_mesh, *to_subnets] if to_subnets else to_others


def _names(interfaces: Iterable[str]) -> str:
    names = ", ".join(f'"{each}"' for each in interfaces if each)
    return f"{{ {names} }}"


def _sets(networks: Collection[Network]) -> Iterator[tuple[str, str]]:
    """For each IP version among the networks, its nftables keyword and an anonymous set."""
    for version, family in FAMILIES.items():
        if found := collapsed(networks, version):
            yield family, f"{{ {', '.join(map(str, found))} }}"


class _ChainBuilder:
    """Builds the chains that match ports and address groups. Their names begin with `prefix`. `address` and `port` are
    the nftables expressions to match."""

    def __init__(self, prefix: str, address: str, port: str, address_sets: AddressSets) -> None:
        self._address_sets = address_sets
        self._prefix = prefix
        self._address = address
        self._port = port
        self.chains: list[str] = []
        self.sets: dict[str, frozenset[str]] = {}
        self._chain_names: dict[Sources, str] = {}

    def entry_chain(self, name: str, target: Target) -> str:
        """The chain that accepts what `target` allows, and refuses the rest."""
        rules = [self.jump(sources) for sources in (target.everything, target.guests) if sources]
        if ICMP in target.services:
            rules.append(f"meta l4proto {{ icmp, icmpv6 }} {self.jump(target.services[ICMP])}")
        for protocol in ("tcp", "udp"):
            services = [(each, sources) for each, sources in target.services.items() if each.protocol == protocol]
            if services:
                rules.append(self._search_tree(services))
        return chain(name, [*rules, "goto refused"])

    def _search_tree(self, services: Sequence[tuple[Service, Sources]]) -> str:
        """The rule at the root of a search tree for sorted services of one protocol. They may overlap."""
        lowest, sources = services[0]
        span = replace(lowest, last=max(service.last for service, _ in services))
        match = f"meta l4proto {span.protocol} {self._port} {span.ports}"
        if len(services) == 1:
            return f"{match} {self.jump(sources)}"
        step = ceil(len(services) / _TREE_FAN_OUT)
        rules = [self._search_tree(services[start : start + step]) for start in range(0, len(services), step)]
        name = f"{self._prefix}ports{len(self.chains)}"
        self.chains.append(chain(name, rules))
        return f"{match} jump {name}"

    def jump(self, sources: Sources) -> str:
        """A jump to the chain that accepts these addresses. The first use creates that chain and its sets."""
        if sources not in self._chain_names:
            name = f"{self._prefix}{len(self._chain_names)}"
            self._chain_names[sources] = name
            self.chains.append(chain(name, self._accept_rules(name, sources)))
        return f"jump {self._chain_names[sources]}"

    def _accept_rules(self, name: str, sources: Sources) -> Iterator[str]:
        """Single addresses are in hash sets. Networks have rules of their own."""
        formatted = self._address_sets.format(name, sources)
        for version, family in FAMILIES.items():
            matches = sorted(formatted.prefixes[version])
            hosts = formatted.hosts[version]
            if hosts:
                self.sets[f"{name}v{version}"] = hosts
                matches.append(f"@{name}v{version}")
            yield from (f"{self._address.format(family=family)} {match} accept" for match in matches)


def _filter_chain(name: str, hook: str, rules: Iterable[str]) -> str:
    """It comes before the counters of `dropped_packets.py`, which would blame another firewall for its drops."""
    return base_chain(name, f"filter hook {hook} priority filter - 7", rules)
