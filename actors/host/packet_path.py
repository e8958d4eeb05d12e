"""Generates smegmesh's main nftables table, the *packet path*: anti-spoofing, NAT, packet marks and the kill switch.

| Step | Packets that arrive | Packets of local processes |
|---|---|---|
| 1. guard | `_guard_addresses`: outsiders do not reach the mesh addresses. | |
| 2. remember | `_remember_requests`: replies will leave by the request's interface. | |
| 3. translate | 1:1 NAT of *mapped subnets* and service addresses; `_redirect_*` for DNS | the same, after step 4 |
| 4. mark | `_mark_arriving` | `_mark_own` |
| 5. route | `routing_rules.py` | the same, before step 4, and again for a new mark |
| 6. filter | `_filter_for_exit`, `_filter`, `_count_traffic`; `smeg/acl/nft_table.py` | also `_reset_captured` |
| 7. translate | `_translate_sources` | the same |
| 8. kill switch | `_kill_switch`: nothing bypasses the exit node. | the same, and `loops.py` against tunnel loops |

Frames that a bridge only switches skip all steps (`bridged_frames.py`). `failover.py` comes before and after them.

| Set (`layout.py`), by its name in `nft list` | Contents |
|---|---|
| `@own`; `@meshes`; `@local` | this host's mesh addresses; the meshes' networks; its directly connected networks |
| `@near`; `@private` | local destinations, which bypass the exit node; local sources, which use it |
| `@shared`; `@offered` | other members' subnets; the subnets for which this host is the subnet router |
| `@own_routes` | the host's own routes that win over a shared subnet |
| `@offline`; `@served` | the subnets and bridged meshes without a router; the prefixes that have one |
| `@invited`; `@translated` | those of `@offered` that may initiate connections; those reached with source NAT |
| `@opened`; `@inside` | interfaces on which only smegmesh enabled forwarding; LANs whose gateway is this host |
| `@devices`; `@exit_devices` | phones and the like; those that send their internet traffic through this host |
| `@confined` | disabled devices, of which only DNS queries pass (`confinement.py`) |
| `@twins`; `@own_twins` | the second IPv6 addresses of devices with automatic failover, and of this host |
| `@backed_up`; `@carried` | those devices whose spare this host is; those that it has taken over, by IPv4 |
| `@foreign_devices` | the `@exit_devices` that were added on another machine: by their peer, or by an admin |
| `@not_internet`; `@closed_to_users` | special-purpose networks; those that this exit node's users may not reach |
| `@direct_dns`; `@public_links` | DNS servers that bypass the exit node; connected public networks, which do not |
| `@cgnat` | the address space of carrier-grade NAT (RFC 6598), which Tailscale uses |
| `@excepted`; `@never_excepted` | the networks of `exit use --except`; the destinations that only a mesh reaches |
| `@both_ways` | the subnets that this host shares in both directions |
| `@containers`; `@lans` | the interfaces of containers and VMs; all others outside the meshes, including uplinks |

| Mark | On a packet | On a connection |
|---|---|---|
| exit | It uses the exit node. | It runs through a mesh. |
| direct | It takes the host's own routes: WireGuard, gossip, replies to the outside. | Its replies do. |
| shared | It may take the routes to shared subnets. | |
| return | It came from a shared IPv6 subnet or an exit node. | |
| stale | | It began directly, and now would have to use the exit node. Its next packet resets it. |
| excepted | | It is direct only while an exception covers it, and then becomes stale. Each user has their own. |
"""

from collections.abc import Iterator
from itertools import permutations

from actors.host import blocked_services, dropped_packets, lan_monitor, uplink_monitor
from actors.host.bridged_frames import DIVERTED_CHAIN, SWITCHED, bridge_chains
from actors.host.confinement import confining_chains
from actors.host.devices import masquerade_devices, may_use_other_mesh_exit, skip_device_nat
from actors.host.dropped_subnets import counting_sets
from actors.host.failover import failover_chains
from actors.host.forwarding import ForwardingPlan, forwards
from actors.host.layout import Layout
from actors.host.loops import loop_chains
from actors.host.mapped_subnets import mapped_subnet_chains, service_address_chains
from actors.host.offline_subnets import rejecting_chains
from smeg.model.host_setup.firewall_openings import CONTAINER_DNS, DNS_LISTENER_PORT
from smeg.model.host_setup.host_plan import MeshOnHost
from smeg.model.host_setup.kernel_routing import GOSSIP_DSCP, SINK_INTERFACE
from smeg.model.host_setup.nft_text import (
    FAMILIES,
    FROM_CONTAINERS,
    KILL_SWITCH_CHAIN,
    MESHES,
    MIDSTREAM,
    NO_HOOK,
    REPLY,
    REQUEST,
    TAGGED,
    UNTAGGED,
    Chains,
    DualStackTable,
    only_ipv,
)
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK, RETURN_MARK, SHARED_MARK

