"""The desired state of a device follows from members, liveness and routes, and gives each prefix to one peer."""

from functools import cache
from ipaddress import IPv6Interface, IPv6Network

from hypothesis import given
from hypothesis import strategies as st

from actors.mesh.record import OwnRecordWriter
from smeg.documents.addresses import overlay_address, overlay_prefix
from smeg.documents.certificates import FormerKey, Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, x25519_public
from smeg.documents.records import OwnRecord, Route
from smeg.model.membership.members import Members
from smeg.model.membership.rings import Rings
from smeg.model.routes.load_balancing import ALL_PARTS, prefixes
from smeg.model.tunnels.interface import InterfaceState
from smeg.paths.decrypting.hops import hops_by_decrypting
from smeg.paths.desired_state import aggregate, desired_state
from smeg.paths.relays import relays_of
from smeg.paths.view import View
from smeg.util.replacing import replace
from tests.helpers.builders import DAY, QUICK, WALL, MadeMesh, Node, NodeStore, grant, secret, without_net_raw
from tests.paths.sample_members import first_endpoint, no_endpoints

MESH = MadeMesh("wanted")
OVERLAY = overlay_prefix(MESH.id)
WIDE = grant(prefixes=("::/0",))
PREFIXES = [IPv6Network(f"2001:db8:{4 * index:x}::/{length}") for index in range(3) for length in (46, 48, 64)]


@cache
def nodes() -> list[Node]:
    founder = MESH.founder("founder")
    clients = MESH.invite("clients", uses=3, given=grant(Role.CLIENT, ("::/0",)))
    peers = [MESH.founder(f"peer {index}", given=WIDE) for index in range(5)]
    aggregate = [MESH.joined(f"client {i}", clients, founder, given=grant(Role.CLIENT, ("::/0",))) for i in range(3)]
    return sorted([founder, *peers, *aggregate], key=lambda node: node.key)


@cache
def members() -> Members:
    store = NodeStore(MESH.id)
    for node in nodes():
        store.take([*node.certificates, node.record(1).raw])
    assert len(store.members) == len(nodes())
    return store.members


Behind = dict[int, list[IPv6Network]]
"""The prefixes behind each node, by its index."""


def routed(known: Members, behind: Behind, pruned: frozenset[NodeKey]) -> tuple[Route, ...]:
    """A route for each prefix, through the living node with the lowest key that has it."""
    found: dict[IPv6Network, Route] = {}
    prefixes = {nodes()[index].key: each for index, each in behind.items()}
    for key in known:
        for prefix in prefixes.get(key, ()) if key not in pruned else ():
            found.setdefault(prefix, Route(prefix, key))
    return tuple(found[prefix] for prefix in sorted(found))


def device(
    own: Node, known: Members, pruned: frozenset[NodeKey] = frozenset(), behind: Behind | None = None
) -> InterfaceState:
    view = View(MESH.id, own.key, known, pruned, routed(known, behind or {}, pruned), 51820, 1420, 25)
    made = desired_state(view, no_endpoints)
    assert made is not None
    return made


def allowed(state: InterfaceState) -> dict[IPv6Network, bytes]:
    """The peer that gets each prefix. Fails if two peers get the same one."""
    found: dict[IPv6Network, bytes] = {}
    for key, peer in state.peers.items():
        assert peer.public_key == key
        assert list(peer.allowed_ips) == sorted(peer.allowed_ips)
        for prefix in peer.allowed_ips:
            assert prefix not in found
            found[prefix] = key
    return found


INDEXES = st.sampled_from(range(9))


DEAD = st.frozensets(INDEXES, max_size=8)
BEHIND = st.dictionaries(INDEXES, st.lists(st.sampled_from(PREFIXES), max_size=5))


