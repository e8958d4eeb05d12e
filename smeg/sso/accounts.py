"""Applies the provider's answers and the policy to a person's machines. All methods raise `SmegError`.

| The verdict of a check (`verdicts.py`) | Leases | Tags from the policy |
|---|---|---|
| The provider confirms her, and the policy allows her. | extended | updated |
| The provider or the policy refuses her. | shortened | only removed |
| She is doubted: rejected with most others, and not after an outage. | end within a day | only removed |
| Any other | unchanged | only removed |
"""

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager

from smeg.client.devices import NewFiles
from smeg.commands.owners import OwnedMachine
from smeg.commands.sign_on import JoinResponse
from smeg.errors import LocalError, SmegError, suppress_codes
from smeg.sso.claims import address_of, as_label, combined, only_in, read_claims
from smeg.sso.leases import Leases
from smeg.sso.people import People, Person
from smeg.sso.policy import DAY, Policy
from smeg.sso.provider import GRANT_REFUSED, Attempt, Provider, Tokens
from smeg.sso.verdicts import REJECTIONS, Answer, Verdict, verdict_of
from smeg.util.replacing import replace

STRIKES = 3
_log = logging.getLogger(__name__)


class Accounts:
    """Signs people in, refreshes their OIDC sessions, and keeps their machines' leases and tags in step with that."""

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
        policy = self.policy()
        tokens = self.provider.exchange(code, attempt)
        id_token = self.provider.id_claims(tokens, nonce=attempt.nonce)
        issuer = self.provider.issuer
        subject = id_token["sub"]
        person = Person(issuer, subject, "", int(self._wall()), {}, {}, tokens.refresh_token)
        person = replace(person, has_older_token=not tokens.refresh_token)
        person = self._with_claims(person, tokens, id_token, policy)
        claims = person.claims
        id_ = person.id

        with self.people.lock(id_):
            before = None
            names = self.leases.owner_names()
            with suppress_codes("person-damaged"):  # This sign-in replaces the file.
                before = self.people.get(id_)
            name = names.get(id_) or _free_name(claims.get("name") or "user", id_, names)
            person = replace(person, name=name)
            if before is not None:
                # Some providers send a refresh token only once.
                is_usable = before.has_session and not before.is_frozen
                refresh_token = tokens.refresh_token or (before.refresh_token if is_usable else None)
                person = replace(person, refresh_token=refresh_token, join_tokens=before.join_tokens)
            is_known = before is not None or id_ in names
            if policy.allows(claims) or is_known:  # Nothing is stored about strangers.
                self._apply(self.people.save(person), policy, is_confirmed=True)

        if not policy.allows(claims):
            _log.info("refused %s, who has the claims %a", name, claims)
            if claims.get("stated_address", "").lower() in policy.emails:
                _log.warning("the address of %s is allowed, but the provider has not verified it; allow a group", name)
            account = f"your account ({address_of(claims) or name})"
            raise LocalError("not-allowed", f"{account} may not join this network", "ask an admin for access")
        _log.info("%s (%s) has signed in", name, id_)
        return person

    def check(self, id_: str, policy: Policy) -> Person | None:
        """Check one person outside a round, and update her machines. None if she has none, and is forgotten."""
        if (answer := self.ask(id_, policy)) is None:
            return None
        verdict = verdict_of(answer, has_anybody_passed=False)
        self.record(answer, verdict)
        person = self.apply(id_, verdict, policy)
        if answer.error is not None and verdict is Verdict.UNKNOWN:
            raise LocalError(answer.error.code, answer.error.message, answer.error.hint)
        return person

    def ask(self, id_: str, policy: Policy, has_machines: bool = False) -> Answer | None:
        """Refresh a person's token and claims. None if she has no machines, and is forgotten."""
        with self.people.lock(id_):
            if (person := self.people.get(id_)) is None:
                return None
            if not has_machines and person.signed_in + DAY < self._wall() and not self.leases.leased(person):
                self.people.remove(id_)
                return None
            if not person.refresh_token:
                return Answer(person)

            try:
                return Answer(self._refresh(person, person.refresh_token, policy))
            except SmegError as error:
                person = self.people.get(id_) or person
                # The token is tried for one more lease, so that a wrong refusal heals.
                is_given_up = person.rejected_since is not None and person.rejected_since + policy.lease < self._wall()
                if is_given_up and error.problem.code == GRANT_REFUSED:
                    person = self.people.save(replace(person, refresh_token=None))
                return Answer(person, error.problem)

    def record(self, answer: Answer, verdict: Verdict) -> None:
        """Save a verdict, unless the person has signed in again since the answer."""
        asked = answer.person
        with self.people.lock(asked.id):
            person = self.people.get(asked.id)
            if person and (person.signed_in, person.refresh_token) == (asked.signed_in, asked.refresh_token):
                self._update(person, _after(verdict, person, self._wall()))

    def apply(
        self, id_: str, verdict: Verdict, policy: Policy, seen: Sequence[OwnedMachine] | None = None
    ) -> Person | None:
        """Update a person's machines. They are listed again only if those `seen` earlier need a change."""
        with self.people.lock(id_):
            person = self.people.get(id_)
            return person and self._apply(person, policy, verdict is Verdict.CONFIRMED, seen)

    def make_room(self, policy: Policy) -> None:
        """If the peers run out of room, remove the devices of people who are long gone."""
        if not self.leases.device_pool(policy).low_room():
            return
        for id_ in self.people.ids():
            with self.people.lock(id_), suppress_codes("person-damaged"):  # The check of that person reports it.
                person = self.people.get(id_)
                if person is None or not _is_refused(person, policy):
                    continue
                for name in self.leases.remove_stale_devices(person):
                    _log.info("removed the expired device %s of %s", name, person.name)

    def _refresh(self, person: Person, refresh_token: str, policy: Policy) -> Person:
        if person.issuer != self.provider.issuer:  # Another provider must not get the token.
            raise LocalError(GRANT_REFUSED, "the provider was replaced", "ask everybody to sign in again")
        tokens = self.provider.refresh(refresh_token)
        # The old token may be void now, so the new one is saved before anything else can fail.
        person = self.people.save(replace(person, refresh_token=tokens.refresh_token or refresh_token))
        id_token = self.provider.id_claims(tokens, subject=person.subject) if tokens.id_token else None
        return self._update(person, self._with_claims(person, tokens, id_token, policy))

    def _with_claims(
        self, person: Person, tokens: Tokens, id_token: Mapping[str, object] | None, policy: Policy
    ) -> Person:
        info = read_claims(self.provider.user_info(tokens, person.subject), policy.groups_claim)
        if person.user_info_claim == policy.groups_claim:
            info.setdefault("groups", [])
        if id_token is None:
            from_token = only_in(person.id_claims, info)
        else:
            from_token = read_claims(id_token, policy.groups_claim)
        person = replace(person, user_info_claim=policy.groups_claim if "groups" in info else "")
        return replace(person, claims=combined(from_token, info), id_claims=only_in(from_token, info))

    def _apply(
        self, person: Person, policy: Policy, is_confirmed: bool, seen: Sequence[OwnedMachine] | None = None
    ) -> Person:
        """Each restriction is made once, because she may sign in at another service, which knows better."""
        tags = policy.tags_for(person.claims)
        if is_confirmed and is_accepted(person, policy):
            person = self._update(person, replace(person, is_shortened=False, tags=tags.union(person.tags or ())))
            if seen is None or not self.leases.are_current(seen, tags, policy):
                self.leases.extend(person, policy)
            return self._update(person, replace(person, tags=tags))

        if _is_refused(person, policy) and not person.is_shortened:
            self.leases.shorten(person, policy, policy.grace)
            by = "policy" if person.has_session else "provider"
            _log.info("shortened the leases of %s, whom the %s has refused", person.name, by)
            person = self.people.save(replace(person, is_shortened=True))

        if person.tags is None or person.tags - tags:
            self.leases.restrict_tags(person, policy)
            remaining_tags = tags if person.tags is None else person.tags & tags
            person = self.people.save(replace(person, tags=remaining_tags))

        if person.is_frozen and not person.is_asked:
            self._freeze(person, policy)
            _log.warning("froze the leases of %s, whom the provider has rejected with most others", person.name)
            person = self.people.save(replace(person, is_asked=True))
        return person

    def _freeze(self, person: Person, policy: Policy) -> None:
        if not person.is_doubted or person.rejected_since is None:
            self.leases.ask_to_sign_in(person)
            return
        # A doubt must not cost more than a refusal. The time counts from the verdict, so that no retry moves the end.
        ends = person.rejected_since + max(DAY, policy.grace)
        self.leases.shorten(person, policy, max(1, int(ends - self._wall())))

    def _update(self, old: Person, new: Person) -> Person:
        return new if new == old else self.people.save(new)

    @contextmanager
    def _accepted(self, id_: str) -> Iterator[tuple[Person, Policy]]:
        with self.people.lock(id_):
            person = self.people.get(id_)
            policy = self.policy()
            if person is None or not is_accepted(person, policy):
                raise _signed_out()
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
        # A browser's session outlasts the account, and would undo `evict-owner`.
        answer = self.ask(id_, self.policy())
        if answer and answer.code in REJECTIONS:
            raise _signed_out()
        with self._accepted(id_) as (person, policy):
            files = self.leases.add_device(person, policy, label)
            _log.info("%s has added the device %s", person.name, label)
            return files

    def remove(self, id_: str, machine: str) -> None:
        with self._accepted(id_) as (person, _):
            self.leases.remove(person, machine)
            _log.info("%s has removed %s", person.name, machine)