EXIT_CHAINS = (
    "exit_requests", "exit_arriving_queries", "exit_own_queries", "exit_arriving", "exit_own", "exit_serving",
    "exit_forwarded", "exit_refusing_own", "exit_refusing_forwarded", "exit_sources", KILL_SWITCH_CHAIN,
)  # fmt: skip
"""The chains that only a user of an exit node needs. Without a daemon, `exit off` removes them by these names."""

_EXIT = f"{EXIT_MARK:#x}"
_DIRECT = f"{DIRECT_MARK:#x}"
_SHARED = f"{SHARED_MARK:#x}"
_STALE = f"{EXIT_MARK + 1:#x}"
_EXCEPTED = f"{EXIT_MARK + 3:#x}"
_FIRST_USER_MARK = 0x54000000  # Like all marks here, it avoids the mask of Tailscale, 0xff0000.
_OF_ANY_USER = f"ct mark & 0xffff0000 == {_FIRST_USER_MARK:#x}"
_USE_EXIT = f"meta mark set {_EXIT} accept"
_GO_DIRECT = f"meta mark set {_DIRECT} accept"
_STAY_DIRECT = f"ct mark set {_DIRECT} {_GO_DIRECT}"
_MAY_BE_EXCEPTED = f"daddr != @never_excepted saddr != @own meta mark != {_EXIT} ct mark != {{ {_DIRECT}, {_EXIT} }}"
"""An open connection keeps its way, and so does a socket with a mesh address, which nobody outside could answer."""
_AS_EXCEPTION = f"{_MAY_BE_EXCEPTED} ct mark set {_EXCEPTED} {_GO_DIRECT}"
_FROM_MESH = f"iifname {MESHES}"
_TO_MESH = f"oifname {MESHES}"
_FROM_OUTSIDE = f'iifname != {MESHES} iifname != "lo"'
_REPLY_DIRECTLY = f"{REPLY} ct mark {_DIRECT} {_GO_DIRECT}"
_TCP_OR_UDP = "meta l4proto { tcp, udp }"
_QUERY = f"{_TCP_OR_UDP} th dport 53"
_FOR_CONTAINER_DNS = f"ip daddr {CONTAINER_DNS} {_QUERY}"
_AUTHORITATIVE_ONLY = "udp dport 53 @th,80,8 != 1"
"""DNS messages that no other server can answer: updates, and queries that want no recursion. In an ordinary query, the
first byte of the flags has only the bit for recursion (RFC 1035, 4.1.1)."""
_CLAMP_MSS = "tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu"


def packet_path(layout: Layout) -> str:
    forwarding = ForwardingPlan(layout, is_filtered=True)
    containers = [link.name for link in layout.facts.links if link.is_for_containers]
    lans = [link.name for link in layout.facts.links if not link.is_for_containers]
    interfaces = {
        "opened": {family: forwarding.enabled_interfaces(family) for family in (4, 6)},
        "inside": {family: forwarding.gateway_lans(family) for family in (4, 6)},
        "containers": {4: containers, 6: containers},
        "lans": {4: lans, 6: lans},
    }
    table = DualStackTable(layout.networks(), interfaces, counting_sets(layout))
    steps = (
        _guard_addresses, _remember_requests, mapped_subnet_chains, service_address_chains, _redirect_queries,
        _redirect_to_exit_dns, _redirect_containers, _mark_arriving, _mark_own, _filter_for_exit, _filter,
        rejecting_chains, _reset_captured, _translate_sources, _kill_switch, loop_chains, _count_traffic,
        lambda _: confining_chains(), failover_chains, bridge_chains,
    )  # fmt: skip
    for step in steps:
        for name, hook, rules in step(layout):
            assert name.startswith("exit_") == (name in EXIT_CHAINS), f"EXIT_CHAINS is wrong about {name}"
            if name not in EXIT_CHAINS or layout.exit_families:
                table.add_chain(name, hook, rules, _exempt_from(name, hook, layout))
    return table.text()