@QUICK
@given(INDEXES, DEAD, BEHIND)
def test_each_living_member_has_a_tunnel_that_accepts_its_address_and_what_is_behind_it_and_no_more(
    own: int, dead: frozenset[int], behind: Behind
) -> None:
    known, me, pruned = members(), nodes()[own].key, frozenset(nodes()[index].key for index in dead - {own})
    routes = routed(known, behind, pruned)
    connected = known[me].role is Role.PEER or not pruned.issuperset(known.rings.peers)
    expected = {
        member.certified.wireguard: {IPv6Network(member.address), *(each.prefix for each in routes if each.via == key)}
        for key, member in known.items()
        if key not in pruned | {me} and connected
    }
    peers = device(nodes()[own], known, pruned, behind).peers
    assert {key: {*peer.allowed_ips} for key, peer in peers.items() if peer.allowed_ips} == expected


@QUICK
@given(INDEXES, DEAD)
def test_a_tunnel_has_the_endpoint_of_its_member_and_a_keepalive_or_the_endpoint_of_a_relay(
    own: int, dead: frozenset[int]
) -> None:
    known, me, pruned = members(), nodes()[own].key, frozenset(nodes()[index].key for index in dead - {own})
    endpoints = {key: Endpoint("192.0.2.1", number) for number, key in enumerate(known, 1)}
    known = known.change(
        {key: replace(each, record=replace(each.record, wireguard=(endpoints[key],))) for key, each in known.items()}
    )
    state = desired_state(View(MESH.id, me, known, pruned, (), 51820, 1420, 25), first_endpoint)
    assert state is not None
    for key in known.keys() - pruned - {me}:
        relays = {at: relays_of(known[at], known, pruned) for at in (me, key) if known[at].role is Role.CLIENT}
        if None in relays.values():
            continue
        peer = state.peers[known[key].certified.wireguard]
        direct = all({me, key} - {at} <= found.all() for at, found in relays.items())
        relay = next((found.relay for found in relays.values()), key)
        assert peer.endpoint == endpoints[key if direct else relay]
        assert peer.keepalive == (25 if direct and me in relays else 0)


@QUICK
@given(INDEXES, st.frozensets(INDEXES, max_size=5), BEHIND)
def test_each_prefix_belongs_to_one_peer_and_follows_its_members_address(
    own: int, dead: frozenset[int], behind: Behind
) -> None:
    known, pruned = without_net_raw(members(), members()), frozenset(nodes()[index].key for index in dead - {own})
    me = known[nodes()[own].key]
    state = device(nodes()[own], known, pruned, behind)
    owners = allowed(state)
    hops = hops_by_decrypting(me, known, pruned, {})
    assert set(state.peers) == {known[key].certified.wireguard for key in hops.neighbours}
    for key, through in hops.to.items():
        assert owners[IPv6Network(known[key].address)] == known[through].certified.wireguard
    assert IPv6Network(me.address) not in owners
    assert state.addresses == (IPv6Interface((me.address, 128)),)
    for route in routed(known, behind, pruned):
        hop = hops.via(route.via) if route.via != me.key else None
        assert owners.get(route.prefix) == (known[hop].certified.wireguard if hop is not None else None)
        assert (route.prefix in state.unmarked_routes) == (hop is not None)
    assert {prefix for prefix in owners if not prefix.subnet_of(OVERLAY)} <= {*PREFIXES}


def rekeyed(known: Members, indexes: frozenset[int]) -> Members:
    """The members, after these have replaced their WireGuard keys."""
    found = dict(known)
    for index in indexes:
        member = known[nodes()[index].key]
        former = FormerKey(x25519_public(secret(f"former {index}")), 51819, WALL + DAY)
        found[member.key] = replace(member, certified=replace(member.certified, former=former))
    return Members.of(found)


