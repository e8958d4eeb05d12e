"""Limits a guest before she is invited: plans her access rule, signs it, and waits until the members enforce it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from ipaddress import ip_network
from typing import Annotated, NotRequired, TypedDict

from smeg.acl.editing import with_rule
from smeg.acl.guest_rule import Line, Reach, draft_guest_rule, first_rules, read_reach
from smeg.acl.guests import NON_GUESTS
from smeg.acl.parser import read
from smeg.acl.rebinding import command_to_rebind
from smeg.client.inviting import may_be_admin
from smeg.client.owners import RuleLine, list_owned, rule_lines
from smeg.client.people import has_departed
from smeg.client.rules_wait import await_rules_enforced
from smeg.commands.declaration import Ask
from smeg.commands.invitations import AdmissionArguments, Tags
from smeg.commands.owners import OwnedMachines
from smeg.commands.routes import ROUTES
from smeg.commands.rules import (
    RULES,
    RULES_APPLY,
    RULES_CHECK,
    ApplyRulesRequest,
    CheckedRules,
    RulesChange,
    RulesInForce,
)
from smeg.commands.values import Constraints, InMesh, NodeName, ProblemRow, problem_row
from smeg.errors import LocalError, Problem, SmegError
from smeg.model.settings.owners import NAMED, SIGNED_IN, WHO_IS_WHO, owner_tag
from smeg.model.settings.tags import GUEST
from smeg.util.dns_labels import label_or_text
from smeg.util.prefixes import Network, parse_networks

Destinations = Annotated[list[str], Constraints(low=1, high=64, example=["nas:ssh"])]


class GuestRequest(InMesh):
    owner: Annotated[str, Constraints("dns label as typed", low=1, example="priya")]
    """The guest."""
    reach: Destinations
    """What the guest may reach: `nas` for all ports, `nas:ssh`, `tag:web:80,443` or `192.168.1.0/24:53/udp`."""
    tags: NotRequired[Tags]
    """Further ACL tags of her machine."""


class ReachOptions(TypedDict):
    reach: NotRequired[Destinations]
    """Make the `owner` a guest who reaches only these, such as `nas:ssh`. This changes the access rules first."""
    narrow_rules: NotRequired[bool]
    """With `reach`: agree to the `wide_lines` and `losses` that `guests/check` lists. Default: refuse if it has any."""
    accept_bridges: NotRequired[bool]
    """With `reach`: agree that she reaches the `bridged` meshes. Default: refuse if there are any."""


class GuestPlan(TypedDict):
    text: str
    """The new rules in YAML."""
    version: int
    """The version of the rules on which the plan is based."""
    wide_lines: list[RuleLine]
    """The present lines by which she would reach more. In `text`, they have `non-guests` instead of `all`."""
    losses: list[RulesChange]
    """The access that the mesh's present guests would lose."""
    bridged: list[str]
    """The meshes that she reaches through a bridge, unless their own rules forbid that."""
    warnings: list[ProblemRow]


class FirstRules(TypedDict):
    text: str
    """Rules in YAML under which all but the guests keep their access."""
    older: list[NodeName]
    """Always empty."""


def draft_first_rules(ask: Ask, mesh: str) -> FirstRules:
    """The lines with which a mesh without rules can begin. This changes nothing."""
    prefixes, _ = _behind_bridges(ask, mesh)
    return {"text": first_rules(prefixes), "older": []}


def as_guest(admission: AdmissionArguments) -> AdmissionArguments:
    """The invitation of a guest. Raises `LocalError` if it has a permission by which she could avoid the rules."""
    if admission.get("role") == "peer" or admission.get("exit") or admission.get("prefixes"):
        message = "a guest with --reach is only a client, so it excludes --role peer, --exit and --prefix"
        raise LocalError("bad-argument", message, "leave these out")
    return {**admission, "role": "client", "tags": with_guest_tag(admission.get("tags", ()))}


def with_guest_tag(tags: Iterable[str]) -> list[str]:
    return list(dict.fromkeys((*tags, GUEST)))


def subnets_in(reach: Iterable[str]) -> list[Network]:
    """The destinations that are subnets or addresses. Raises `LocalError`."""
    return parse_networks(read_reach(each).destination for each in reach)