def _exempt_from(name: str, hook: str, layout: Layout) -> Iterator[str]:
    if name in EXIT_CHAINS and not layout.ipv4_uses_exit:
        yield only_ipv(4)
    if layout.facts.filters_bridges and "hook prerouting" in hook and name != DIVERTED_CHAIN:
        yield TAGGED


def _guard_addresses(layout: Layout) -> Chains:
    """Keep LAN hosts and members of other meshes away from the mesh addresses, which Linux accepts on any interface.
    Also drop packets that forge a source in a subnet that is shared in both directions."""
    forged = f"{_FROM_OUTSIDE} saddr @both_ways fib saddr . iif oif missing"
    rules = [
        f"daddr @own {_FROM_OUTSIDE} saddr != @invited jump only_containers",
        f"daddr @meshes {forged} drop",
        f"daddr @shared {forged} drop",
    ]
    for mesh in layout.meshes:
        hidden = layout.addresses_hidden_from(mesh)
        rules += (f'{FAMILIES[each.version]} daddr {each} iifname "{mesh.interface}" drop' for each in hidden)
    yield "guard", "filter hook prerouting priority raw", rules
    yield "only_containers", NO_HOOK, [*(f"{each} return" for each in FROM_CONTAINERS), "drop"]

    # Devices and the users of an exit can send packets to addresses that this host has in private networks.
    drop = f"daddr @not_internet daddr != @own daddr != @offered {_FROM_MESH} {REQUEST} fib daddr type local drop"
    rules = [f"{_QUERY} accept", drop] if layout.is_exit else [f"saddr @devices {drop}"]
    yield "private_addresses", "filter hook prerouting priority mangle - 1", rules


def _remember_requests(layout: Layout) -> Chains:
    """Mark each connection with the way its request came, through a mesh or directly, so that replies follow it."""
    through_mesh = f"saddr @shared {_FROM_MESH} {REQUEST} ct mark set {_EXIT}"
    directly = f"saddr @shared {_FROM_OUTSIDE} {REQUEST} ct mark 0 ct mark set {_DIRECT}"
    yield "requests", "filter hook prerouting priority mangle + 1", [through_mesh, directly]

    # On an ephemeral port, only a SYN counts as an incoming request. Otherwise the next packet of an open download, or
    # a datagram forged by a neighbour, would count, and the rest of that connection would bypass the exit node.
    starts = (
        "tcp flags & (syn | ack) == syn",
        f"{_TCP_OR_UDP} th dport < {layout.facts.first_ephemeral_port}",
        "meta l4proto != { tcp, udp }",
    )
    # Packets to this host or from public addresses bypass the exit node. A strict `rp_filter` needs the mark, too.
    direct = ("fib daddr type local", "saddr != @private")
    rules = [
        f"{_FROM_MESH} {REQUEST} ct mark set {_EXIT}",
        f"{_FROM_MESH} {_QUERY} {REQUEST} fib daddr type local {_GO_DIRECT}",
        f"{_FROM_MESH} accept",
        'iifname "lo" accept',
        *(f"{REQUEST} ct state new,established {start} {each} {_STAY_DIRECT}" for each in direct for start in starts),
        *(f"{each} {_GO_DIRECT}" for each in direct),
    ]
    yield "exit_requests", "filter hook prerouting priority mangle", rules


