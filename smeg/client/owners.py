"""Finds and ends all access of one person: her members, devices, tokens, admin roles and reach."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import NamedTuple, TypedDict

from smeg.client.token_list import fetch_tokens
from smeg.commands.admins import ADMIN_LIST, ADMIN_REMOVE, AdminRow, RemovedAdmin
from smeg.commands.declaration import Ask
from smeg.commands.invitations import CANCEL_TOKEN
from smeg.commands.members import EVICT, Evicted
from smeg.commands.owners import (
    END_OWNER,
    END_REACH,
    OWNED_MACHINES,
    OwnedMachine,
    OwnedMachines,
    OwnedReach,
    OwnedRole,
    OwnedToken,
)
from smeg.commands.rules import RULES_BRIEF
from smeg.commands.values import Changed, Delivered, ProblemRow, joint_delivery, problem_row
from smeg.errors import LocalError, Problem, suppress_codes
from smeg.model.settings.owners import GUEST, NAMED, SELF, SIGNED_IN, WHO_IS_WHO, Owner, is_called, name_in, unique_name
from smeg.util.dns_labels import label_or_text
from smeg.util.notation import abridged
from smeg.util.replacing import replace

_CONFIRM_AGAIN = "start the removal again, to see the new list"


class RuleLine(TypedDict):
    line: int
    text: str


class NamingLine(RuleLine):
    advice: str
    """How to take the person out of this line, without changing the access of others."""


class EvictedMachines(Changed):
    evictions: list[Evicted]
    failures: list[ProblemRow]
    """One for each machine or token that still has access."""
    warnings: list[ProblemRow]


class EvictedOwner(EvictedMachines, Delivered):
    cancelled_tokens: list[str]
    removed_admins: list[RemovedAdmin]
    """The admin roles that no eviction has ended, such as that of a machine which has another owner now."""
    ended_reach: list[str]
    """The destinations that this person could reach as a guest."""
    rules: list[NamingLine]
    """The lines of the access rules that name this person or one of her machines. They stay."""


class OwnerAccess(NamedTuple):
    id: str
    machines: list[OwnedMachine]
    tokens: list[OwnedToken]
    admin_roles: Sequence[OwnedRole] = ()
    reach: OwnedReach | None = None

    def descriptions(self) -> dict[str, str]:
        """A phrase for each machine, token, admin role and destination that `end_access` would end, by its id."""
        found = {role["key"]: f"the admin role of {role['name']}" for role in self.admin_roles}
        found |= {each["id"]: each["name"] for each in self.machines}
        found |= {each["id"]: f"the token {each['id']}" for each in self.tokens}
        if self.reach:
            found |= {each: f"the reach {each}" for each in self.reach["reach"]}
        return found


def list_owned(ask: Ask, mesh: str) -> OwnedMachines:
    """All machines and tokens that have an owner. Raises `LocalError`."""
    return ask(OWNED_MACHINES({"mesh": mesh, "departed": True, "tokens": True}))


def access_of(ask: Ask, mesh: str, owner: str) -> OwnerAccess:
    """`owner` is a name or an id. Raises `LocalError` unless exactly one person has it."""
    name = label_or_text(owner.removeprefix("user:"))
    listed = ask(OWNED_MACHINES({"mesh": mesh, "called": name, "departed": True, "tokens": True}))
    # `called` only saves work. These rows are evicted, so none may be there because a daemon has ignored it.
    machines, tokens = _of_owner(listed["machines"], name), _of_owner(listed["tokens"], name)
    roles, reaches = _of_owner(listed["admin_roles"], name), _of_owner(listed["reaches"], name)

    # For each matching owner, something of hers by which the user can tell her from a namesake.
    examples = {row["owner_id"]: "a reach" for row in reaches}
    examples |= {row["owner_id"]: f"the token {row['id']}" for row in tokens}
    examples |= {row["owner_id"]: row["name"] for row in roles}
    examples |= {row["owner_id"]: row["name"] for row in machines}
    return OwnerAccess(_only_owner(name, examples), machines, tokens, roles, reaches[0] if reaches else None)


def access_to_end(ask: Ask, mesh: str, owner: str) -> OwnerAccess:
    """Like `access_of`, but also finds a person who has only rules left, which the next of her name would get."""
    try:
        return access_of(ask, mesh, owner)
    except LocalError as error:
        if error.problem.code != "unknown-owner":
            raise
        name = label_or_text(owner.removeprefix("user:"))
        for id_ in ask(RULES_BRIEF({"mesh": mesh})).get("owner_ids", {}).values():
            is_named_person = id_.startswith(NAMED) and id_ != SELF
            if is_named_person and is_called(Owner(id_, name_in(id_)), name):
                return OwnerAccess(id_, [], [])
        raise


def _of_owner[R: (OwnedMachine, OwnedToken, OwnedRole, OwnedReach)](rows: Iterable[R], name: str) -> list[R]:
    return [row for row in rows if is_called(Owner(row["owner_id"], row["owner"]), name)]


def _only_owner(name: str, examples: Mapping[str, str]) -> str:
    """The id of the one person who is called `name`. `examples` has a possession of each. Raises `LocalError`."""
    if not examples:
        message = f"no machine or token belongs to {name.removeprefix(NAMED)[:60]!r}"
        raise LocalError("unknown-owner", message, "see `smeg-cli owners`")
    if len(examples) > 1:
        hint = "give " + " or ".join(
            f"{unique_name(id_)} (the owner of {example})" for id_, example in examples.items()
        )
        if any(id_.startswith(SIGNED_IN) for id_ in examples):
            hint += f"; {WHO_IS_WHO}"
        raise LocalError("ambiguous-owner", f"several people are called {name}", hint)
    return next(iter(examples))


def rules_naming(ask: Ask, mesh: str, access: OwnerAccess) -> list[NamingLine]:
    """The lines of the access rules that name this person or one of her machines. Raises `LocalError`."""
    # Imported late: it loads the parser of the rules, which `smeg-cli owners` does not need.
    from smeg.acl.mentions import mentions

    held: list[OwnedMachine | OwnedToken | OwnedRole | OwnedReach] = [*access.machines, *access.tokens]
    held += [*access.admin_roles, *filter(None, [access.reach])]
    rules = ask(RULES_BRIEF({"mesh": mesh}))
    bound = rules.get("owner_ids", {})
    names = {f"tag:{access.id}", *(f"user:{each['owner']}" for each in held), *bound}
    names = {name for name in names if bound.get(name, access.id) == access.id}
    for name, id_ in rules.get("machine_ids", {}).items():
        if any(each["id"] == id_ if each["device"] else each["id"].startswith(id_) for each in access.machines):
            names.add(name)
    text = rules["text"]
    found = mentions(text, names) if text else []
    return [{"line": each.line, "text": each.text, "advice": each.advice} for each in found]


def remaining_rules(lines: Iterable[NamingLine]) -> Iterator[Problem]:
    for each in lines:
        message = f"line {each['line']} of the rules stays, but not for a later owner of that name: {each['text']}"
        yield Problem("rule-remains", message, f"{each['advice']}, with `smeg-cli rules edit`")


def _not_shown(descriptions: Mapping[str, str], shown: Collection[str]) -> list[str]:
    return sorted(text for id_, text in descriptions.items() if id_ not in shown)


def end_access(
    ask: Ask, mesh: str, access: OwnerAccess, reason: str, shown: Collection[str] | None = None
) -> EvictedOwner:
    """End a person's reach, cancel her tokens, and then evict her machines, also one that has joined meanwhile.

    `shown` has the keys of the `descriptions` that the user has confirmed. Then nothing else is ended: this raises
    `LocalError` if `access` has more, and a machine that joins meanwhile is a failure."""
    if shown is not None and (added := _not_shown(access.descriptions(), shown)):
        message = f"nothing was changed, because this person now also has {abridged(added)}"
        raise LocalError("owner-changed", message, _CONFIRM_AGAIN)

    rules = []
    unread_rules = []
    try:
        rules = rules_naming(ask, mesh, access)  # Once a device is evicted, nothing links its name to her.
    except LocalError as error:  # This must not prevent the evictions.
        unread_rules.append(problem_row(error.problem))

    failures: list[ProblemRow] = []
    # This is the first change, because nothing would show an interrupted run that it is missing.
    has_ended_name = _end_name(ask, mesh, access, failures)
    ending = _end_reach(ask, mesh, access, failures)
    ended_reach = access.reach["reach"] if ending and access.reach else []

    cancelled = []
    for token in access.tokens:
        with recording_failure(failures, f"the token {token['id']}"):
            cancelled.append(ask(CANCEL_TOKEN({"mesh": mesh, "token": token["id"]})))

    result = evict_machines(ask, mesh, _machines_to_evict(ask, mesh, access, shown, failures), reason)

    removed = []
    for admin, name in _remaining_roles(ask, mesh, access):
        with recording_failure(failures, f"the admin role of {name}"):
            removed.append(_remove_role(ask, mesh, admin, name))

    result["failures"] += failures
    result["warnings"] += map(problem_row, _remaining_tokens(ask, mesh))
    result["warnings"] += [*unread_rules, *map(problem_row, remaining_rules(rules))]
    changed = any((result["changed"], has_ended_name, cancelled, removed, ended_reach))
    delivery = joint_delivery(*ending, *cancelled, *result["evictions"], *removed)
    return {
        **result,
        "cancelled_tokens": [each["id"] for each in cancelled],
        "removed_admins": removed,
        "ended_reach": ended_reach,
        "rules": rules,
        "changed": changed,
        **delivery,
    }


def _end_name(ask: Ask, mesh: str, access: OwnerAccess, failures: list[ProblemRow]) -> bool:
    """Make the next owner of this name another person. Returns whether that was a change."""
    if access.id.startswith(NAMED):
        with recording_failure(failures, "the name"):
            return ask(END_OWNER({"mesh": mesh, "owner": access.id}))["changed"]
    return False


def _end_reach(ask: Ask, mesh: str, access: OwnerAccess, failures: list[ProblemRow]) -> list[Delivered]:
    """The daemon's reply, if the person is a guest and her reach has ended."""
    held: list[OwnedMachine | OwnedToken] = [*access.machines, *access.tokens]
    if access.reach is not None or any(GUEST in each["tags"] for each in held):
        with recording_failure(failures, "the reach"):
            return [ask(END_REACH({"mesh": mesh, "owner": access.id}))]
    return []


