"""The whole way of a packet through a host, for IPv4 and IPv6, and everything that smegmesh puts in that way.

| Step | Packets that arrive | Packets of this host's programs |
|---|---|---|
| 1. guard | `_guard_addresses`: outsiders do not reach the mesh addresses. | |
| 2. remember | `_remember_requests`: answers will leave the way that the request came. | |
| 3. translate | `mapped_subnets.py`; `_redirect_queries` and `_redirect_containers` for DNS | the same, after step 4 |
| 4. mark | `_mark_arriving` | `_mark_own` |
| 5. route | `routing_rules.py` | the same, before step 4, and again for a new mark |
| 6. filter | `_filter`: who may pass through this host. Then `rules_filter.py`: the rules of each mesh. | the same |
| 7. translate | `_translate_sources` | the same |
| 8. keep in | `_kill_switch`: nothing bypasses the exit. | the same, and `loops.py`: no tunnel runs through a mesh. |

The functions in this file write the chains of the table `TABLE`. `layout.py` defines the sets that they name, such as
`@near`. Four more things are on a host:

- `forwarding.py` has the settings of the kernel, and the accept rules in the firewalls of other programs.
- `dropped_packets.py` and `uplink_monitor.py` count packets, to notice other firewalls and an exit's lost uplink.
- `plan.py` has the IPv4 addresses and routes. Those of IPv6 are in `smeg/edges/wireguard/routes.py`.
- `smeg/edges/wireguard/relay_offload.py` passes on encrypted packets for others, before step 1.

| Mark | On a packet | On a connection |
|---|---|---|
| exit | It takes the exit. | It runs through a mesh. |
| direct | It takes the host's own routes: WireGuard, gossip, answers to the outside. | Its answers do. |
| shared | It may take the routes to shared networks. | |
| stale | | It began directly, and now would have to take the exit. Its next packet resets it. |
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import permutations

from smeg.host import dropped_packets, uplink_monitor
from smeg.host.devices import may_use_other_mesh_exit
from smeg.host.forwarding import ForwardingPlan
from smeg.host.layout import Layout
from smeg.host.loops import loop_chains
from smeg.host.mapped_subnets import mapped_subnet_chains
from smeg.host.nft_text import FAMILIES, MESHES, MIDSTREAM, Chains, DualStackTable, collapsed, only
from smeg.model.host_setup.host_plan import MeshOnHost
from smeg.model.host_setup.kernel_routing import DEAD_END
from smeg.model.routes.exit_choice import ANY_DNS_SERVER, CONTAINER_DNS, DNS_PORT, GOSSIP_DSCP
from smeg.model.routes.load_balancing import DEFAULT
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK, SHARED_MARK

TABLE = "smeg-packet-path"
"""The name is longer than that of any interface, so it differs from the names of the tables with the rules."""
KILL_SWITCH_CHAIN = "exit_keeping_in"
EXIT_CHAINS = (
    "exit_requests", "exit_arriving_queries", "exit_own_queries", "exit_arriving", "exit_own", "exit_serving",
    "exit_forwarded", "exit_refusing_own", "exit_refusing_forwarded", "exit_sources", KILL_SWITCH_CHAIN,
)  # fmt: skip
"""The chains that exist for the use of an exit. Without them, the others go on working."""

_EXIT = f"{EXIT_MARK:#x}"
_DIRECT = f"{DIRECT_MARK:#x}"
_SHARED = f"{SHARED_MARK:#x}"
_STALE = f"{EXIT_MARK + 1:#x}"
_TAKE_EXIT = f"meta mark set {_EXIT} accept"
_GO_DIRECT = f"meta mark set {_DIRECT} accept"
_STAY_DIRECT = f"ct mark set {_DIRECT} {_GO_DIRECT}"
_FROM_MESH, _TO_MESH = f"iifname {MESHES}", f"oifname {MESHES}"
_FROM_OUTSIDE = f'iifname != {MESHES} iifname != "lo"'
_SENT = 'oifname != "lo"'
_REQUEST, _ANSWER = "ct direction original", "ct direction reply"
_TCP_OR_UDP = "meta l4proto { tcp, udp }"
_QUERY = f"{_TCP_OR_UDP} th dport 53"
_FOR_CONTAINER_DNS = f"ip daddr {CONTAINER_DNS} {_QUERY}"
_FOR_NAMED_SERVER = "udp dport 53 @th,80,8 != 1"
"""DNS messages that no other server can answer: updates, and queries that want no recursion. In an ordinary query, the
first byte of the flags has only the bit for recursion (RFC 1035, 4.1.1)."""
_FIT_SEGMENTS = "tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu"


def packet_path(layout: Layout) -> str:
    """The contents of the table."""
    forwarding = ForwardingPlan(layout, is_filtered=True)
    containers = [link.name for link in layout.facts.links if link.is_for_containers]
    interfaces = {
        "opened": {family: forwarding.opened(family) for family in (4, 6)},
        "inside": {family: forwarding.inside(family) for family in (4, 6)},
        "containers": {4: containers, 6: containers},
    }
    table = DualStackTable(layout.networks(), interfaces)
    steps = (
        _guard_addresses, _remember_requests, mapped_subnet_chains, _redirect_queries, _redirect_containers, _mark_arriving,
        _mark_own, _filter, _translate_sources, _kill_switch, loop_chains, _count,
    )  # fmt: skip
    for name, hook, rules in (chain for step in steps for chain in step(layout)):
        if name not in EXIT_CHAINS or 4 in layout.exit_families:
            table.add_chain(name, hook, rules)
        elif layout.exit_families and any(rules):
            table.add_chain(name, hook, [f"{only(4)} accept", *rules])
    return table.text()


def _guard_addresses(layout: Layout) -> Chains:
    """Linux accepts a packet for any of its addresses on every interface. So a neighbour could reach a service that
    listens only on a mesh address, and so could a member of another mesh. A neighbour could also claim to be in a
    network that is shared both ways."""
    forged = f"{_FROM_OUTSIDE} saddr @both_ways fib saddr . iif oif missing"
    rules = [
        f"daddr @own {_FROM_OUTSIDE} saddr != @invited iifname != @containers drop",
        f"daddr @meshes {forged} drop",
        f"daddr @shared {forged} drop",
        *(
            f'{FAMILIES[address.version]} daddr {address} iifname "{mesh.interface}" drop'
            for mesh in layout.meshes
            for address in layout.addresses_hidden_from(mesh)
        ),
    ]
    yield "guard", "filter hook prerouting priority raw", rules
    # Devices and the users of an exit can send packets to addresses that this host has in private networks.
    private = f"daddr @not_internet daddr != @own daddr != @offered {_FROM_MESH} {_REQUEST} fib daddr type local drop"
    rules = [f"{_QUERY} accept", private] if layout.is_exit else [f"saddr @devices {private}"]
    yield "private_addresses", "filter hook prerouting priority mangle - 1", rules


def _remember_requests(layout: Layout) -> Chains:
    # A machine in a shared network may come through the mesh, or by the host's own networks.
    rules = [
        f"saddr @shared {_FROM_MESH} {_REQUEST} ct mark set {_EXIT}",
        f"saddr @shared {_FROM_OUTSIDE} {_REQUEST} ct mark 0 ct mark set {_DIRECT}",
    ]
    yield "requests", "filter hook prerouting priority mangle + 1", rules
    # At an ephemeral port, only a SYN counts as a request. Otherwise the next packet of an open download would, or a
    # datagram that a neighbour has forged, and the rest of that connection would leave directly.
    beginnings = (
        "tcp flags & (syn | ack) == syn",
        f"{_TCP_OR_UDP} th dport < {layout.facts.first_ephemeral_port}",
        "meta l4proto != { tcp, udp }",
    )
    # The packets for this host and those from public addresses take no exit. A strict `rp_filter` needs the mark, too.
    direct = ("fib daddr type local", "saddr != @private")
    rules = [
        f"{_FROM_MESH} {_REQUEST} ct mark set {_EXIT}",
        f"{_FROM_MESH} {_QUERY} {_REQUEST} fib daddr type local {_GO_DIRECT}",
        f"{_FROM_MESH} accept",
        'iifname "lo" accept',
        *(f"{_REQUEST} ct state new,established {one} {each} {_STAY_DIRECT}" for each in direct for one in beginnings),
        *(f"{each} {_GO_DIRECT}" for each in direct),
    ]
    yield "exit_requests", "filter hook prerouting priority mangle", rules


def _redirect_queries(layout: Layout) -> Chains:
    to_daemon = f"{_FROM_MESH} {_QUERY} redirect to :{DNS_PORT}"
    rules = [f"{only(6)} saddr @devices daddr @own {to_daemon}"]
    if layout.is_exit:
        # The daemon would ask this host's resolvers, which may be asked beside the exit that it uses.
        rules.append("saddr @exit_devices accept" if 4 in layout.exit_families else "")
        # Users of release 3 send their queries to any address.
        rules += [f"ip daddr {part} accept" for _, _, part in layout.mapped_subnets()]
        rules += [f'iifname "{mesh.interface}" accept' for mesh in layout.meshes if DEFAULT in mesh.forbidden]
        rules += [
            f"{only(each.version)} daddr != @closed_to_users {FAMILIES[each.version]} daddr != {each} "
            f"{_FROM_MESH} {_FOR_NAMED_SERVER} accept"
            for each in ANY_DNS_SERVER
        ]
        rules.append(f"daddr != @meshes daddr != @offered {to_daemon}")
    yield "queries", "nat hook prerouting priority dstnat - 10", rules
    arriving, own = "nat hook prerouting priority dstnat + 10", "nat hook output priority -90"
    # If the address of a local DNS server is also in a shared network, WireGuard would take its queries there.
    servers = ["daddr @shared daddr @local"] if layout.sends_dns_to_exit else []
    if any(mesh.has_dns_stand_in for mesh in layout.meshes):
        servers.append("daddr != @meshes daddr != @shared" + ("" if layout.sends_dns_to_exit else " daddr != @near"))
    queries = [f"{each} daddr != @direct_dns {_QUERY} meta mark != {_DIRECT}" for each in servers]
    for name, hook, which in (("exit_arriving_queries", arriving, _FROM_OUTSIDE), ("exit_own_queries", own, _SENT)):
        yield name, hook, [
            f"{only(each.version)} {query} {which} dnat {FAMILIES[each.version]} to {each}"
            for query in queries for each in ANY_DNS_SERVER
        ]  # fmt: skip


def _redirect_containers(layout: Layout) -> Chains:
    if layout.settings.answers_containers:
        to_daemon = f"{_FOR_CONTAINER_DNS} redirect to :{DNS_PORT}"
        arriving = [f"{only(4)} iifname @containers {to_daemon}"]
        yield "container_queries", "nat hook prerouting priority dstnat - 10", arriving
        # Containers that use the host's network get the same DNS server from Docker.
        yield "own_container_queries", "nat hook output priority -110", [to_daemon]
        # A query from a bridge that this table does not list yet must not leave the host. The container asks again.
        yield "stray_container_queries", "filter hook forward priority filter - 20", [f"{_FOR_CONTAINER_DNS} drop"]
        # The daemon listens at a bridge only after this table lists it. A refusal would end the container's lookup.
        refusal = f"icmp type destination-unreachable ct original ip daddr {CONTAINER_DNS}"
        yield "refused_container_queries", "filter hook output priority filter - 20", [f"{refusal} drop"]


def _mark_arriving(layout: Layout) -> Chains:
    """A packet without a mark takes the exit if there is one, and never a route to a shared IPv4 network."""
    rules = [
        f"daddr @shared {_ANSWER} ct mark {_DIRECT} {_GO_DIRECT}",
        f"daddr @shared {_ANSWER} ct mark {_EXIT} meta mark set {_SHARED}",
        f"daddr @shared daddr != @local {_REQUEST} meta mark set {_SHARED}",
    ]
    yield "arriving", "filter hook prerouting priority dstnat + 30", rules
    rules = [
        f"{_ANSWER} ct mark {_DIRECT} {_GO_DIRECT}",
        f"daddr @offered {_FROM_MESH} {_REQUEST} {_GO_DIRECT}",
        f"daddr @direct_dns {_FROM_OUTSIDE} {_QUERY} {_GO_DIRECT}",
        f"daddr @public_links {_FROM_MESH} {_ANSWER} {_GO_DIRECT}",
        f"{only(4)} daddr @near {_FROM_OUTSIDE} {_ANSWER} {_GO_DIRECT}",
    ]
    yield "exit_arriving", "filter hook prerouting priority dstnat + 20", rules


def _mark_own(layout: Layout) -> Chains:
    rules = [
        f"daddr @shared {_ANSWER} ct mark {_DIRECT} {_GO_DIRECT}",
        f"daddr @shared {_ANSWER} ct mark {_EXIT} meta mark 0 meta mark set {_SHARED}",
    ]
    yield "own", "route hook output priority mangle + 1", rules
    gossip = f"dscp {GOSSIP_DSCP} meta skuid {layout.facts.user}"
    rules = [
        'oifname "lo" accept',
        f'{_ANSWER} ct mark {_DIRECT} {_GO_DIRECT} comment "answers"',
        f'meta mark {_DIRECT} {_STAY_DIRECT} comment "WireGuard, and the daemon"',
        "daddr @meshes accept",
        f"{_FOR_CONTAINER_DNS} {_GO_DIRECT}" if layout.settings.answers_containers else "",
        f"daddr @direct_dns {_QUERY} {_GO_DIRECT}",
        f"{_QUERY} {_TAKE_EXIT}" if layout.sends_dns_to_exit else "",
        "daddr @near accept",
        f"icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} {_GO_DIRECT}",
        f'udp sport . udp dport {{ 68 . 67, 546 . 547 }} {_GO_DIRECT} comment "DHCP"',
        f'ip {gossip} {_STAY_DIRECT} comment "gossip"',
        f"ip6 {gossip} {_STAY_DIRECT}",
        f"ct mark {_DIRECT} {_GO_DIRECT}",
        f"ct mark != {_EXIT} tcp sport < {layout.facts.first_ephemeral_port} jump exit_serving",
        _TAKE_EXIT,
    ]
    yield "exit_own", "route hook output priority mangle", rules
    # These are answers to requests from before this table, such as those of ssh.
    yield "exit_serving", "", [f"{_ANSWER} {_STAY_DIRECT}", f"ct state new {MIDSTREAM} {_STAY_DIRECT}"]


def _filter(layout: Layout) -> Chains:
    # This chain marks the forwarded packets that the route has sent towards the exit.
    rules = [
        f"{_FROM_MESH} oifname != {MESHES} {_ANSWER} {_GO_DIRECT}",
        f"{_FROM_MESH} oifname != {MESHES} ct status dnat {_GO_DIRECT}",
        f"saddr @exit_devices daddr != @near daddr != @meshes daddr != @shared {_TO_MESH} {_REQUEST} {_TAKE_EXIT}",
        f"daddr @exit_devices {_FIT_SEGMENTS}",
        "" if layout.advertises_default else f"{_FROM_MESH} accept",
        f"oifname != {MESHES} accept",
        "daddr @meshes accept",
        "daddr @shared accept",
        f"daddr != @near {_REQUEST} {_TAKE_EXIT}",
        f"{_QUERY} {_REQUEST} {_TAKE_EXIT}" if layout.sends_dns_to_exit else "",
    ]
    yield "exit_forwarded", "filter hook forward priority mangle", rules
    # Only step 8 knows the last route of a packet, but nftables cannot reject there. It marks the connection as stale.
    rules = [
        'oifname "lo" accept',
        f"ct mark {_STALE} meta l4proto tcp reject with tcp reset",
        f"ct mark {_STALE} reject",
        f'oifname "{DEAD_END}" meta mark != {{ {_DIRECT}, {_SHARED} }} reject with icmpx type no-route',
    ]
    yield "exit_refusing_own", "filter hook output priority filter - 20", rules
    yield "exit_refusing_forwarded", "filter hook forward priority filter - 20", rules

    if layout.is_exit or layout.devices:
        asked_directly = f"{_FROM_MESH} {_TCP_OR_UDP} th dport {DNS_PORT} {_REQUEST} ct status & dnat == 0"
        yield "to_daemon", "filter hook input priority filter - 10", [f"{asked_directly} reject"]
    rules = [
        *_leading_nowhere(layout),
        f"{_FROM_MESH} oifname != {MESHES} goto out_of_meshes",
        f"{_FROM_MESH} accept",
        f"{_TO_MESH} goto into_meshes",
        f"iifname @opened {_ANSWER} accept",
        "iifname @opened ct status dnat accept",
        'iifname @opened drop comment "this host is no router between its own networks"',
    ]
    yield "passing", "filter hook forward priority filter - 10", rules
    rules = [
        f"{_ANSWER} accept",
        'ct status dnat accept comment "ranges, and published ports"',
        *(rule for mesh in layout.meshes for rule in _not_offered_in(mesh, layout)),
        "daddr @offered accept",
        # The kernel does not translate an invalid packet, so it would leave with the sender's own address.
        *(["daddr != @closed_to_users ct state != invalid accept"] if layout.is_exit else []),
        *([f"{only(6)} accept"] if layout.advertises_default and not layout.is_exit else []),
        "reject",
    ]
    yield "out_of_meshes", "", rules
    rules = [
        _FIT_SEGMENTS,
        f"{_ANSWER} accept",
        "saddr @invited accept",
        f"saddr @offered meta mark {_EXIT} accept",
        f'saddr @offered {_REQUEST} reject comment "shared one way"',
        "iifname @opened saddr != @offered drop",
    ]
    if layout.is_exit:
        # The users of an exit accept packets with any source address from it.
        rules += ["ct status dnat accept", f"meta mark {_EXIT} accept", f"iifname != @inside {_REQUEST} drop"]
    yield "into_meshes", "", rules


def _leading_nowhere(layout: Layout) -> Iterator[str]:
    """A device sends all of `fd00::/8` here, for meshes that are bridged later. No default route may take the rest."""
    private = f"saddr @devices daddr @not_internet {_REQUEST} ct status & dnat == 0"
    yield f"{private} daddr != @meshes daddr != @shared daddr != @offered {_FROM_MESH} reject"
    for mesh, other in permutations(layout.meshes, 2):
        crossing = f'iifname "{mesh.interface}" oifname "{other.interface}"'
        if not (mesh.is_bridged and other.is_bridged):
            yield f"{private} {crossing} reject"
        if not may_use_other_mesh_exit(layout, mesh):
            yield f"saddr @foreign_devices {crossing} meta mark {_EXIT} reject"


def _not_offered_in(mesh: MeshOnHost, layout: Layout) -> Iterator[str]:
    """An offer is only for the meshes in which this node may make it. A member of another could still send packets."""
    allowed = [each for each in layout.offered if each not in mesh.forbidden]
    if mesh.forbidden:
        arriving = f'iifname "{mesh.interface}"'
        yield from (f"{arriving} {FAMILIES[each.version]} daddr {each} accept" for each in allowed)
        closed = (each for each in mesh.forbidden if each.prefixlen)
        yield from (f"{arriving} {FAMILIES[each.version]} daddr {each} reject" for each in closed)
        yield f"{arriving} reject" if DEFAULT in mesh.forbidden else ""


def _translate_sources(layout: Layout) -> Chains:
    """A member accepts packets only from the addresses that it knows to be behind this host."""
    rules = [
        f"{_TO_MESH} meta mark != {_DIRECT} ct mark set {_EXIT}",
        # The packets of a device may reach an exit by way of its other peer. The next exit expects them from there.
        *(() if layout.is_exit else map(_known_to_exit, layout.meshes)),
        f"{_TO_MESH} meta mark {_EXIT} masquerade",
    ]
    yield "exit_sources", "nat hook postrouting priority srcnat - 10", rules
    as_range = (
        f'oifname "{mesh.interface}" iifname != {MESHES} snat ip prefix to ip saddr map {{ {share.network} : {part} }}'
        for mesh, share, part in layout.mapped_subnets()
        if share.translated and share.network in layout.both_ways
    )
    rules = [
        *as_range,
        *(rule for mesh in layout.meshes if mesh.phones is not None for rule in _translate_phones(mesh)),
        f"iifname @inside saddr != @invited {_TO_MESH} masquerade",
        f"daddr @translated {_FROM_MESH} oifname != {MESHES} masquerade",
        # This host asks its own range.
        f"daddr @offered saddr @own oifname != {MESHES} ct status dnat masquerade",
        f"daddr != @near {_FROM_MESH} oifname != {MESHES} masquerade" if layout.is_exit else "",
    ]
    yield "sources", "nat hook postrouting priority srcnat - 5", rules


def _known_to_exit(mesh: MeshOnHost) -> str:
    """An exit knows the devices of its own mesh, and applies the rules to them."""
    rule = f'saddr @exit_devices iifname "{mesh.interface}" oifname "{mesh.interface}" accept'
    return f"{only(6)} {rule}" if mesh.has_older_exit else rule


def _translate_phones(mesh: MeshOnHost) -> Iterator[str]:
    """A device keeps its own address, except towards release 3. Files from `export --static` are always translated."""
    passing = f'iifname "{mesh.interface}" oifname "{mesh.interface}"'
    numbered, older = (", ".join(map(str, collapsed(each, 4))) for each in (mesh.numbered, mesh.older))
    if numbered and older:
        yield f"ip saddr {{ {numbered} }} ip daddr {{ {older} }} {passing} masquerade"
    if numbered:
        yield f"ip saddr {{ {numbered} }} {passing} accept"
    yield f"ip saddr {mesh.phones} {passing} masquerade"


def _kill_switch(layout: Layout) -> Chains:
    """Routes alone do not keep traffic in, because other programs remove them, or add rules that come before them."""
    rules = [
        f"{_TO_MESH} meta mark {_EXIT} ct mark != {_EXIT} ct mark set {_STALE} drop",
        f"{_TO_MESH} meta mark {_EXIT} {_FIT_SEGMENTS}",
    ]
    if not layout.settings.exit.or_direct:
        rules += [
            f"{_TO_MESH} accept",
            'oifname "lo" accept',
            f"meta mark {_DIRECT} accept",
            f"daddr != @direct_dns {_QUERY} counter drop" if layout.sends_dns_to_exit else "",
            f"daddr @near meta mark != {_EXIT} accept",
            'counter drop comment "would leave beside the exit"',
        ]
    yield KILL_SWITCH_CHAIN, "filter hook postrouting priority srcnat + 100", rules


def _count(layout: Layout) -> Chains:
    for hook in ("input", "output") if layout.meshes else ():
        yield from dropped_packets.counting_chains(hook)
    if any(ForwardingPlan(layout, is_filtered=True).openings()):
        yield from dropped_packets.counting_chains("forward")
    if layout.is_exit:
        yield from uplink_monitor.counting_chains()
