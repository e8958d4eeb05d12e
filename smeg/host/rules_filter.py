"""Writes the table of nftables by which this host enforces the rules of a mesh. It stays as long as the mesh's
interface, even without a daemon.

Every packet of a connection is tested, in both directions, by the addresses and the port with which the connection
began (`ct original`). So open connections end as soon as they are no longer allowed. The table only ever refuses: what
it accepts, other tables can still refuse.

The destination selects a chain `toN`. From there a search tree of chains `portsN` leads to a chain `fromN`, which looks
the source up in a set. So a packet passes few rules however many there are, and each group of sources is stored once.
A verdict map cannot replace the tree: while the kernel replaces a table, it misses, and allowed connections are reset.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from math import ceil

from smeg.host.nft_text import FAMILIES, MESHES, base_chain, chain, collapsed
from smeg.model.device import DIRECT_MARK, EXIT_MARK
from smeg.model.host_plan import Filter
from smeg.model.own_pings import IDENTIFIER, SELF_TEST
from smeg.rules.access import Sources, Target
from smeg.rules.entities import Network
from smeg.rules.services import ICMP, Service

_BRANCHES = 6
"""rules in one chain of a search tree, at most."""


def open_filter(interface: str) -> Filter:
    """Lets everything in. It makes the kernel track connections, so that rules can apply to them later."""
    return Filter(_filter_chain("arriving", "input", [f'iifname "{interface}" ct direction original accept']))


def closed_filter(interface: str) -> Filter:
    """Lets no connection begin, until the rules are known."""
    rule = f'iifname "{interface}" ct direction original drop'
    return Filter(_filter_chain("arriving", "input", [rule]) + _filter_chain("passing", "forward", [rule]))


def rules_filter(interface: str, targets: Iterable[Target], gossip_port: int) -> Filter:
    """Enforces the rules for these targets, of which the last is the internet."""
    shared = _Chains()
    chains = []
    towards = []
    own = ""
    own_addresses: list[Network] = []
    behind: list[Network] = []
    for number, target in enumerate(targets):
        name = f"to{number}"
        if target.is_self:
            own = name
        (own_addresses if target.is_self else behind).extend(target.networks)
        chains.append(chain(name, [*shared.allowing(target), "goto refused"]))
        towards += [f"ct original {FAMILIES[each.version]} daddr {each} goto {name}" for each in target.networks]
    internet = f"to{len(chains) - 1}"
    errors = "ct state vmap { invalid : drop, related : accept }"
    probes = [
        f'icmpv6 id {IDENTIFIER} accept comment "smegmesh measures its paths"',
        f'icmpv6 type {{ echo-request, echo-reply }} @th,64,32 0x{SELF_TEST.hex()} accept comment "up and doctor"',
        'icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept comment "not on interfaces of WireGuard"',
    ]
    refused = [
        # The other end acknowledges this packet, and gets a reset. Without it, a client that only reads would wait for
        # ever.
        "ct direction reply meta l4proto tcp add @ending { ct id limit rate 1/minute burst 1 packets } accept",
        "meta l4proto tcp reject with tcp reset",
        "reject with icmpx type admin-prohibited",
    ]
    gossip = [f"meta l4proto tcp ct original proto-dst {gossip_port} accept"] if gossip_port else []
    # A packet to another address has been diverted here: a query to a DNS server on the internet, for example.
    to_this_host = [
        *gossip,
        "meta l4proto icmpv6 jump probes",
        "jump towards",
        f"ct status dnat goto {internet}",
        f"goto {own}",
    ]
    arriving = [
        *_from_behind(behind, own_addresses, own),
        f'iifname != "{interface}" accept',
        "ct direction reply accept",
        *to_this_host,
    ]
    # With an exit in use, an answer to the outside still has the interface of its first route here.
    answering = [
        f'oifname != "{interface}" accept',
        f"meta mark {DIRECT_MARK:#x} accept",
        "ct direction original accept",
        *to_this_host,
    ]
    passing = [
        f'iifname != "{interface}" oifname != "{interface}" accept',
        "jump towards",
        f'iifname "{interface}" ct direction original oifname != {MESHES} goto {internet}',
        # This host passes the traffic on to another exit.
        f'iifname "{interface}" ct direction original meta mark {EXIT_MARK:#x} goto {internet}',
        f'oifname "{interface}" ct direction reply iifname != {MESHES} goto {internet}',
    ]
    return Filter(
        "".join(
            [
                "  set ending { typeof ct id; size 65535; flags dynamic, timeout; timeout 1m; }\n",
                chain("refused", refused),
                chain("probes", probes),
                *shared.chains,
                *chains,
                chain("towards", [errors, *towards]),
                _filter_chain("arriving", "input", arriving),
                _filter_chain("answering", "output", answering),
                _filter_chain("passing", "forward", passing),
            ]
        ),
        shared.sets,
        is_held=True,
    )


def _from_behind(networks: list[Network], own_addresses: list[Network], chain: str) -> Iterator[str]:
    """Machines in a network that is shared both ways reach this host's mesh addresses without passing the interface."""
    outside = f'iifname != {MESHES} iifname != "lo" ct direction original'
    for version, family in FAMILIES.items():
        sources, own = (", ".join(map(str, collapsed(each, version))) for each in (networks, own_addresses))
        if sources and own:
            yield f"{family} daddr {{ {own} }} {family} saddr {{ {sources} }} {outside} goto {chain}"