def _redirect_queries(layout: Layout) -> Chains:
    """Redirect the DNS queries of devices and exit users to the daemon."""
    to_daemon = f"{_FROM_MESH} {_QUERY} redirect to :{DNS_LISTENER_PORT}"
    rules = [f"{only_ipv(6)} saddr @{devices} daddr @own {to_daemon}" for devices in ("devices", "confined")]
    if layout.is_exit:
        # The daemon would query this host's resolvers, possibly bypassing the exit node that this host uses.
        rules.append("saddr @exit_devices accept" if layout.ipv4_uses_exit else "")
        rules += [f"ip daddr {subnet} accept" for _, _, subnet in layout.mapped_subnets()]
        rules += [f'iifname "{mesh.interface}" accept' for mesh in layout.meshes if DEFAULT_ROUTE in mesh.forbidden]
        rules += [
            f"{only_ipv(each.version)} daddr != @closed_to_users {FAMILIES[each.version]} daddr != {each} "
            f"{_FROM_MESH} {_AUTHORITATIVE_ONLY} accept"
            for each in EXIT_DNS_IPS
        ]
        # Most queries keep the address of the user's own DNS server, which this host may be unable to reach.
        rules.append(f"daddr != @meshes daddr != @offered {to_daemon}")
    yield "queries", "nat hook prerouting priority dstnat - 10", rules


def _redirect_to_exit_dns(layout: Layout) -> Chains:
    """Send DNS queries to `EXIT_DNS_IPS`, reserved addresses at which an exit node answers. With `has_dns_fallback`,
    they are routed to a second exit node, because the daemon of the one in use is down."""
    if not layout.meshes:
        return  # As at boot, when nothing tells the queries of bridged VMs from those that the host routes.
    # If the address of a local DNS server is also in a shared subnet, WireGuard would take its queries there.
    servers = ["daddr @shared daddr @local"] if layout.sends_dns_to_exit else []
    if layout.sends_dns_to_exit:
        # Tailscale's DNS server has such an address, and its firewall drops them as sources on all other interfaces.
        # The reply to a translated query gets its source back only after that filter.
        servers.append("daddr @cgnat daddr != @shared")
    if any(mesh.has_dns_fallback for mesh in layout.meshes):
        servers.append("daddr != @meshes daddr != @shared" + ("" if layout.sends_dns_to_exit else " daddr != @near"))
    queries = [f"{each} daddr != @direct_dns {_QUERY} meta mark != {_DIRECT}" for each in servers]
    for name, hook, interfaces in (
        ("exit_arriving_queries", "nat hook prerouting priority dstnat + 10", _FROM_OUTSIDE),
        ("exit_own_queries", "nat hook output priority -90", 'oifname != "lo"'),
    ):
        rules = []
        for query in queries:
            for server in EXIT_DNS_IPS:
                family = server.version
                rules.append(f"{only_ipv(family)} {query} {interfaces} dnat {FAMILIES[family]} to {server}")
        yield name, hook, rules


def _redirect_containers(layout: Layout) -> Chains:
    if layout.settings.answers_containers:
        to_daemon = f"{_FOR_CONTAINER_DNS} redirect to :{DNS_LISTENER_PORT}"
        arriving = [f"{only_ipv(4)} iifname @containers {to_daemon}"]
        yield "container_queries", "nat hook prerouting priority dstnat - 10", arriving
        # Containers that use the host's network get the same DNS server from Docker.
        yield "own_container_queries", "nat hook output priority -110", [to_daemon]
        # A query from a bridge that this table does not list yet must not leave the host. The container asks again.
        yield "stray_container_queries", "filter hook forward priority filter - 20", [f"{_FOR_CONTAINER_DNS} drop"]
        # The daemon listens at a bridge only after this table lists it. An ICMP error would abort the lookup.
        refusal = f"icmp type destination-unreachable ct original ip daddr {CONTAINER_DNS}"
        yield "refused_container_queries", "filter hook output priority filter - 20", [f"{refusal} drop"]


