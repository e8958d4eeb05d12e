"""Builds the notes of `status` and `doctor`: warnings for a node's owner that leave the node healthy."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence

from actors.control.reports.paths.path_reports import MemberPaths, describe_relay_choice
from actors.control.reports.paths.silent_tunnels import (
    best_diagnosed,
    diagnosed_problem,
    is_confirmed,
    is_silent_by_gossip,
)
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.shared.versions import is_older_than_own
from actors.control.reports.shared.without_tunnels import lacks_tunnels, notes_on_missing_tunnels
from actors.control.reports.status.conflicts import conflict_notes, duplicate_name_notes
from smeg import __version__
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.messages import KeysWithoutBackup
from smeg.messages.paths import NoKeyReason
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import RoutePolicy
from smeg.paths.choice import Reason
from smeg.problems.clock_check import utc_time
from smeg.problems.daemon import OVERLOADED
from smeg.problems.exits import EXIT_IPV6_ONLY, EXIT_PAUSED
from smeg.problems.interfaces import FALLBACK_PORT_USED
from smeg.problems.members import ADMIN_KEY_ONLY_HERE, OLDER_VERSION, RULES_UNCONFIRMED
from smeg.problems.tunnels import (
    MEMBER_UNREACHABLE,
    NO_ML_KEM,
    PACKET_LOSS,
    PATH_MTU_TOO_SMALL,
    RELAYS_CAN_READ,
    UDP_BLOCKED,
)
from smeg.util.notation import first_few, series
from smeg.wire.versions import is_unsupported


def general_notes(
    views: Collection[MeshView], node: NodeKey, keys: KeysWithoutBackup, policy: RoutePolicy
) -> list[Problem]:
    """The notes about keys, exit nodes, load, names and versions."""
    notes = [*_keys_without_backup(views, keys), *_ipv6_only_exits(views, policy), *_paused_exit(policy)]
    if any(view.preshared.no_key_reason is NoKeyReason.UNSUPPORTED for view in views):
        message = "neither libsodium nor cryptography has ML-KEM here, so tunnels have no post-quantum preshared keys"
        notes.append(NO_ML_KEM.problem(message))
    if any(view.is_overloaded for view in views):
        notes.append(OVERLOADED.problem("smeg-node is lagging, so it detects changes late"))
    for view in views:
        notes += _relays_can_read(view)
        notes += _fallback_port(view)
        notes += duplicate_name_notes(view, node)
        notes += conflict_notes(view, node)
        notes += _unconfirmed_rules(view)
        notes += notes_on_missing_tunnels(view, node)
        notes += _older_versions(view)
    return notes


def unreachable_member_notes(view: MeshView, node: NodeKey, now: float) -> list[Problem]:
    """A note about live members that packets do not reach: clients, and peers behind relays. A peer whose direct tunnel
    gets no response is a problem instead (`path_problems`)."""
    silent = view.silent_tunnels.keys()
    silent_via_relay = {key for key, state in view.path_states.items() if state.is_silent_through_relay}
    silent_but_alive = (silent | silent_via_relay) - view.pruned
    if view.is_isolated or not silent_but_alive:
        return []

    paths = MemberPaths(view, node)
    unreachable = []
    for key, path in paths.all().items():
        is_cut_off_client = path.next_hop in silent and not view.table.rings.is_peer(key)
        is_suspect = key in silent_via_relay or is_cut_off_client
        if not is_suspect or paths.condition(key) != "unreachable":
            continue
        has_lasted = is_confirmed(view, key, now, paths.failing_tunnel_end(key))
        # A member that does not answer by gossip either may only be suspended.
        if has_lasted and not is_silent_by_gossip(view, key):
            unreachable.append(key)
    if not unreachable:
        return []

    alive = "they are alive" if len(unreachable) > 1 else "it is alive"
    message = f"packets do not reach {_names(view, unreachable)} in {view.name}, although {alive}"
    return [diagnosed_problem(MEMBER_UNREACHABLE, message, view, best_diagnosed(view, unreachable))]


def packet_loss_notes(view: MeshView, node: NodeKey, now: float) -> list[Problem]:
    """A note about the paths in use that work, but keep losing packets. Its hint is for the worst of them."""
    lossy = {key: quality.lost for key, quality in view.path_quality.items() if quality.is_lossy}
    if not lossy:
        return []
    paths = MemberPaths(view, node)
    working = [key for key in lossy if paths.path(key).kind != "none"]
    if not working:
        return []

    worst = max(working, key=lambda key: lossy[key])
    share = f"up to {lossy[worst]:.0%}" if len(working) > 1 else f"{lossy[worst]:.0%}"
    message = f"{share} of the last test pings to {_names(view, working)} in {view.name} got no answer"
    if relay_choice := describe_relay_choice(view, now):
        message += f"; {relay_choice}"

    path = paths.path(worst)
    name = view.display_name(worst)
    if path.kind == "relay" and path.next_hop is not None:
        return [PACKET_LOSS.problem(message, "relayed", name=name, relay=view.display_name(path.next_hop))]
    return [PACKET_LOSS.problem(message, name=name)]


def tcp_fallback_notes(view: MeshView, node: NodeKey, now: float) -> list[Problem]:
    """Notes about tunnels that run over TCP, because UDP is blocked or its path MTU is too small."""
    paths = MemberPaths(view, node)
    by_reason: defaultdict[Reason | None, list[NodeKey]] = defaultdict(list)
    for key, state in view.path_states.items():
        # A low MTU that the two ends have measured is reported at once, and any other cause once it has lasted.
        if state.tcp and (state.agreement.is_udp_mtu_low or is_confirmed(view, key, now, far_end=key)):
            by_reason[paths.chosen(key).reason].append(key)
    notes = list(_low_mtu_notes(view, by_reason[Reason.UDP_MTU_LOW]))
    if blocked := by_reason[Reason.NO_ANSWER_BY_UDP]:
        notes.append(_blocked_udp_note(view, blocked))
    return notes


def _low_mtu_notes(view: MeshView, members: list[NodeKey]) -> Iterator[Problem]:
    measured = [key for key in members if view.path_states[key].agreement.is_udp_mtu_low]
    inferred = [key for key in members if key not in measured]
    if measured:
        message = f"the path MTU for UDP between this host and {_names(view, measured)} is too small"
        yield PATH_MTU_TOO_SMALL.problem(f"{message}; using TCP, which is slower")
    if inferred:
        message = (
            f"large UDP packets from WireGuard's port get no answer from {_names(view, inferred)}, although a small "
            "packet from another port did; using TCP, which is slower"
        )
        yield PATH_MTU_TOO_SMALL.problem(message, "other_port")


def _blocked_udp_note(view: MeshView, members: list[NodeKey]) -> Problem:
    """Only the end that has initiated TCP looks for the cause. The hint `served` refers the user to that end."""
    message = f"UDP packets got no answer between this host and {_names(view, members)}; using TCP, which is slower"
    initiated = [key for key in members if view.path_states[key].initiated_tcp]
    if initiated:
        return diagnosed_problem(UDP_BLOCKED, message, view, best_diagnosed(view, initiated))
    return UDP_BLOCKED.problem(message, "served", name=min(map(view.display_name, members)))


def _unconfirmed_rules(view: MeshView) -> Iterator[Problem]:
    if view.rules_trial_until:
        until = f"{utc_time(view.rules_trial_until):%Y-%m-%d %H:%M:%S} UTC"
        message = f"the access rules of {view.name} are on trial: unless confirmed, they roll back at {until}"
        yield RULES_UNCONFIRMED.problem(message)


def _keys_without_backup(views: Collection[MeshView], keys: KeysWithoutBackup) -> Iterator[Problem]:
    root_of = sorted(view.name for view in views if view.id in keys.roots)
    if root_of:
        message = f"{_keys_of('root', root_of)} still on this machine, and would be lost or stolen with it"
        yield ADMIN_KEY_ONLY_HERE.problem(message, "root", mesh=root_of[0])

    # A saved recovery code also replaces a lost admin key.
    only_admin_key = keys.meshes - keys.roots
    sole_admin_of = sorted(view.name for view in views if view.id in only_admin_key and view.admin_count < 2)
    if sole_admin_of:
        message = (
            f"{_keys_of('admin', sole_admin_of)} only on this machine; if that is lost, nobody can invite or evict"
        )
        yield ADMIN_KEY_ONLY_HERE.problem(message)


def _keys_of(kind: str, meshes: Sequence[str]) -> str:
    return f"the {kind} keys of {series(meshes)} are" if len(meshes) > 1 else f"the {kind} key of {meshes[0]} is"


def _ipv6_only_exits(views: Collection[MeshView], policy: RoutePolicy) -> Iterator[Problem]:
    if policy.ipv4:
        return
    for view in views:
        if any(route.prefix == DEFAULT_ROUTE for route in view.chosen_routes):
            message = f"only IPv6 goes through the exit node of {view.name}; IPv4 still leaves this host directly"
            yield EXIT_IPV6_ONLY.problem(message)
    if policy.is_exit:
        message = "this exit node carries only IPv6; the IPv4 traffic of members still leaves their own hosts directly"
        yield EXIT_IPV6_ONLY.problem(message, "on_exit")


def _paused_exit(policy: RoutePolicy) -> Iterator[Problem]:
    if policy.paused_until:
        until = f"{utc_time(policy.paused_until):%Y-%m-%d %H:%M:%S} UTC"
        yield EXIT_PAUSED.problem(f"the exit node is paused: internet traffic leaves this host directly until {until}")


def _older_versions(view: MeshView) -> Iterator[Problem]:
    """Unsupported members are left out, because they have a problem or a note of their own."""
    alive = (member for member in view.table.values() if member.key not in view.pruned)
    supported = (member for member in alive if not is_unsupported(member.record.protocol))
    older = [member.key for member in supported if is_older_than_own(member.record)]
    if older:
        run = "run" if len(older) > 1 else "runs"
        message = f"{_names(view, older)} in {view.name} {run} an older version of smegmesh than {__version__}"
        yield OLDER_VERSION.problem(message)


def _relays_can_read(view: MeshView) -> list[Problem]:
    """A note if relays decrypt some members' packets. It names the members that lack end-to-end encryption: the exposed
    ones themselves or, if other clients are exposed too, the peers that relay for them."""
    table = view.table
    exposed = view.relays.decrypted_members() if table.rings.clients else frozenset[NodeKey]()
    exposed = frozenset(key for key in exposed if not lacks_tunnels(view, key))
    if not exposed:
        return []
    if exposed <= table.decrypting_relays:
        message = f"relays in {view.name} can read what is sent to and from {_names(view, exposed)}"
        return [RELAYS_CAN_READ.problem(message)]
    decrypting = [key for key in table.rings.peers if key in table.decrypting_relays and key not in view.pruned]
    if decrypting and all(lacks_tunnels(view, key) for key in decrypting):
        return []  # They relay nothing, and have a note of their own.
    message = f"relays in {view.name} can read the packets of clients, because of {_names(view, decrypting)}"
    return [RELAYS_CAN_READ.problem(message, "relay")]


def _names(view: MeshView, keys: Iterable[NodeKey]) -> str:
    return first_few(map(view.display_name, keys))


def _fallback_port(view: MeshView) -> Iterator[Problem]:
    if view.occupied_port and view.listen_port is not None:
        message = f"another process uses UDP port {view.occupied_port}, so {view.name} uses port {view.listen_port}"
        yield FALLBACK_PORT_USED.problem(message, port=view.listen_port)