@QUICK
@given(INDEXES, st.frozensets(INDEXES, max_size=5), st.frozensets(INDEXES))
def test_a_former_address_is_reached_with_its_own_key_or_as_the_present_one(
    own: int, dead: frozenset[int], moved: frozenset[int]
) -> None:
    known, pruned = rekeyed(members(), moved), frozenset(nodes()[index].key for index in dead - {own})
    me = known[nodes()[own].key]
    view = View(MESH.id, me.key, known, pruned, (), 51820, 1420, 25)
    before, state = desired_state(view, no_endpoints), desired_state(replace(view, rekeyed=known.rekeyed), no_endpoints)
    assert before is not None
    assert state is not None
    assert known.rekeyed == {nodes()[index].key for index in moved}
    present, owners = allowed(before), allowed(state)
    assert {prefix: owners[prefix] for prefix in present} == present
    more = dict(owners.items() - present.items())
    for key in known.rekeyed - {me.key}:
        member = known[key]
        assert member.certified.former is not None
        former = member.certified.former.wireguard
        holder = present.get(IPv6Network(member.address))
        if present.get(OVERLAY) == member.certified.wireguard:
            holder = member.certified.wireguard
        expected = former if holder == member.certified.wireguard else holder
        assert more.pop(IPv6Network(overlay_address(MESH.id, former)), None) == expected
    assert not more
    assert state.own_routes == ((OVERLAY,) if own in moved else ())


def test_a_peer_that_decrypts_has_tunnels_with_all_peers_and_with_those_clients_that_chose_it() -> None:
    known = without_net_raw(members(), members())
    peers = {key for key, member in known.items() if member.role is Role.PEER}
    for node in nodes():
        if node.key in peers:
            chose = {key for key in known.keys() - peers if node.key in known.rings.preferred_peers(key)}
            expected = {known[key].certified.wireguard for key in (peers - {node.key}) | chose}
            assert set(device(node, known).peers) == expected


@QUICK
@given(st.frozensets(INDEXES, max_size=8))
def test_a_client_sends_all_of_the_overlay_through_a_relay_that_decrypts_and_keeps_a_second_tunnel_open(
    dead: frozenset[int],
) -> None:
    known = without_net_raw(members(), members())
    me = next(node for node in nodes() if known[node.key].role is Role.CLIENT)
    pruned = frozenset(nodes()[index].key for index in dead) - {me.key}
    state = device(me, known, pruned)
    live = tuple(key for key in known.rings.peers if key not in pruned)
    chosen = Rings.of(live).preferred_peers(me.key)
    assert set(state.peers) == {known[key].certified.wireguard for key in chosen}
    owners = allowed(state)
    assert [(OVERLAY, known[key].certified.wireguard) for key in chosen[:1]] == list(owners.items())
    assert all(peer.keepalive == 25 for peer in state.peers.values())


def test_a_peer_keeps_no_mapping_open() -> None:
    founder = next(node for node in nodes() if node.label == "founder")
    assert {peer.keepalive for peer in device(founder, members()).peers.values()} == {0}


OVERLAYS = [IPv6Network(f"fd00:{index}::/64") for index in range(3)]
PARTS = [part for overlay in OVERLAYS for part in (overlay, *overlay.subnets(1))]
route_lists = st.lists(st.tuples(st.sampled_from([*PREFIXES, *PARTS, IPv6Network("::/0")]), INDEXES), max_size=8)