def _machines_to_evict(
    ask: Ask, mesh: str, access: OwnerAccess, shown: Collection[str] | None, failures: list[ProblemRow]
) -> list[OwnedMachine]:
    """Lists the machines again, because one may have joined before its token was cancelled."""
    listed = ask(OWNED_MACHINES({"mesh": mesh, "owner": access.id, "departed": True}))["machines"]
    if shown is not None:
        for name in _not_shown({each["id"]: each["name"] for each in listed}, shown):
            message = f"{name} stays, because it was not in the confirmed list"
            failures.append(problem_row(Problem("owner-changed", message, _CONFIRM_AGAIN)))
        listed = [each for each in listed if each["id"] in shown]
    return list({each["id"]: each for each in (*access.machines, *listed)}.values())


def _remaining_roles(ask: Ask, mesh: str, access: OwnerAccess) -> Iterator[tuple[AdminRow, str]]:
    """This person's admin roles that have survived the evictions, with the names of their machines."""
    names = {role["key"]: role["name"] for role in access.admin_roles}
    for admin in ask(ADMIN_LIST({"mesh": mesh}))["admins"]:
        if admin["key"] in names:
            yield admin, names[admin["key"]]


def _remove_role(ask: Ask, mesh: str, admin: AdminRow, name: str) -> RemovedAdmin:
    if admin["self"]:
        hint = f"to give up the role, run `smeg-cli admin remove {mesh} {name}`"
        raise LocalError("evict-self", "this is the node itself", hint)
    return {**ask(ADMIN_REMOVE({"mesh": mesh, "node": admin["key"]})), "removed": name}


