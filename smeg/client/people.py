"""Lists the people who own machines or tokens, and extends a person's access or changes her reach."""

import time
from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import TypedDict

from smeg.client.owners import OwnerAccess, access_of, list_owned, recording_failure
from smeg.commands.admins import GRANT, GrantRequest
from smeg.commands.declaration import Ask
from smeg.commands.owners import (
    GRANT_REACH,
    REVOKE_REACH,
    ChangedReach,
    OwnedMachine,
    OwnedRole,
    OwnedToken,
    ReachChange,
    RevokeReachRequest,
)
from smeg.commands.values import Changed, ProblemRow, problem_row
from smeg.errors import Problem
from smeg.model.membership.access_state import State
from smeg.model.settings.owners import GUEST, SIGNED_IN, ordinary_tags, unique_name, without_owner


class PersonRow(TypedDict):
    id: str
    name: str
    title: str
    """The name. If several people have it, a unique form follows, which commands take."""
    signs_in: bool
    """Whether a sign-on service has admitted this person."""
    machines: list[OwnedMachine]
    """Members and devices, including the absent ones that could return."""
    tokens: list[OwnedToken]
    """The invitations that can still be used."""
    tags: list[str]
    """The tags that any of her machines has. Invitations count only while she has no machine."""
    common_tags: list[str]
    """The tags that suit her next machine: those that admins have given to all of hers, except `guest`."""
    next_expiry: int | None
    """The earliest expiry that lies ahead, in seconds since 1970. Invitations count only while she has no machine."""
    admin_roles: list[OwnedRole]
    """The machines that were admins while this person owned them, and still are."""
    reach: list[str]
    """The destinations to which her guest machines may connect, besides those that rules give them."""
    gone_reach: list[str]
    """The destinations in `reach` whose machine or person is gone."""
    void_reach: list[str]
    """The destinations in `reach` that do not give the internet although they name it, as the rules use `via`."""


class People(TypedDict):
    owners: list[PersonRow]


class ExtendedOwner(Changed):
    extended: list[OwnedMachine]
    """The machines with their new expiries."""
    unchanged: list[OwnedMachine]
    """The machines that are permanent, or that expire later anyway."""
    failures: list[ProblemRow]
    warnings: list[ProblemRow]


def list_people(ask: Ask, mesh: str) -> People:
    """A row for each person who owns a machine, an invitation, an admin role or a reach, sorted by title."""
    listed = list_owned(ask, mesh)
    now = time.time()

    # Group everything by the id of its owner.
    machines: defaultdict[str, list[OwnedMachine]] = defaultdict(list)
    tokens: defaultdict[str, list[OwnedToken]] = defaultdict(list)
    roles: defaultdict[str, list[OwnedRole]] = defaultdict(list)
    reaches = {each["owner_id"]: each["reach"] for each in listed["reaches"]}
    gone = {each["owner_id"]: each.get("gone", []) for each in listed["reaches"]}
    names = {each["owner_id"]: each["owner"] for each in listed["reaches"]}
    for role in listed["admin_roles"]:
        roles[role["owner_id"]].append(role)
        names[role["owner_id"]] = role["owner"]
    for token in listed["tokens"]:
        tokens[token["owner_id"]].append(token)
        names[token["owner_id"]] = token["owner"]
    for machine in listed["machines"]:
        machines[machine["owner_id"]].append(_marked_if_expired(machine, now))
        names[machine["owner_id"]] = machine["owner"]
    people_per_name = Counter(names.values())

    def row(id_: str, name: str) -> PersonRow:
        present = [machine for machine in machines[id_] if not has_departed(machine)]

        # Invitations count only for a person without machines. `extend_access` does not extend an invitation, so an
        # unused one would remain the next expiry, and hide the new one of the machines.
        held = present if present else tokens[id_]
        expiries = [each.get("ends") for each in held]
        return {
            "id": id_,
            "name": name,
            "title": name if people_per_name[name] == 1 else f"{name} ({unique_name(id_)})",
            "signs_in": id_.startswith(SIGNED_IN),
            "machines": machines[id_],
            "tokens": tokens[id_],
            "tags": sorted({tag for each in held for tag in ordinary_tags(each["tags"])}),
            "common_tags": _common_tags(held or machines[id_]),
            "next_expiry": min((ends for ends in expiries if ends and ends > now), default=None),
            "admin_roles": roles[id_],
            "reach": reaches.get(id_, []),
            "gone_reach": gone.get(id_, []),
            "void_reach": [each for each in reaches.get(id_, []) if each in listed["void_reach"]],
        }

    rows = [row(id_, name) for id_, name in names.items()]
    return {"owners": sorted(rows, key=lambda each: each["title"])}


