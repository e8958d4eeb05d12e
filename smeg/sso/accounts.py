"""Applies the provider's answers and the policy to a person's machines. All methods raise `SmegError`.

| At a check | Leases | Tags from groups |
|---|---|---|
| The provider and the policy accept her. | extended | updated |
| The policy refuses her. | shortened | only removed |
| `invalid_grant`: her account is disabled, or only her session has expired. | shortened | kept |
| Any other error | unchanged | unchanged |
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from smeg.commands.owners import OwnedMachine
from smeg.commands.sign_on import JoinResponse
from smeg.errors import LocalError, suppress_codes
from smeg.replacing import replace
from smeg.sso.claims import Claims, as_label, combined, only_in, owner_id, read_claims
from smeg.sso.leases import Leases
from smeg.sso.people import People, Person
from smeg.sso.policy import DAY, Policy
from smeg.sso.provider import GRANT_REFUSED, Attempt, Provider, Tokens
from smeg.steps.devices import NewFiles

_log = logging.getLogger(__name__)


class Accounts:
    def __init__(
        self,
        provider: Provider,
        people: People,
        leases: Leases,
        policy: Callable[[], Policy],
        wall: Callable[[], float],
    ) -> None:
        self.provider = provider
        self.people = people
        self.leases = leases
        self.policy = policy
        self._wall = wall

    def sign_in(self, code: str, attempt: Attempt) -> Person:
        policy, tokens = self.policy(), self.provider.exchange(code, attempt)
        id_token = self.provider.id_claims(tokens, nonce=attempt.nonce)
        issuer, subject = self.provider.issuer, id_token["sub"]
        claims, id_claims = self._claims(tokens, subject, id_token, {}, policy)
        id_ = owner_id(issuer, subject)
        with self.people.lock(id_):
            before, names = None, self.leases.owner_names()
            with suppress_codes("person-damaged"):  # This sign-in replaces the file.
                before = self.people.get(id_)
            name = names.get(id_) or _free_name(claims.get("name") or "user", id_, names)
            person = Person(issuer, subject, name, int(self._wall()), claims, id_claims, tokens.refresh_token)
            if before is not None:
                refresh_token = tokens.refresh_token or before.refresh_token  # Some providers send it only once.
                person = replace(person, refresh_token=refresh_token, join_tokens=before.join_tokens)
            if policy.allows(claims) or before is not None or id_ in names:  # Nothing is stored about strangers.
                self._apply(self.people.save(person), policy)
        if not policy.allows(claims):
            _log.info("refused %s, who has the claims %a", name, claims)
            raise LocalError("not-allowed", "your account may not join this network", "ask an admin for access")
        _log.info("%s (%s) has signed in", name, id_)
        return person

    def check(self, id_: str, policy: Policy) -> Person | None:
        """Ask the provider about a person, and update her machines. None if she has none, and is forgotten."""
        with self.people.lock(id_):
            if (person := self.people.get(id_)) is None:
                return None
            if person.signed_in + DAY < self._wall() and not self.leases.leased(person):
                self.people.remove(id_)
                return None
            is_confirmed = False
            if person.refresh_token is not None:
                person, is_confirmed = self._refresh(person, person.refresh_token, policy), True
            return self._apply(person, policy) if is_confirmed or not is_accepted(person, policy) else person

    def make_room(self, policy: Policy) -> None:
        """If the peers run out of room, remove the devices of people who are long gone."""
        for id_ in self.people.ids() if self.leases.device_pool(policy).low_room() else ():
            with self.people.lock(id_), suppress_codes("person-damaged"):  # The check of that person reports it.
                if (person := self.people.get(id_)) is not None and not is_accepted(person, policy):
                    for name in self.leases.remove_stale_devices(person):
                        _log.info("removed the expired device %s of %s", name, person.name)

    def _refresh(self, person: Person, refresh_token: str, policy: Policy) -> Person:
        tokens = None
        if person.issuer == self.provider.issuer:  # Another provider must not get the token.
            with suppress_codes(GRANT_REFUSED):
                tokens = self.provider.refresh(refresh_token)
        if tokens is None:
            # A failed write must not prevent the shortening, which saves the person again.
            with suppress_codes("store-failed"):
                self.people.save(person := replace(person, refresh_token=None, has_session=False))
            return person
        # The old token may be void now, so the new one is saved before anything else can fail.
        person = self.people.save(replace(person, refresh_token=tokens.refresh_token or refresh_token))
        id_token = self.provider.id_claims(tokens, subject=person.subject) if tokens.id_token else None
        claims, id_claims = self._claims(tokens, person.subject, id_token, person.id_claims, policy)
        return self._update(person, replace(person, claims=claims, id_claims=id_claims))

    def _claims(
        self, tokens: Tokens, subject: str, id_token: Mapping[str, object] | None, remembered: Claims, policy: Policy
    ) -> tuple[Claims, Claims]:
        """All claims, and those to remember."""
        info = read_claims(self.provider.user_info(tokens, subject), policy.groups_claim)
        from_token = only_in(remembered, info) if id_token is None else read_claims(id_token, policy.groups_claim)
        return combined(from_token, info), only_in(from_token, info)

    def _apply(self, person: Person, policy: Policy) -> Person:
        if is_accepted(person, policy):
            person = self._update(person, replace(person, is_shortened=False))
            self.leases.extend(person, policy)
        elif not person.is_shortened:
            self.leases.shorten(person, policy)
            by = "policy" if person.has_session else "provider"
            _log.info("shortened the leases of %s, whom the %s has refused", person.name, by)
            person = self.people.save(replace(person, is_shortened=True))
        return person

    def _update(self, old: Person, new: Person) -> Person:
        return new if new == old else self.people.save(new)

    @contextmanager
    def _accepted(self, id_: str) -> Iterator[tuple[Person, Policy]]:
        with self.people.lock(id_):
            person, policy = self.people.get(id_), self.policy()
            if person is None or not is_accepted(person, policy):
                raise LocalError("signed-out", "your sign-in is no longer valid", "sign in again")
            yield person, policy

    def machines(self, id_: str) -> tuple[Person, list[OwnedMachine]]:
        with self._accepted(id_) as (person, _):
            return person, self.leases.machines(person)

    def join(self, id_: str, node: str) -> JoinResponse:
        """A token for a new machine. The sign-in has extended the person's own machines already."""
        with self._accepted(id_) as (person, policy):
            response = JoinResponse(mesh=self.leases.mesh, owner=person.name, token=None)
            if any(machine["id"] == node for machine in self.leases.machines(person)):
                return response
            if self.leases.is_member(node):
                hint = "sign in as its owner, or first run `smeg-cli leave-mesh`"
                raise LocalError("not-yours", f"this machine is a member, and does not belong to {person.name}", hint)
            created = self.leases.invite(person, policy)
            self.people.save(replace(person, join_tokens=(*self.leases.unused_tokens(person), created["id"])))
            _log.info("%s has got the token %s", person.name, created["id"])
            return {**response, "token": created["token"]}

    def add_device(self, id_: str, name: str) -> NewFiles:
        if not (label := as_label(name)):
            raise LocalError("bad-argument", "the name needs a Latin letter or a digit", "choose one such as phone")
        with self._accepted(id_) as (person, policy):
            files = self.leases.add_device(person, policy, label)
            _log.info("%s has added the device %s", person.name, label)
            return files

    def remove(self, id_: str, machine: str) -> None:
        with self._accepted(id_) as (person, _):
            self.leases.remove(person, machine)
            _log.info("%s has removed %s", person.name, machine)


def is_accepted(person: Person, policy: Policy) -> bool:
    return person.has_session and policy.allows(person.claims)


def _free_name(wanted: str, id_: str, names: Mapping[str, str]) -> str:
    return f"{wanted}-{id_[-5:]}" if wanted == "self" or wanted in names.values() else wanted