def plan_guest(ask: Ask, request: GuestRequest) -> GuestPlan:
    """The rules that limit a guest. This changes nothing. Raises `LocalError` if they could not take effect."""
    mesh = request["mesh"]
    owner = request["owner"]
    if not owner or not request["reach"]:
        raise LocalError("bad-argument", "a guest's rule needs --owner and --reach", "add both, as in --owner priya")
    reach = [read_reach(each) for each in request["reach"]]

    if not may_be_admin(ask, mesh):
        raise LocalError("not-an-admin", "only an admin can use --reach", "run this on an admin")
    current = ask(RULES({"mesh": mesh}))
    _check_settled(current)

    owned = list_owned(ask, mesh)
    names = _names_in_rules(owned, owner_tag(owner))
    prefixes, bridged = _behind_bridges(ask, mesh)
    text = first_rules(prefixes) if current["text"] is None else current["text"]
    tags = with_guest_tag(map(label_or_text, request.get("tags", ())))
    draft = draft_guest_rule(text, names, tags, reach)

    checked = _check(ask, mesh, draft.text)
    _check_enforceable(checked)
    warnings = _check_own_lines(ask, mesh, text, names[0], reach)
    _check_means_her(current, names[0], owner_tag(owner))
    warnings += _unlimited_machines(owned, owner_tag(owner))
    warnings += map(_further_access, draft.further)
    return {
        "text": draft.text,
        "version": current["version"],
        "wide_lines": rule_lines(draft.wide),
        "losses": [change for change in checked["changes"] if not change["gained"]],
        "bridged": bridged,
        "warnings": list(map(problem_row, warnings)),
    }


def _check(ask: Ask, mesh: str, text: str) -> CheckedRules:
    return ask(RULES_CHECK({"mesh": mesh, "text": text, "keep_bindings": True}))


def _check_settled(rules: RulesInForce) -> None:
    if rules["trial_until"]:
        hint = "run `smeg-cli rules confirm` or `smeg-cli rules undo` first"
        raise LocalError("rules-on-trial", "the current rules are still on trial", hint)
    if rules["lost"]:
        hint = "see `smeg-cli rules status`, and apply the rules that should stay"
        raise LocalError("rules-conflict", "admins have changed the rules at the same time", hint)


def _check_own_lines(ask: Ask, mesh: str, text: str, source: str, reach: Sequence[Reach]) -> list[Problem]:
    """The warnings about her destinations. Raises `LocalError` if the current rules bind one of these names to another
    machine than the one that has it now, because she would reach the wrong one."""
    groups = read(text).rules.groups
    own_lines = "allow: []"
    for each in reach:
        if each.destination not in groups:
            own_lines, _ = with_rule(own_lines, source, each.destination, ())

    checked = ask(RULES_CHECK({"mesh": mesh, "text": own_lines}))
    _check_no_mistakes(checked)
    if moved := checked["moved"]:
        message = f"in the current rules, these names stand for others than those who have them now: {', '.join(moved)}"
        raise LocalError("bad-rules", message, f"nothing was changed; to update them, run `{command_to_rebind(mesh)}`")

    # It is normal that she has no machine yet.
    messages = (each["message"] for each in checked["warnings"] if not each["message"].startswith(f"{source}:"))
    return [Problem("rules-warning", message, "see `smeg-cli rules show`") for message in messages]


def _check_means_her(current: RulesInForce, source: str, id_: str) -> None:
    """The plan keeps all bindings, so a name that is bound to a former person would give her access to that one."""
    bound = current.get("owner_ids", {}).get(source, id_)
    if bound != id_:
        message = f"in the current rules, {source} stands for another person, who has the id {bound}"
        hint = f"nothing was changed; choose another --owner, or remove {source} with `smeg-cli rules edit`"
        raise LocalError("ambiguous-owner", message, hint)


def _check_no_mistakes(checked: CheckedRules) -> None:
    if checked["mistakes"]:
        message = "\n".join(each["message"] for each in checked["mistakes"])
        raise LocalError("bad-rules", message, "nothing was changed; check --reach, and `smeg-cli rules show`")


def _check_enforceable(checked: CheckedRules) -> None:
    unable = [row for row in checked["unable"] if row["alive"]]
    if unable:
        reasons = "; ".join(f"{row['name']}: {row['problem']}" for row in unable)
        message = f"nothing was changed, because not all online members can enforce rules: {reasons}"
        raise LocalError("rules-not-enforced", message, "see `smeg-cli rules status`")
    _check_no_mistakes(checked)


def _names_in_rules(owned: OwnedMachines, id_: str) -> list[str]:
    """The ways in which rules can name this owner, the best first. Raises `LocalError`."""
    known = {row["owner_id"]: row["owner"] for row in owned["machines"]}
    known |= {row["owner_id"]: row["owner"] for row in owned["tokens"]}
    name = known.get(id_, id_.removeprefix(NAMED))
    namesakes = sorted(each for each in known if known[each] == name and each != id_)

    # The daemon refuses these invitations too, but only after the rule was signed.
    if id_ not in known and id_.startswith(SIGNED_IN):
        raise LocalError("unknown-owner", f"no owner has the id {id_}", "give the person's name to see the id")
    if id_ not in known and namesakes:
        hint = f"choose another name, or give --owner {' or '.join(namesakes)}; {WHO_IS_WHO}"
        raise LocalError("ambiguous-owner", f"{name} is the name of a person who has signed in", hint)
    return [f"tag:{id_}"] if namesakes else [f"user:{name}", f"tag:{id_}"]