def _mark_arriving(layout: Layout) -> Chains:
    """Mark arriving packets. An unmarked one uses the exit node, if any, and never a route to a shared IPv4 subnet."""
    # A reverse path filter, such as firewalld's, looks up the way back with the packet's mark. So it has to see this
    # one, and not the later ones, which are for the way forward.
    sources = "saddr != @meshes" if layout.exit_families else "saddr @shared"
    returning = f"{only_ipv(6)} {sources} {_FROM_MESH} meta mark 0 meta mark set {RETURN_MARK:#x}"
    # A host of a shared subnet may also reach this host's own address outside the mesh, and is answered that way.
    around_mesh = f"{only_ipv(6)} saddr @shared {_FROM_OUTSIDE}"
    direct = f"{around_mesh} meta mark 0 fib daddr type local meta mark set {_DIRECT}"
    yield "returning", "filter hook prerouting priority raw - 10", [returning, direct]
    unmark = f"{around_mesh} meta mark {_DIRECT} meta mark set 0"  # After NAT, it may have to enter a mesh.
    yield "returned", "filter hook prerouting priority filter + 15", [unmark]

    rules = [
        f"daddr @shared {_REPLY_DIRECTLY}",  # A reply leaves the way its request came.
        f"daddr @shared {REPLY} ct mark {_EXIT} meta mark set {_SHARED}",
        f"daddr @shared daddr != @local {REQUEST} meta mark set {_SHARED}",  # A local network wins over a shared one.
    ]
    yield "arriving", "filter hook prerouting priority filter + 30", rules

    rules = [
        _REPLY_DIRECTLY,
        f"daddr @offered {_FROM_MESH} {REQUEST} {_GO_DIRECT}",  # Members reach this host's subnets without its exit.
        f"daddr @direct_dns {_FROM_OUTSIDE} {_QUERY} {_GO_DIRECT}",
        f"daddr @public_links {_FROM_MESH} {REPLY} {_GO_DIRECT}",  # Replies return to a LAN with public addresses.
        f"{only_ipv(4)} daddr @near {_FROM_OUTSIDE} {REPLY} {_GO_DIRECT}",
        "" if layout.excepts_queries else f"daddr @excepted {_QUERY} accept",
        # The hosts behind an `@opened` interface have no direct way: `_filter` would drop their packets.
        f"daddr @excepted {_FROM_OUTSIDE} iifname != @opened {REQUEST} meta mark != {_DIRECT} {_AS_EXCEPTION}",
    ]
    yield "exit_arriving", "filter hook prerouting priority filter + 20", rules


def _mark_own(layout: Layout) -> Chains:
    """Mark the packets of local processes. All use the exit node, except replies, local traffic and the underlay's."""
    reply_through_mesh = f"daddr @shared {REPLY} ct mark {_EXIT} meta mark 0 meta mark set {_SHARED}"
    yield "own", "route hook output priority mangle + 1", [f"daddr @shared {_REPLY_DIRECTLY}", reply_through_mesh]

    gossip = f"dscp {GOSSIP_DSCP} meta skuid {layout.facts.user}"
    users = layout.excepted_users
    has_exceptions = bool(users or layout.excepted_networks)
    rules = [
        'oifname "lo" accept',
        f'{_REPLY_DIRECTLY} comment "answers"',
        # A packet also passes the table's owned copy, where the next rule would make its connection direct for good.
        f"meta mark {_DIRECT} ct mark {_EXCEPTED} accept" if has_exceptions else "",
        f"meta mark {_DIRECT} {_OF_ANY_USER} accept" if has_exceptions else "",
        f'meta mark {_DIRECT} {_STAY_DIRECT} comment "WireGuard, and the daemon"',
        "daddr @meshes accept",
        f"{_FOR_CONTAINER_DNS} {_GO_DIRECT}" if layout.settings.answers_containers else "",
        f"daddr @direct_dns {_QUERY} {_GO_DIRECT}",
        f"{_QUERY} {_as_user_exception(users)}" if users else "",
        f"{_QUERY} {_USE_EXIT}" if layout.sends_dns_to_exit else "",
        "daddr @near accept",
        f"icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} {_GO_DIRECT}",
        f'udp sport . udp dport {{ 68 . 67, 546 . 547 }} {_GO_DIRECT} comment "DHCP"',
        f'ip {gossip} {_STAY_DIRECT} comment "gossip"',
        f"ip6 {gossip} {_STAY_DIRECT}",
        f"ct mark {_DIRECT} {_GO_DIRECT}",
        f"ct mark != {_EXIT} tcp sport < {layout.facts.first_ephemeral_port} jump exit_serving",
        "" if layout.excepts_queries else f"daddr @excepted {_QUERY} {_USE_EXIT}",
        f"daddr @excepted {_AS_EXCEPTION}",
        *(_except_users(users) if users else ()),
        _USE_EXIT,
    ]
    yield "exit_own", "route hook output priority mangle", rules

    # Replies on connections that predate this table, such as ssh sessions. `MIDSTREAM` is TCP without SYN or RST.
    yield "exit_serving", NO_HOOK, [f"{REPLY} {_STAY_DIRECT}", f"ct state new {MIDSTREAM} {_STAY_DIRECT}"]