def _remaining_tokens(ask: Ask, mesh: str) -> Iterator[Problem]:
    listed = fetch_tokens(ask, mesh, everything=False)
    ids = [row["id"] for row in listed["tokens"] if "owner" not in row]
    ids += [row["id"] for row in listed["other_tokens"] if "owner" not in row]
    known = f": {', '.join(ids)}" if ids else "; this admin knows none, but another may"
    if ids or not all(admin["self"] for admin in ask(ADMIN_LIST({"mesh": mesh}))["admins"]):
        hint = "run `smeg-cli list-tokens` on each admin, and cancel those that this person may have"
        yield Problem("token-still-valid", f"tokens without an owner stay valid{known}", hint)


@contextmanager
def recording_failure(failures: list[ProblemRow], subject: str) -> Iterator[None]:
    """Add the block's `LocalError` to `failures`, so that the next steps still run. A non-admin would fail them all."""
    try:
        yield
    except LocalError as error:
        if error.problem.code == "not-an-admin":
            raise
        failures.append(problem_row(replace(error.problem, message=f"{subject}: {error.problem.message}")))


def evict_machines(ask: Ask, mesh: str, machines: Sequence[OwnedMachine], reason: str) -> EvictedMachines:
    """A failure does not spare the other machines. Devices go first, because their peer may be among the members."""
    evictions = []
    failures: list[ProblemRow] = []
    warnings = []
    for machine in sorted(machines, key=lambda each: not each["device"]):
        # A machine is unknown if an earlier eviction has removed it, too.
        with recording_failure(failures, machine["name"]), suppress_codes("unknown-node"):
            evictions.append(ask(EVICT({"mesh": mesh, "node": machine["id"], "reason": reason})))

    if any(machine["owner_id"].startswith(SIGNED_IN) for machine in machines):
        message = "this person can join again while the provider and the sign-on policy accept them"
        warnings.append(problem_row(Problem("may-sign-in", message, "disable the account at the provider")))
    return {"evictions": evictions, "failures": failures, "warnings": warnings, "changed": bool(evictions)}