@QUICK
@given(
    st.sampled_from([members(), without_net_raw(members(), members())]),
    INDEXES,
    st.frozensets(INDEXES, max_size=3),
    route_lists,
    route_lists,
)
def test_routes_and_own_routes_lead_to_living_peers_and_no_prefix_to_two(
    mesh: Members,
    me: int,
    dead: frozenset[int],
    forwarded: list[tuple[IPv6Network, int]],
    sent: list[tuple[IPv6Network, int]],
) -> None:
    known, own = mesh, nodes()[me]
    pruned = frozenset(nodes()[index].key for index in dead - {me})
    routes, own_routes = (
        tuple(Route(prefix, nodes()[via].key, prefix in PARTS) for prefix, via in dict(found).items())
        for found in (forwarded, sent)
    )
    view = View(MESH.id, own.key, known, pruned, routes, 51820, 1420, 25, own_routes)
    state = desired_state(view, no_endpoints)
    assert state is not None
    owners = allowed(state)
    hops = view.hops

    def leading(routes: tuple[Route, ...]) -> dict[IPv6Network, bytes]:
        taken = (route for route in routes if route.via not in (own.key, *pruned))
        found = ((route.prefix, hops.via(route.via)) for route in taken)
        return {prefix: known[hop].certified.wireguard for prefix, hop in found if hop is not None}

    to_meshes = {prefix for prefix in leading(routes) if prefix in PARTS}
    assert set(state.routes) == aggregate({OVERLAY, *to_meshes})
    assert set(state.unmarked_routes) == leading(routes).keys() - to_meshes
    assert set(state.own_routes) == aggregate(set(leading(own_routes)))
    for prefix, key in (leading(own_routes) | leading(routes)).items():
        assert owners[prefix] == key, "the route for forwarded packets wins"


def test_the_subnet_of_a_pruned_router_does_not_fall_back_to_the_exit_node() -> None:
    own, router, exit_node, *_ = (key for key in sorted(members()) if members()[key].role is Role.PEER)
    subnet = PREFIXES[0]
    routes = (Route(IPv6Network("::/0"), exit_node), Route(subnet, router))

    def peer_of_subnet(*pruned: NodeKey) -> bytes:
        view = View(MESH.id, own, members(), frozenset(pruned), routes, 51820, 1420, 25, offered=frozenset({subnet}))
        state = desired_state(view, no_endpoints)
        assert state is not None
        return allowed(state)[subnet]

    assert peer_of_subnet() == members()[router].certified.wireguard
    assert members().with_wireguard(peer_of_subnet(router)) is None


def test_a_route_inside_the_mesh_itself_is_ignored() -> None:
    known = members()
    me, low, high = [key for key, member in known.items() if member.role is Role.PEER][:3]
    stolen = Route(IPv6Network(known[low].address), high)
    view = View(MESH.id, me, known, frozenset(), (stolen,), 51820, 1420, 25, (Route(OVERLAY, high),))
    state = desired_state(view, no_endpoints)
    assert state is not None
    assert allowed(state)[stolen.prefix] == known[low].certified.wireguard
    assert state.own_routes == ()


def test_a_prefix_that_holds_the_address_of_a_member_is_kept_from_the_packets_that_go_there() -> None:
    known = dict(members())
    me, other, third = [key for key, member in known.items() if member.role is Role.PEER][:3]
    route = Route(OVERLAYS[0], other, True)

    def made(endpoint: str) -> InterfaceState:
        known[third] = replace(known[third], record=replace(known[third].record, wireguard=(Endpoint(endpoint, 1),)))
        state = desired_state(
            View(MESH.id, me, Members.of(known), frozenset(), (route,), 51820, 1420, 25), no_endpoints
        )
        assert state is not None
        return state

    assert route.prefix in made("fd00:1::9").routes
    for endpoint in ("fd00::9", "fd00:0:0::ffff:ffff:ffff:ffff"):
        inside = made(endpoint)
        assert inside.unmarked_routes == (route.prefix,)
        assert inside.routes == (OVERLAY,)
    assert route.prefix in made("192.0.2.1").routes
    assert route.prefix in made("host.example").routes


def test_a_node_that_is_no_member_has_no_desired_state() -> None:
    stranger = MESH.founder("stranger")
    view = View(MESH.id, stranger.key, members(), frozenset(), (), 1, 1420, 0)
    assert desired_state(view, no_endpoints) is None


