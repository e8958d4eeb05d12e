"""Explains why the access rules keep this node from its exit nodes: for `status`, `why`, and to refuse `exit use`."""

from collections.abc import Collection, Sequence

from actors.control.reports.routes.exits import chosen_exits, exit_nodes, exits_in_use
from actors.control.reports.shared.mesh_view import MeshView
from smeg.acl.denied_exits import allowed_as_exits, denied_exits
from smeg.acl.effective_rules import effective_rules
from smeg.acl.services import read_service
from smeg.commands.exits import UseExitRequest
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError, Problem
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from smeg.model.settings.owners import name_in, owner_of
from smeg.problems.exits import EXIT_FORBIDDEN
from smeg.util.notation import first_few

type Exits = Sequence[tuple[MeshView, NodeKey]]
_DNS = read_service("53/udp")
_TURN_OFF = "; or run `smeg-cli exit off`"


def require_allowed_exit(views: Collection[MeshView], own: NodeKey, request: UseExitRequest) -> None:
    """Raises `LocalError` if the rules deny all exit nodes that a request names. It would cut this host off."""
    if not request["use"]:
        return
    wanted = MeshPolicy(accept_defaults=True, exit=request.get("node", ""))
    others = [(view, key) for view in views for key in exit_nodes(view) if key != own]
    named = [(view, key) for view, key in others if wanted.accepts_member_as_exit(key, view.table)]
    for problem in denials(named, own, needs_dns=not request.get("local_names"), way_out="").values():
        raise LocalError(problem.code, f"{problem.message}; nothing has changed", problem.hint)


def present_denials(
    views: Collection[MeshView], own: NodeKey, policy: RoutePolicy, needs_dns: bool
) -> dict[str, Problem]:
    """`denials` for the exit nodes in use or, without any, for those that this node is set to use."""
    in_use = [(view, key) for view in views for key in sorted(exits_in_use(view))]
    exits = in_use or [(view, key) for view in views for key in chosen_exits(view, own, policy)]
    return denials(exits, own, needs_dns)


def denials(exits: Exits, own: NodeKey, needs_dns: bool, way_out: str = _TURN_OFF) -> dict[str, Problem]:
    """A problem for each mesh of these exit nodes, by its id. Empty if the rules allow any one of them."""
    problems = {}
    for view in {view.id: view for view, _ in exits}.values():
        keys = [key for each, key in exits if each is view]
        unusable = denied_exits(view.facts, own, _DNS if needs_dns else None)
        if not unusable.issuperset(keys):
            return {}
        alternatives = [key for key in exit_nodes(view) if key != own and key not in unusable]
        problems[view.id] = _denial(view, own, keys, alternatives, way_out)
    return problems


def _denial(view: MeshView, own: NodeKey, keys: list[NodeKey], alternatives: list[NodeKey], way_out: str) -> Problem:
    facts = view.facts
    without_dns = sorted(set(keys) - denied_exits(facts, own))
    lacks_only_dns = bool(without_dns)
    denied = "DNS queries to the internet" if lacks_only_dns else "internet access"
    uses_via = effective_rules(facts).signed.uses_via
    if uses_via:
        denied += f" through {first_few(map(view.display_name, keys))}"

    owner = owner_of(facts.tags_of(facts.members[own]))
    if own in facts.guest_members and owner is not None and not uses_via:  # With `via`, a guest needs a rule.
        message = f"this node is a guest in {view.name}, and its reach denies it {denied}"
        reach = "internet:dns" if lacks_only_dns else "internet"
        person = name_in(owner.id)
        return view.with_admin_hint(
            EXIT_FORBIDDEN.problem(message, "guest", owner=person, reach=reach, way_out=way_out)
        )

    message = f"the access rules of {view.name} deny this node {denied}"
    if alternatives:
        return EXIT_FORBIDDEN.problem(message, "other_exit", name=view.display_name(alternatives[0]), way_out=way_out)
    if uses_via and not lacks_only_dns and (idle := allowed_as_exits(facts, own) - set(exit_nodes(view))):
        names = first_few(sorted(map(view.display_name, idle)))
        return EXIT_FORBIDDEN.problem(message, "not_offered", names=names, way_out=way_out)

    # The rules keep a denied exit node for others on purpose, so only an admin can choose one.
    exit_name = view.display_name(without_dns[0]) if lacks_only_dns else "EXIT-NODE"
    via = f", via: {exit_name}" if uses_via else ""
    ports = ", ports: dns" if lacks_only_dns else ""
    rule = f"{{from: {view.display_name(own)}, to: internet{via}{ports}}}"
    return view.with_admin_hint(EXIT_FORBIDDEN.problem(message, mesh=view.name, rule=rule, way_out=way_out))