def _unlimited_machines(owned: OwnedMachines, id_: str) -> Iterator[Problem]:
    present = (row for row in owned["machines"] if row["owner_id"] == id_ and not has_departed(row))
    unlimited = sorted(row["name"] for row in present if GUEST not in row["tags"])
    if unlimited:
        message = f"these machines of the same owner are not guests, and keep their access: {', '.join(unlimited)}"
        yield Problem("owner-not-limited", message, f"`smeg-cli grant NAME --tag {GUEST}` limits one")


def _further_access(line: Line) -> Problem:
    message = f"line {line.number} of the rules applies to this guest too: {line.text}"
    return Problem("guest-reaches-more", message, "if that is not intended, run `smeg-cli rules edit`")


def _behind_bridges(ask: Ask, mesh: str) -> tuple[list[str], list[str]]:
    """The prefixes in other meshes from which packets can come, and the names of these meshes."""
    listed = ask(ROUTES({"mesh": mesh}))
    own = [ip_network(row["prefix"]) for row in listed["routes"] if row["via"] is None]
    # The path of a route begins with this mesh. The offers are the routes for which this node is the bridge.
    paths = [(row["prefix"], row["path"][1:]) for row in listed["routes"]]
    paths += [(row["prefix"], row["path"]) for row in listed["offers"]]

    prefixes = set()
    meshes = set()
    for prefix, path in paths:
        meshes.update(path)
        # A source such as ::/0 would contain this mesh's members, which rules do not allow.
        contains_members = any(ip_network(prefix).overlaps(each) for each in own)
        if path and not contains_members:
            prefixes.add(prefix)
    return sorted(prefixes), sorted(meshes)


def check_agreed(plan: GuestPlan, answers: ReachOptions) -> None:
    """Raises `LocalError` if a question of the plan is open."""
    if (plan["wide_lines"] or plan["losses"]) and not answers.get("narrow_rules"):
        hint = (
            f"nothing was changed; agree at a terminal (in the API: narrow_rules), or write `from: {NON_GUESTS}` "
            "with `smeg-cli rules edit`"
        )
        raise LocalError("guest-reaches-more", "\n".join(narrowing_in_words(plan)), hint)
    if plan["bridged"] and not answers.get("accept_bridges"):
        hint = "nothing was changed; accept this with --yes (in the API: accept_bridges)"
        raise LocalError("guest-reaches-bridged", bridges_in_words(plan), hint)


def narrowing_in_words(plan: GuestPlan) -> Iterator[str]:
    for each in plan["wide_lines"]:
        yield f"the guest would reach more by line {each['line']}: {each['text']}"
    for loss in plan["losses"]:
        yield f"with `{NON_GUESTS}`, {loss['from']} would lose {loss['services']} on {loss['to']}"


def bridges_in_words(plan: GuestPlan) -> str:
    return f"the guest reaches these bridged meshes, unless their own rules forbid that: {', '.join(plan['bridged'])}"


@contextmanager
def plan_in_force(ask: Ask, mesh: str, plan: GuestPlan) -> Iterator[list[ProblemRow]]:
    """Sign the plan, and yield warnings once the online members enforce it. Invite the guest in the `with` block.

    The rules stay after a failure, and its error says so."""
    request = ApplyRulesRequest(mesh=mesh, text=plan["text"], version=plan["version"], strict=True, keep_bindings=True)
    version = ask(RULES_APPLY(request))["version"]
    try:
        offline = await_rules_enforced(ask, mesh, version)
        yield [*plan["warnings"], *map(problem_row, _offline_warnings(offline))]
    except SmegError as error:
        if error.problem.code == "rules-changed":
            raise
        message = f"{error.problem.message}\nversion {version} of the rules, with the guest's rule, stays in force"
        error.problem = Problem(error.problem.code, message, error.problem.hint)
        raise


def _offline_warnings(offline: Sequence[NodeName]) -> Iterator[Problem]:
    if offline:
        message = f"these members are offline, and do not limit the guest until they have the rules: {_names(offline)}"
        yield Problem("rules-not-everywhere", message, "see `smeg-cli rules status`")


def _names(members: Iterable[NodeName]) -> str:
    return ", ".join(sorted(each["name"] for each in members))