def _common_tags(held: Sequence[OwnedMachine | OwnedToken]) -> list[str]:
    # A copy of a tag from a sign-on group would outlast her membership in that group.
    tag_sets = [without_owner(each["tags"]) - {GUEST} for each in held]
    return sorted(frozenset.intersection(*tag_sets)) if tag_sets else []


def _marked_if_expired(machine: OwnedMachine, now: float) -> OwnedMachine:
    if has_departed(machine) or machine["ends"] is None or machine["ends"] > now:
        return machine
    return {**machine, "state": State.EXPIRED.value}


def has_departed(machine: OwnedMachine) -> bool:
    return State(machine.get("state", State.PRESENT)).is_departed


def grant_reach(ask: Ask, change: ReachChange) -> ChangedReach:
    owner = access_of(ask, change["mesh"], change["owner"])
    return ask(GRANT_REACH({"mesh": change["mesh"], "owner": owner.id, "reach": change["reach"]}))


def revoke_reach(ask: Ask, change: RevokeReachRequest) -> ChangedReach:
    owner = access_of(ask, change["mesh"], change["owner"])
    return ask(REVOKE_REACH({**change, "owner": owner.id}))


def extend_access(ask: Ask, mesh: str, access: OwnerAccess, lasts: int, *, from_expiry: bool = False) -> ExtendedOwner:
    """Give each temporary machine at least `lasts` seconds. One that has left gets nothing.

    The time counts from now or, with `from_expiry`, from the machine's own expiry if that lies ahead."""
    result = ExtendedOwner(extended=[], unchanged=[], failures=[], warnings=[], changed=False)
    present = [machine for machine in access.machines if not has_departed(machine)]
    for machine in present:
        seconds = _new_duration(machine["ends"], lasts, from_expiry)
        if seconds is None:
            result["unchanged"].append(machine)
            continue
        request = GrantRequest(mesh=mesh, node=machine["id"], lasts=seconds, extend=True, by_owner=True)
        with recording_failure(result["failures"], machine["name"]):
            granted = ask(GRANT(request))
            group = result["extended"] if granted["changed"] else result["unchanged"]
            group.append({**machine, "ends": granted["ends"]})
            result["warnings"] += [each for each in granted["warnings"] if each not in result["warnings"]]

    if any(_new_duration(token.get("ends"), lasts, from_expiry) for token in access.tokens):
        message = "an open invitation keeps its expiry"
        hint = "extend the access again after the machine has joined"
        result["warnings"].append(problem_row(Problem("invitation-not-extended", message, hint)))
    if result["extended"] and access.id.startswith(SIGNED_IN):
        # The sign-on service shortens a person's access when it refuses them. A past refusal is not applied again.
        message = "this person signs in: a new refusal shortens this access, but an earlier one does not"
        result["warnings"].append(problem_row(Problem("may-sign-in", message, "see `smeg-sso status` on its host")))
    return {**result, "changed": bool(result["extended"])}


def _new_duration(ends: int | None, lasts: int, from_expiry: bool) -> int | None:
    """The seconds from now that an extension gives. None if the access is permanent, or lasts that long already."""
    if ends is None:
        return None
    remaining = max(0, ends - int(time.time()))
    if from_expiry:
        return remaining + lasts
    return lasts if lasts > remaining else None