class _Chains:
    """The chains for ports and for groups of sources."""

    def __init__(self) -> None:
        self.chains: list[str] = []
        self.sets: dict[str, frozenset[str]] = {}
        self._names: dict[Sources, str] = {}

    def allowing(self, target: Target) -> Iterator[str]:
        """The rules that accept packets to a target."""
        if target.everything:
            yield self._jump(target.everything)
        if ICMP in target.services:
            yield f"meta l4proto {{ icmp, icmpv6 }} {self._jump(target.services[ICMP])}"
        for protocol in ("tcp", "udp"):
            services = [(each, sources) for each, sources in target.services.items() if each.protocol == protocol]
            if services:
                yield self._search(services)

    def _search(self, services: Sequence[tuple[Service, Sources]]) -> str:
        """The rule at the root of a search tree for sorted services of one protocol. They may overlap."""
        lowest, sources = services[0]
        span = replace(lowest, last=max(service.last for service, _ in services))
        match = f"meta l4proto {span.protocol} ct original proto-dst {span.ports}"
        if len(services) == 1:
            return f"{match} {self._jump(sources)}"
        step = ceil(len(services) / _BRANCHES)
        rules = [self._search(services[start : start + step]) for start in range(0, len(services), step)]
        name = f"ports{len(self.chains)}"
        self.chains.append(chain(name, rules))
        return f"{match} jump {name}"

    def _jump(self, sources: Sources) -> str:
        """The verdict that jumps to the chain for these sources."""
        if sources not in self._names:
            name = self._names[sources] = f"from{len(self._names)}"
            self.chains.append(chain(name, self._accepting(name, sources)))
        return f"jump {self._names[sources]}"

    def _accepting(self, name: str, sources: Sources) -> Iterator[str]:
        """Single addresses are in hash sets. Networks have rules of their own."""
        for version, family in FAMILIES.items():
            own = [each for each in sources if each.version == version]
            matches = sorted(str(each) for each in own if each.prefixlen < each.max_prefixlen)
            if hosts := frozenset(_address(each) for each in own if each.prefixlen == each.max_prefixlen):
                self.sets[f"{name}v{version}"] = hosts
                matches.append(f"@{name}v{version}")
            yield from (f"ct original {family} saddr {match} accept" for match in matches)


def _address(host: Network) -> str:
    """`str` takes ten times as long, because it shortens an IPv6 address."""
    if host.version == 4:
        return ".".join(map(str, host.network_address.packed))
    return host.network_address.packed.hex(":", 2)


def _filter_chain(name: str, hook: str, rules: Iterable[str]) -> str:
    return base_chain(name, f"filter hook {hook} priority filter + 10", rules)
