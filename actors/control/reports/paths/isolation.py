"""Diagnoses a node that reaches no other member: which endpoints it dialled, with what result, and how to fix that.

If this node is a peer that can be dialled at its known address, the other members may just be switched off. Then it
gets only a note, not a problem.
"""

from collections.abc import Sequence

from actors.control.reports.routes.exits import chosen_exit_names
from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.config.keys import WEB_PORTS
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint, is_host_name, is_private
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member, Record
from smeg.errors import Problem
from smeg.messages import DialledEndpoint, DialResult
from smeg.model.membership.members import Members
from smeg.model.routes.route_policy import RoutePolicy
from smeg.problems.host import NO_DEFAULT_ROUTE
from smeg.problems.tunnels import ISOLATED_PEER, NO_PEER, ONLY_CLIENTS
from smeg.util.notation import MAX_NAMED, first_few, series
from smeg.util.replacing import replace
from smeg.wire.ports import DEFAULT_WIREGUARD_PORT, in_words, inviter_ports

_STALE_DNS_RESULTS = (DialResult.REFUSED, DialResult.OTHER_NODE, DialResult.NO_ANSWER)
"""These results also occur if a host name still resolves to a former address of the peer."""
_NOT_CAUSED_BY_PORTAL = (DialResult.SILENT, DialResult.OTHER_NETWORK, DialResult.NO_ROUTE)
"""Logging in to a captive portal does not change these results."""


def isolation_problems(view: MeshView, own: NodeKey, policy: RoutePolicy | None = None) -> list[Problem]:
    """A problem if this node reaches no member, and the members cannot connect to it either."""
    # Hidden members are ephemeral ones that have long been offline, and are left out of `view.table`. Gossip still
    # dials those that are peers, so a client counts them. Any other node does not expect them to return.
    table = view.members.with_hidden if view.members is not None else view.table
    member = table.get(own)
    if member is None:
        return []

    peers = [key for key in table.rings.peers if key != own]
    # A node may declare itself a client in its record, and yet have the role of a peer in the mesh.
    is_client = member.role is Role.CLIENT or bool(member.record.client)
    is_diallable = member.record.diallable and not is_client
    old_hosts = _old_hosts(view, member) if is_diallable else []
    can_be_found = is_diallable and not old_hosts
    possible_contacts = peers if is_client else [key for key in view.table if key != own]
    if not view.is_isolated or not possible_contacts or can_be_found:
        return []

    if all(each.record.client for each in table.values()):
        return [ONLY_CLIENTS.problem(f"all members of {view.name} are clients, so none can connect to another")]
    return [_diagnosis(view, table, peers, old_hosts, _exits_with_kill_switch(view, own, policy))]


def _exits_with_kill_switch(view: MeshView, own: NodeKey, policy: RoutePolicy | None) -> list[str]:
    """The names of this node's exit nodes, unless `exit use --or-direct` or a pause has turned the kill switch off."""
    if policy is None or policy.or_direct or policy.paused_until:
        return []
    return chosen_exit_names(view, own, policy)


def _diagnosis(view: MeshView, table: Members, peers: list[NodeKey], old_hosts: list[str], exits: list[str]) -> Problem:
    """`old_hosts` are this node's old addresses. The kill switch of the exit nodes `exits` blocks captive portals."""
    stale_address_clause = f"they only know this node's old address, {series(old_hosts)}"
    if not peers:
        cause = stale_address_clause if old_hosts else "this node accepts no incoming connections"
        message = f"no member of {view.name} answers, and {cause}"
        return NO_PEER.problem(message, "moved" if old_hosts else "not_dialled")

    dialled = sorted((each for each in view.dialled if each.peer in table), key=_result_rank)
    attempts = _describe_attempts(view, dialled) or first_few(map(view.display_name, peers))
    message = f"no peer of {view.name} answers: {attempts}"
    if old_hosts:
        message += f"; {stale_address_clause}"
    if not dialled:
        return NO_PEER.problem(message)

    hint = _hint(view, table, dialled)
    if exits and dialled[0].result not in _NOT_CAUSED_BY_PORTAL:
        hint = NO_PEER.hint("portal", exit=first_few(exits), then=hint)
    return replace(NO_PEER.problem(message), hint=hint)