def _signed_out() -> LocalError:
    return LocalError("signed-out", "your sign-in is no longer valid", "sign in again")


def is_accepted(person: Person, policy: Policy) -> bool:
    return person.has_session and not person.is_frozen and policy.allows(person.claims)


def _is_refused(person: Person, policy: Policy) -> bool:
    return not person.has_session or policy.refuses(person.claims)


def _after(verdict: Verdict, person: Person, now: float) -> Person:
    rejected_since = person.rejected_since or now
    match verdict:
        case Verdict.CONFIRMED:
            person = replace(person, thawed=now, is_doubted=False) if person.is_frozen else person
            return replace(person, has_session=True, strikes=0, is_frozen=False, is_asked=False, rejected_since=None)
        case Verdict.REFUSED:
            return replace(person, has_session=False, is_frozen=False, is_doubted=False, rejected_since=rejected_since)
        case Verdict.STRIKE if person.has_session:
            strikes = person.strikes + 1
            return replace(person, has_session=strikes < STRIKES, strikes=strikes)
        case Verdict.FROZEN:
            return replace(person, is_frozen=True, rejected_since=rejected_since)
        case Verdict.DOUBTED:
            return replace(person, is_frozen=True, is_doubted=True, rejected_since=rejected_since)
    return person


def _free_name(wanted: str, id_: str, names: Mapping[str, str]) -> str:
    is_taken = wanted == "self" or wanted in names.values()
    return f"{wanted}-{id_[-5:]}" if is_taken else wanted