def test_of_two_members_at_one_address_the_lower_key_keeps_it() -> None:
    known = dict(members())
    me, low, high = [key for key, member in known.items() if member.role is Role.PEER][:3]
    known[high] = replace(known[high], address=known[low].address)
    own = next(node for node in nodes() if node.key == me)
    owners = allowed(device(own, Members.of(known)))
    assert owners[IPv6Network(known[low].address)] == known[low].certified.wireguard
    assert device(own, Members.of(known)).peers[known[high].certified.wireguard].allowed_ips == ()


def test_of_two_members_with_one_wireguard_key_the_lower_keeps_it_and_nobody_has_ones_own() -> None:
    known = dict(members())
    me, low, high, thief = [key for key, member in known.items() if member.role is Role.PEER][:4]
    for key, victim in ((high, low), (thief, me)):
        stolen = replace(known[key].certified, wireguard=known[victim].certified.wireguard)
        known[key] = replace(known[key], certified=stolen, address=known[victim].address)
    own = next(node for node in nodes() if node.key == me)
    state = device(own, Members.of(known))
    assert x25519_public(own.wireguard) not in state.peers
    assert state.peers[known[low].certified.wireguard].allowed_ips == (IPv6Network(known[low].address),)


def writer(node: Node) -> OwnRecordWriter:
    made = OwnRecordWriter(MESH.id, node.identity, OwnRecord(node.label), members()[node.key].certified)
    assert made.sign_if_changed() is not None
    return made


def test_the_higher_key_moves_away_from_a_taken_address_and_the_lower_stays() -> None:
    known = dict(members())
    low, high = nodes()[:2]
    known[high.key] = replace(known[high.key], address=known[low.key].address)
    staying, moving = writer(low), writer(high)
    for key, own in ((low.key, staying), (high.key, moving)):
        assert own.record is not None
        known[key] = replace(known[key], record=own.record)
    staying.adopt_replicated_record(Members.of(known))
    moving.adopt_replicated_record(Members.of(known))
    assert not staying.has_changes()
    assert moving.has_changes()
    assert moving.wanted.collision == 1
    assert moving.sign_if_changed() is not None


def test_a_collision_count_has_an_end() -> None:
    known = dict(members())
    low, high = nodes()[:2]
    last = replace(known[high.key].record, collision=255)
    known[high.key] = replace(known[high.key], address=known[low.key].address, record=last)
    moving = writer(high)
    moving.adopt_replicated_record(Members.of(known))
    assert moving.wanted.collision == 255


def test_a_node_that_sees_a_newer_record_of_its_own_continues_above_it() -> None:
    known = dict(members())
    own = nodes()[0]
    ahead = replace(known[own.key].record, counter=77)
    known[own.key] = replace(known[own.key], record=ahead)
    made = writer(own)
    made.adopt_replicated_record(Members.of(known))
    assert made.sign_if_changed() is not None
    assert made.counter == 78


@given(st.integers(1, ALL_PARTS), st.integers(0, ALL_PARTS))
def test_parts_of_a_mesh_that_two_bridges_share_are_as_few_routes_as_the_parts_of_both(mask: int, others: int) -> None:
    shared = {*prefixes(OVERLAY, mask & ~others)} if mask & ~others else set()
    rest = {*prefixes(OVERLAY, mask & others)} if mask & others else set()
    assert aggregate(shared | rest) == set(prefixes(OVERLAY, mask))


@given(st.sets(st.sampled_from([*OVERLAY.subnets(3), *OVERLAY.subnets(4), OVERLAY, *PREFIXES])))
def test_joined_routes_lead_where_the_single_ones_did_and_others_stay(single: set[IPv6Network]) -> None:
    routes = aggregate(single)
    for part in OVERLAY.subnets(new_prefix=OVERLAY.prefixlen + 5):
        assert any(part.subnet_of(each) for each in routes) == any(part.subnet_of(each) for each in single)
    assert {each for each in single if each.prefixlen <= OVERLAY.prefixlen} <= routes
    assert aggregate(routes) == routes
