"""The problems that make `status` unhealthy.

Actors report most of them, and report when they are solved; the journal makes events of both. The functions at the end
find further problems in the state of a mesh.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from smeg import messages as m
from smeg.answers.mesh_view import MeshView
from smeg.answers.path_reports import PathReport, gossip_failed_too, wireguard_port
from smeg.answers.wording import first_few
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.enforced_rules import Instead
from smeg.model.nftables_hint import nftables_hint
from smeg.routing.problems import networks_lost

ROUTE_ALARMS = frozenset({"route-refused", "bridged-around", "name-doubled", "advertise-refused"})
"""Codes of alarms that are ignored here, because `RouteProblems` reports the same problems while they last."""
UNREACHABLE_AFTER = 10.0
"""Seconds without an answer after which a member is a problem. Until then, another endpoint or a relay may work."""
_UPLINK_LOST = Problem(
    "uplink-lost",
    "no target of exitProbe accepts a connection, so this node does not advertise what is behind it",
    "repair the connection to the targets; the node then advertises again by itself",
)
_INSTEAD_OF_RULES = {
    Instead.OPEN: ("rules-open", "lets in everybody"),
    Instead.CLOSED: ("rules-closed", "lets in nobody"),
    Instead.EARLIER_RULES: ("rules-outdated", "still lets in those whom earlier rules allowed, and nobody else"),
    Instead.UNKNOWN: ("rules-open", "may let in everybody"),
}
"""The code and the words for what a host does while it cannot load the rules."""


class Problems:
    def __init__(self) -> None:
        self._reported: dict[tuple[str, str], Sequence[Problem]] = {}
        """The problems by mesh id and source. The mesh is empty for problems of the daemon."""

    def of(self, meshes: Collection[str]) -> list[Problem]:
        """The problems of the daemon and of these meshes."""
        return [each for (mesh, _), found in self._reported.items() if not mesh or mesh in meshes for each in found]

    def update(self, message: Message) -> tuple[list[Problem], list[Problem]]:
        """Returns the problems that a message adds, and those that it solves."""
        if isinstance(message, m.MeshStopped):
            self._reported = {key: found for key, found in self._reported.items() if key[0] != message.mesh}
        report = _source_and_problems(message)
        if report is None:
            return [], []
        source, found = report
        before = self._reported.get(source, ())
        self._reported[source] = found
        # A problem whose message has changed, for example in a number, is not solved.
        codes = {problem.code for problem in found}
        return [each for each in found if each not in before], [each for each in before if each.code not in codes]

    def forget(self, source: str) -> None:
        """Forget the problems of a part of the daemon that it no longer has."""
        self._reported.pop(("", source), None)


def _source_and_problems(message: Message) -> tuple[tuple[str, str], Sequence[Problem]] | None:
    """The mesh and the source that a message is about, and all problems that this source has now."""
    match message:
        case m.Alarm(mesh, problem) if problem.code not in ROUTE_ALARMS:
            return (mesh, problem.code), [problem]
        case m.AlarmOver(mesh, code):
            return (mesh, code), []
        case m.RulesEnforced():
            return (message.mesh, "rules"), _rules_not_enforced(message)
        case m.DeviceFailed():
            return (message.mesh, "device"), [message.problem]
        case m.DeviceReady() | m.DeviceApplied():
            return (message.mesh, "device"), []
        case m.DeviceWarned():
            return (message.mesh, "traffic"), message.problems
        case m.RouteProblems():
            return (message.mesh, "routes"), message.problems
        case m.SupervisorReport():
            return ("", "actors"), [*message.problems, *_failed_actors(message)]
        case m.UplinkChanged():
            return ("", "prober"), [] if message.reached else [_UPLINK_LOST]
        case m.NetworksLost():
            return ("", "networks"), [networks_lost(message.networks)] if message.networks else []
        case m.NamesServed():
            return ("", "dns"), message.problems
        case m.MetricsServed():
            return ("", "metrics"), [message.problem] if message.problem is not None else []
    return None


def _failed_actors(supervised: m.SupervisorReport) -> list[Problem]:
    hint = "smeg-node restarts it automatically"
    return [
        Problem("actor-down", f"{actor.name} is {actor.state}: {actor.last_error}", hint)
        for actor in supervised.actors
        if actor.state != "running"
    ]


def _rules_not_enforced(report: m.RulesEnforced) -> list[Problem]:
    """In a mesh without rules, it is no problem that a host lets in everybody."""
    if not report.problem or (not report.version and report.instead in (Instead.OPEN, Instead.UNKNOWN)):
        return []
    code, state = _INSTEAD_OF_RULES[report.instead]
    failed = "enforce the rules of the mesh" if report.version else "change its table of nftables"
    message = f"this host {state}, because it cannot {failed}: {report.problem}"
    return [Problem(code, message, nftables_hint(report.problem))]


def name_conflicts(view: MeshView, own: NodeKey) -> list[Problem]:
    """Problems if this node's name or alias is another member's alias. Of two equal aliases, the lower key wins."""
    member = view.table.get(own)
    if member is None:
        return []
    problems = []
    for kind, label in (("alias", member.record.profile.alias), ("name", member.record.name)):
        holder = min(
            (key for key, each in view.table.items() if label and each.record.profile.alias == label), default=own
        )
        if holder != own:
            message = (
                f"in {view.name}, the {kind} of this node ({label}) is also the alias of {view.display_name(holder)}"
            )
            hint = f"the name leads there; choose another alias with `smeg-cli put-alias {view.name} ALIAS`"
            problems.append(Problem(f"{kind}-taken", message, hint))
    return problems


def path_problems(view: MeshView, own: NodeKey, now: float) -> list[Problem]:
    return _unreachable_peers(view, own, now) or cut_off(view, own)


def _unreachable_peers(view: MeshView, own: NodeKey, now: float) -> list[Problem]:
    """One problem for all living peers that packets do not reach."""
    silent_since = {
        key: silence.since
        for key, silence in view.silent_tunnels.items()
        if key in view.table and view.table.rings.is_peer(key) and now - silence.since >= UNREACHABLE_AFTER
    }
    if not silent_since:
        return []
    paths = PathReport(view, own, now)
    peers = [key for key in silent_since if "silent" in paths.fields(key)]
    if not peers:
        return []
    first = min(peers, key=lambda key: silent_since[key])
    names, seconds = first_few(map(view.display_name, peers)), now - silent_since[first]
    if all(gossip_failed_too(view, key) for key in peers):
        message = f"neither WireGuard nor gossip has reached {names} for {seconds:.0f} s, but other members do"
        hint = (
            "look for a firewall or missing route between the two hosts; or add a peer that reaches both: it will relay"
        )
    else:
        message = f"gossip reaches {names}, but WireGuard has had no answer for {seconds:.0f} s"
        port = wireguard_port(view, first)
        hint = f"run `smeg-cli doctor` on {view.display_name(first)} to check whether its UDP port {port} is open"
    return [Problem("unreachable", message, hint)]


def cut_off(view: MeshView, own: NodeKey) -> list[Problem]:
    """A problem if no member can connect to this node, and no peer is left to which it could connect."""
    member = view.table.get(own)
    peers = [key for key in view.table.rings.peers if key != own]
    if member is None or not peers or not (member.role is Role.CLIENT or member.record.client):
        return []
    if any(key not in view.pruned for key in peers):
        return []
    if all(each.record.client for each in view.table.values()):
        message = f"all members of {view.name} are clients, so none can connect to another"
        hint = "on a host that others can reach, set `role: auto` and run `smeg-cli reload`"
        return [Problem("only-clients", message, hint)]
    hint = (
        "check the network connection of this host; if it works, run `smeg-cli up` on an admin's machine, and here the "
        "command that it prints"
    )
    return [Problem("no-peer", f"no peer of {view.name} answers: {first_few(map(view.display_name, peers))}", hint)]