def _except_users(users: list[int]) -> Iterator[str]:
    ids = ", ".join(map(str, users))
    marks = ", ".join(sorted({_user_mark(user) for user in users}))
    yield _as_user_exception(users)
    # The last packets of a closed socket have no user, so they match neither `skuid` nor `skuid !=`.
    yield f"{_OF_ANY_USER} meta skuid != {{ {ids} }} {_USE_EXIT}"
    yield f"ct mark {{ {marks} }} meta mark != {_EXIT} {_GO_DIRECT}"


def _as_user_exception(users: list[int]) -> str:
    ids = ", ".join(map(str, users))
    marks = ", ".join(f"{user} : {_user_mark(user)}" for user in users)
    return f"meta skuid {{ {ids} }} {_MAY_BE_EXCEPTED} ct mark set meta skuid map {{ {marks} }} {_GO_DIRECT}"


def _user_mark(user: int) -> str:
    """The connection mark that tells whose a closed socket was. It has room for the lower 16 bits of the id."""
    return f"{_FIRST_USER_MARK | (user & 0xFFFF):#x}"


def _filter_for_exit(layout: Layout) -> Chains:
    """Mark the forwarded packets that were routed towards the exit node, and reject those that cannot use it."""
    rules = [
        f"{_FROM_MESH} oifname != {MESHES} {REPLY} {_GO_DIRECT}",  # Lets the packet pass the kill switch.
        f"{_FROM_MESH} oifname != {MESHES} ct status dnat {_GO_DIRECT}",
        f"saddr @exit_devices daddr != @near daddr != @meshes daddr != @shared {_TO_MESH} {REQUEST} {_USE_EXIT}",
        f"daddr @exit_devices {_CLAMP_MSS}",  # Their TCP segments have to fit into the tunnel.
        "" if layout.advertises_default else f"{_FROM_MESH} accept",  # Unless this host advertises `::/0` itself.
        f"oifname != {MESHES} accept",
        "daddr @meshes accept",
        "daddr @shared accept",
        f"daddr != @near {REQUEST} {_USE_EXIT}",
        f"{_QUERY} {REQUEST} {_USE_EXIT}" if layout.sends_dns_to_exit else "",
    ]
    yield "exit_forwarded", "filter hook forward priority mangle", rules

    # Only step 8 knows a packet's final route, but nftables cannot reject there, so it marks the connection as stale.
    rules = [
        'oifname "lo" accept',
        f"ct mark {_STALE} meta l4proto tcp reject with tcp reset",
        f"ct mark {_STALE} reject",
        # Without an exit node, internet traffic is routed to this dummy interface.
        f'oifname "{SINK_INTERFACE}" meta mark != {{ {_DIRECT}, {_SHARED} }} reject with icmpx type no-route',
    ]
    yield "exit_refusing_own", "filter hook output priority filter - 20", rules
    yield "exit_refusing_forwarded", "filter hook forward priority filter - 20", rules