def isolation_note(view: MeshView) -> Problem:
    """The note for a peer that hears no member, although they could connect to it."""
    message = f"no other member of {view.name} answers"
    diallable = (each for each in view.dialled if each.peer in view.table and view.table[each.peer].record.diallable)
    dialled = sorted(diallable, key=_result_rank)
    if not dialled:
        return ISOLATED_PEER.problem(message)
    note = ISOLATED_PEER.problem(f"{message}: {_describe_attempts(view, dialled)}")
    return replace(note, hint=_hint(view, view.table, dialled))


def with_dialled_endpoints(found: Sequence[Problem]) -> list[Problem]:
    """Append the message of `no-peer` to `no-default-route`, because `status` shows only the latter."""
    attempts = "".join(f"; {each.message}" for each in found if each.code == NO_PEER.code)
    code = NO_DEFAULT_ROUTE.code
    return [replace(each, message=each.message + attempts) if each.code == code else each for each in found]


def _old_hosts(view: MeshView, own: Member) -> list[str]:
    """The addresses that this node published when it last heard a member, and no longer has. IPv6 addresses often
    change, so they count only if it had no IPv4 address."""
    if view.last_contact is not None:
        published = view.last_contact.endpoints
    elif view.started is not None:
        published = view.started.known_at
    else:
        published = ()

    known = {each.host for each in published}
    present = {each.host for each in own.record.gossip}
    if any(map(is_host_name, known ^ present)):
        # The user has changed `publicEndpoint`, and the name may stand for the same address.
        return []
    known_ipv4 = {host for host in known if ":" not in host}
    relevant = known_ipv4 or known
    return sorted(relevant - present)


def _result_rank(dialled: DialledEndpoint) -> int:
    """`DialResult` lists the most informative results first."""
    return list(DialResult).index(dialled.result)


def _describe_attempts(view: MeshView, dialled: Sequence[DialledEndpoint]) -> str:
    peers = list(dict.fromkeys(each.peer for each in dialled))
    texts = [f"{view.display_name(peer)} {describe_dial_results(dialled, peer)}" for peer in peers[:MAX_NAMED]]
    return ", ".join(texts) + (", and others" if len(peers) > MAX_NAMED else "")


def describe_dial_results(dialled: Sequence[DialledEndpoint], peer: NodeKey) -> str:
    """Such as `at 203.0.113.7:51800 (refused) and at [2001:db8::7]:51800 (no route)`. Empty if not dialled."""
    return " and ".join(_describe_attempt(each) for each in dialled if each.peer == peer)


def _describe_attempt(dialled: DialledEndpoint) -> str:
    address = f"{dialled.address}, the address of " if dialled.address else ""
    return f"at {address}{dialled.endpoint} ({dialled.result.value})"


def _hint(view: MeshView, table: Members, dialled: Sequence[DialledEndpoint]) -> str:
    """The hint for the first, most informative result. `NO_PEER` has one named after each result but the timeouts."""
    first = dialled[0]
    hint_name = first.result.name.lower()
    endpoint = first.endpoint
    record = table[first.peer].record
    if first.result in (DialResult.NO_ANSWER, DialResult.OTHER_NETWORK):
        hint_name, endpoint = _hint_name_for_timeout(record, dialled)
    tunnel_port = record.wireguard[0].port if record.wireguard else DEFAULT_WIREGUARD_PORT
    hint = NO_PEER.hint(
        hint_name,
        name=record.name,
        mesh=view.id[:SHORT_ID_LENGTH],
        host=first.address or endpoint.host,
        port=endpoint.port,
        ports=in_words(inviter_ports(endpoint.port, tunnel_port)),
    )
    if first.address and is_host_name(first.endpoint.host) and first.result in _STALE_DNS_RESULTS:
        return NO_PEER.hint("old_address", name=record.name, address=first.address, host=first.endpoint.host, then=hint)
    return hint


def _hint_name_for_timeout(peer: Record, dialled: Sequence[DialledEndpoint]) -> tuple[str, Endpoint]:
    """The name of the hint, and the endpoint that it is about. A private address is blamed only if the peer has no
    public address to which this host has a route."""
    first = dialled[0].endpoint
    without_route = {each.endpoint for each in dialled if each.result is DialResult.NO_ROUTE} - {first}
    for endpoint in (first, *peer.gossip):
        if not is_private(endpoint.host) and endpoint not in without_route:
            hint_name = "no_answer_at_web_port" if endpoint.port in WEB_PORTS else "no_answer"
            return hint_name, endpoint
    return "private", first
