"""Says for each signed-in person whether this service checks her, and reports those whom nobody checks."""

from collections.abc import Container, Iterable, Mapping, Sequence
from math import inf

from msgspec import Struct

from smeg.commands.owners import OwnedMachine
from smeg.errors import Problem
from smeg.model.settings import owners
from smeg.sso.accounts import is_accepted
from smeg.sso.claims import address_of
from smeg.sso.people import Person
from smeg.sso.policy import Policy
from smeg.util.notation import first_few

FAILED = "the check has failed"
_FROZEN = "frozen until the next sign-in"
_NO_TOKEN = "not checked, because the provider sent no refresh token"
_UNKNOWN = "not checked, because this service has no sign-in"
_HELD = "not extended, because of a mistake in the policy"
_OUTLASTS = "refused, but has a lease beyond the grace period"
_REMEDIES = {
    FAILED: "their leases stay as they are; if the provider works, ask them to sign in again; if one has left, run "
    "`smeg-cli evict-owner ID`",
    _FROZEN: "the provider rejected most people at once; check it and its user directory; if they work, ask these "
    "people to sign in before their leases end, which is within a day unless this service has had a start or an "
    "outage; `smeg-cli evict-owner ID` ends the access of those who have left at once",
    _NO_TOKEN: "allow offline access for this client at the provider, and ask them to sign in again",
    _UNKNOWN: "start the service at which they signed in, or ask them to sign in here",
    _HELD: "correct the policy",
    _OUTLASTS: "ask them to sign in again, or run `smeg-cli evict-owner ID`",
}


class PersonRow(Struct, frozen=True):
    id: str
    name: str
    state: str
    address: str = ""


def person_rows(
    people: Iterable[Person],
    machines: Mapping[str, Sequence[OwnedMachine]],
    failed: Container[str],
    policy: Policy,
    now: float,
) -> list[PersonRow]:
    """`machines` are by owner. `failed` has the ids of the people whose last check got no usable answer."""
    known = {person.id: person for person in people}
    signed_in_owners = {owner for owner in machines if owner.startswith(owners.SIGNED_IN)}
    rows = []
    for id_ in sorted(known.keys() | signed_in_owners):
        person = known.get(id_)
        owned = machines.get(id_, ())
        if person is None:
            name = owned[0]["owner"]
            address = ""
            state = _UNKNOWN
        else:
            name = person.name
            address = address_of(person.claims)
            state = _state(person, policy, id_ in failed)
            is_refused = person.is_shortened and not is_accepted(person, policy)
            if is_refused and any((each["ends"] or inf) > now + policy.grace for each in owned):
                state = _OUTLASTS

        if state in _REMEDIES:
            state = _excuse(owned, policy, now, state) or state
        rows.append(PersonRow(id_, name, state, address))
    return rows


def unchecked_problems(rows: Sequence[PersonRow]) -> list[Problem]:
    problems = []
    for state, remedy in _REMEDIES.items():
        names = first_few(row.name for row in rows if row.state == state)
        if names:
            problems.append(Problem("unchecked", f"{names}: {state}", remedy))
    return problems


def _state(person: Person, policy: Policy, has_failed: bool) -> str:
    if not person.has_session:
        return "has to sign in again"
    if not policy.allows(person.claims):
        return "refused by the policy" if policy.refuses(person.claims) else _HELD
    if person.is_frozen:
        return _FROZEN
    if person.refresh_token is None:
        return _NO_TOKEN
    return FAILED if has_failed else "accepted"


def _excuse(owned: Sequence[OwnedMachine], policy: Policy, now: float, state: str) -> str:
    """The reason why a person needs no check here, if there is one."""
    running = [each for each in owned if each["ends"] is None or each["ends"] > now]
    if not running:
        return "" if owned and state == _FROZEN else "not checked, and has no access"
    if all(_awaits_sign_in(machine, policy, now) for machine in running):
        return "" if state == _FROZEN else "has to sign in again"
    for machine in running:
        if extender := _other_service(machine, policy, now):
            return f"extended by {extender}"
    return ""


def _awaits_sign_in(machine: OwnedMachine, policy: Policy, now: float) -> bool:
    """Whether the machine is marked as needing a sign-in, and its lease ends within the grace period."""
    if owners.NEEDS_SIGN_IN not in machine["tags"]:
        return False
    ends = machine["ends"]
    return ends is not None and 0 < ends <= now + policy.grace


def _other_service(machine: OwnedMachine, policy: Policy, now: float) -> str:
    """The online admin that has given a machine a whole lease, unless the next extension is overdue."""
    grant = machine.get("granted")
    ends = machine["ends"]
    if grant is None or ends is None:
        return ""
    is_from_other_online_admin = not grant["self"] and grant["online"]
    if not is_from_other_online_admin or owners.NEEDS_SIGN_IN in machine["tags"]:
        return ""

    granted_seconds = ends - grant["at"]
    is_whole_lease = abs(granted_seconds - policy.lease) <= policy.check_interval
    is_overdue = ends <= now + policy.renewal_threshold - 2 * policy.check_interval
    return grant["name"] if is_whole_lease and not is_overdue else ""