def _filter(layout: Layout) -> Chains:
    """Forward only what this host offers, and let only redirected queries reach the daemon's DNS port."""
    if layout.is_exit or layout.answers_devices:
        asked_directly = f"{_FROM_MESH} {_TCP_OR_UDP} th dport {DNS_LISTENER_PORT} {REQUEST} ct status & dnat == 0"
        yield "to_daemon", "filter hook input priority filter - 10", [f"{asked_directly} reject"]
    if layout.devices:
        # A device's IPv4 packets leave by the interface at which they arrived, so Linux would redirect it to the
        # member, which it cannot reach. Kernel WireGuard prevents that by changing a sysctl for all interfaces.
        yield "redirects", "filter hook output priority filter - 10", [f"{_TO_MESH} icmp type redirect drop"]
    forwarded = [
        *_reject_unroutable(layout),
        f"{_FROM_MESH} oifname != {MESHES} goto out_of_meshes",
        f"{_FROM_MESH} accept",
        f"{_TO_MESH} goto into_meshes",
        f"iifname @opened {UNTAGGED} goto between_networks",
    ]
    yield "passing", "filter hook forward priority filter - 10", forwarded
    # Here, a switched frame has no input interface.
    to_bridge = f"{TAGGED} iifname @opened goto between_networks"
    yield "passing_to_bridges", "filter hook postrouting priority raw", [to_bridge]
    between_networks = [
        f"iifname @opened {REPLY} accept",
        "iifname @opened ct status dnat accept",
        'iifname @opened drop comment "this host is no router between its own networks"',
    ]
    yield "between_networks", NO_HOOK, between_networks

    out_of_meshes = [
        f"{REPLY} accept",
        'ct status dnat accept comment "ranges, and published ports"',  # A range is a mapped subnet.
        *(rule for mesh in layout.meshes for rule in _reject_forbidden(mesh, layout)),
        "daddr @offered accept",
        # The kernel does not translate an invalid packet, so it would leave with the sender's own address.
        "daddr != @closed_to_users ct state != invalid accept" if layout.is_exit else "",
        f"{only_ipv(6)} accept" if layout.advertises_default and not layout.is_exit else "",
        "reject",
    ]
    yield "out_of_meshes", NO_HOOK, out_of_meshes

    into_meshes = [
        _CLAMP_MSS,
        f"{REPLY} accept",
        "saddr @invited accept",
        f"saddr @offered meta mark {_EXIT} accept",  # Even a one-way subnet may use the exit node.
        *(f"saddr @offered {each} accept" for each in FROM_CONTAINERS),  # As before their network was shared.
        f'saddr @offered {REQUEST} reject comment "shared one way"',
        "iifname @opened saddr != @offered drop",  # Other neighbours may not use this host as a way into the mesh.
        "saddr @offered accept",  # Replies that conntrack does not know as such.
        f"meta mark {_EXIT} accept",
        'ct status dnat accept comment "port forwarding"',
        *(f"{each} accept" for each in FROM_CONTAINERS),
        # WireGuard would not stop the rest: any masquerade rule gives them this host's address, and so its access.
        'iifname @inside reject comment "not shared both ways"',
        "drop",
    ]
    yield "into_meshes", NO_HOOK, into_meshes


def _reject_unroutable(layout: Layout) -> Iterator[str]:
    """Reject unroutable private traffic of devices. A file may send all of `fd00::/8` here."""
    private = f"saddr @devices daddr @not_internet {REQUEST} ct status & dnat == 0"
    yield f"{private} daddr != @meshes daddr != @shared daddr != @offered {_FROM_MESH} reject"
    for mesh, other in permutations(layout.meshes, 2):
        crossing = f'iifname "{mesh.interface}" oifname "{other.interface}"'
        if not (mesh.is_bridged and other.is_bridged):
            yield f"{private} {crossing} reject"
        if not may_use_other_mesh_exit(layout, mesh):
            yield f"saddr @foreign_devices {crossing} meta mark {_EXIT} reject"


def _reject_forbidden(mesh: MeshOnHost, layout: Layout) -> Iterator[str]:
    """Reject traffic from a mesh to the subnets, or the internet, that this node may not advertise in that mesh."""
    if not mesh.forbidden:
        return
    arriving = f'iifname "{mesh.interface}"'
    for subnet in layout.routed_subnets:
        if subnet not in mesh.forbidden:
            yield f"{arriving} {FAMILIES[subnet.version]} daddr {subnet} accept"
    for forbidden in mesh.forbidden:
        if forbidden.prefixlen:
            yield f"{arriving} {FAMILIES[forbidden.version]} daddr {forbidden} reject"
    yield f"{arriving} reject" if DEFAULT_ROUTE in mesh.forbidden else ""


def _reset_captured(layout: Layout) -> Chains:
    """Reset the TCP connections that reached a member through a gateway before this host joined. The mesh's route has
    captured them, and WireGuard drops their source address, so they would hang. Those to shared subnets go on, because
    the routes to these apply only to mesh addresses."""
    if layout.advertises_default:
        return  # The users of an exit node accept any source address from it.
    # Allowed IPs that were added by hand are unknown here, but a packet from the tunnel proves that they exist.
    proven = f"{_FROM_MESH} daddr != @meshes saddr @meshes ct mark 0 ct mark set {_EXIT}"
    yield "tunnelled", "filter hook input priority mangle", [proven]

    # Every packet of the host gets here, so the cheap matches come first, and then the lookup that most packets fail.
    unknown_source = f"{_TO_MESH} {MIDSTREAM} saddr != @meshes saddr != @offered daddr @meshes daddr != @own"
    yield "captured", "filter hook output priority filter - 20", [f"{unknown_source} goto resetting"]
    rules = [
        "ct status snat accept",  # Another tool, such as kube-proxy, gives it this host's mesh address.
        f"ct mark {_EXIT} accept",
        "meta l4proto tcp reject with tcp reset",
    ]
    yield "resetting", NO_HOOK, rules


def _translate_sources(layout: Layout) -> Chains:
    """Apply source NAT, because a member accepts only the addresses that it knows to be behind this host."""
    rules = [
        f"{_TO_MESH} meta mark != {_DIRECT} ct mark set {_EXIT}",
        # A device's packets may reach an exit node through the peer it fails over to. They are expected from there.
        *(() if layout.is_exit else map(skip_device_nat, layout.meshes)),
        f"{_TO_MESH} meta mark {_EXIT} masquerade",
    ]
    yield "exit_sources", "nat hook postrouting priority srcnat - 10", rules

    as_mapped = (
        f'oifname "{mesh.interface}" iifname != {MESHES} snat ip prefix to ip saddr map {{ {share.network} : {to} }}'
        for mesh, share, to in layout.mapped_subnets()
        if share.translated and share.network in layout.two_way_subnets
    )
    # Unlisted links are translated only on a router, so that other hosts need no NAT in their kernel.
    routed = [family for family in (4, 6) if forwards(layout.facts.sysctls, "all", family)]
    listed, unlisted = FROM_CONTAINERS
    borrowers = [listed, *(f"{only_ipv(family)} {unlisted}" for family in routed)]
    rules = [
        *as_mapped,
        *(rule for mesh in layout.meshes if mesh.device_network is not None for rule in masquerade_devices(mesh)),
        *(f"{each} saddr != @invited {_TO_MESH} masquerade" for each in borrowers),
        f"iifname @inside saddr != @invited {_TO_MESH} ct status dnat masquerade",
        f"daddr @translated {_FROM_MESH} oifname != {MESHES} masquerade",
        # This host connects to its own mapped subnet.
        f"daddr @offered saddr @own oifname != {MESHES} ct status dnat masquerade",
        f"daddr != @near {_FROM_MESH} oifname != {MESHES} masquerade" if layout.is_exit else "",
    ]
    yield "sources", "nat hook postrouting priority srcnat - 5", rules


def _kill_switch(layout: Layout) -> Chains:
    """Drop leaks. Routes alone are not enough, because other tools remove them or add rules with higher priority."""
    rules = [
        f"{_TO_MESH} meta mark {_EXIT} ct mark != {_EXIT} ct mark set {_STALE} drop",
        f"{_TO_MESH} meta mark {_EXIT} {_CLAMP_MSS}",
    ]
    if not layout.settings.exit.or_direct:  # No direct fallback if the exit node fails.
        rules += [
            f"{_TO_MESH} accept",
            'oifname "lo" accept',
            f"meta mark {_DIRECT} accept",
            # A bridge also switches a packet that the host's NAT has sent to a gateway on the same bridge.
            f"{SWITCHED} {REQUEST} ct status dnat daddr != @near counter drop",
            f"{SWITCHED} meta mark != {_EXIT} accept",
            f"daddr != @direct_dns {_QUERY} counter drop" if layout.sends_dns_to_exit else "",
            f"daddr @near meta mark != {_EXIT} accept",
            'counter drop comment "would leave beside the exit"',
        ]
    yield KILL_SWITCH_CHAIN, "filter hook postrouting priority srcnat + 100", rules


def _count_traffic(layout: Layout) -> Chains:
    if layout.meshes:
        yield from dropped_packets.counting_chains("input")
        yield from dropped_packets.counting_chains("output")
    if any(ForwardingPlan(layout, is_filtered=True).openings()):  # Accept rules that foreign firewalls need.
        yield from dropped_packets.counting_chains("forward")
    yield from blocked_services.counting_chains(layout)
    if layout.is_exit:
        yield from uplink_monitor.counting_chains()
    yield from lan_monitor.remembering_chains()
