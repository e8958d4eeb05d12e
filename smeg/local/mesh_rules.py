"""The commands by which an admin signs the rules of a mesh, which are a setting of the mesh.

Rules may be applied on trial. If no admin confirms them in time, an admin's daemon signs the former rules again. Every
node also reports in an annex which version it enforces.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from smeg import messages as m
from smeg.core import Message
from smeg.documents.signed_settings import Setting, versions
from smeg.errors import LocalError
from smeg.local.arguments import Arguments, integer_argument
from smeg.local.context import Behaviour, MeshContext
from smeg.local.saving import Change
from smeg.model import enforced_rules
from smeg.model.enforced_rules import SETTING
from smeg.rules.entities import known_entities
from smeg.rules.reading import read
from smeg.rules.signed_rules import NO_RULES, Checked, SignedRules, check_proposal, pack, rules_of
from smeg.schedule import Schedule

SHOWN_MISTAKES = 10
LONGEST_TRIAL = 24 * 3600
"""seconds."""
LAST_VERSION = 10**15 - 1
"""The highest version that a comment in rules can name."""
TAKEOVER_DELAY = 30.0
"""seconds after the end of a trial at which other admins bring the former rules back."""


class MeshRules(Behaviour):
    def __init__(self, context: MeshContext) -> None:
        self._mesh = context.mesh
        self._directory = context.directory
        self._authority = context.authority
        self._saving = context.saving
        self._annexes = context.publishing.annexes
        self._wall = context.wall
        self._undone = 0
        """The version of the last trial that ended without a confirmation."""

    def update(self, message: Message, now: float) -> None:
        if isinstance(message, m.RulesEnforced):
            self._annexes.set(enforced_rules.LABEL, enforced_rules.body(message.version, message.problem))

    def confirm(self) -> Change:
        self._check_on_trial()
        return self._sign(replace(rules_of(self._current()), until=0))

    def undo(self) -> Change:
        self._check_on_trial()
        return self._sign(self._former())

    def remove(self) -> Change:
        self._check_no_trial()
        return self._sign(NO_RULES)

    def apply(self, arguments: Arguments) -> Change:
        self._check_no_trial()
        current = self._current()
        text = str(arguments.get("text") or "")
        names = self._check(text, arguments.get("meshes", {})).signed.names
        based_on = read(text).rules.version
        if arguments.get("version") is not None:
            based_on = integer_argument(arguments, "version", default=0, high=LAST_VERSION, command="rules apply")
        if current is not None and arguments.get("replace") is not True and self._changed_by_others(based_on):
            message = f"another admin has changed the rules since: the mesh has version {current.version}"
            hint = "see it with `smeg-cli rules show`, or replace it with `smeg-cli rules apply --replace`"
            raise LocalError("rules-changed", message, hint)
        trial = integer_argument(arguments, "trial", default=0, high=LONGEST_TRIAL, command="rules apply")
        return self._sign(SignedRules(text, names, self._wall() + trial if trial else 0))

    def _check(self, text: str, meshes: Mapping[str, str]) -> Checked:
        """Raises `LocalError` if the rules have mistakes. `meshes` has the names of this node's meshes by id."""
        directory = self._directory
        documents = directory.admin_documents.values()
        entities = known_entities(self._mesh, directory.members, directory.annexes, documents, self._wall())
        checked = check_proposal(text, entities, meshes, rules_of(self._current()))
        if checked.mistakes:
            lines = [f"line {line}: {message}" for line, message in checked.mistakes[:SHOWN_MISTAKES]]
            raise LocalError("bad-rules", "\n".join(lines), "mend this; until then the present rules stay")
        return checked

    def _check_on_trial(self) -> None:
        self._authority.admin()  # Raises if this node is no admin.
        if not rules_of(self._current()).until:
            raise LocalError("no-trial", "the rules are not on trial", "see `smeg-cli rules status`")

    def _check_no_trial(self) -> None:
        self._authority.admin()  # Raises if this node is no admin.
        if rules_of(self._current()).until:
            hint = "run `smeg-cli rules undo` to have the former rules back now, or `smeg-cli rules confirm`"
            raise LocalError("rules-on-trial", "the present rules are only on trial", hint)

    def _changed_by_others(self, version: int | None) -> bool:
        """Whether other admins have signed rules after this version. Without a version, whether they have signed the
        current ones."""
        newest_first = self._versions()
        later = newest_first[:1] if version is None else [each for each in newest_first if each.version > version]
        return any(not self._is_own(each) for each in later)

    def _former(self) -> SignedRules:
        """The rules before those on trial. No other rules can be applied during a trial, so these were no trial."""
        _, *earlier = self._versions()
        return replace(rules_of(earlier[0] if earlier else None), until=0)

    def _sign(self, rules: SignedRules) -> Change:
        current = self._current()
        current_version = current.version if current is not None else 0
        if rules.equals_but_for_version(rules_of(current)):
            return Change(answer={"version": current_version, "already": True})
        version = current_version + 1
        documents = self._authority.sign_setting(SETTING, pack(rules.numbered(version)), current)
        return Change(documents=documents, answer={"version": version, "trial_until": rules.until or None})

    def _current(self) -> Setting | None:
        return next(iter(self._versions()), None)

    def _versions(self) -> list[Setting]:
        """The newest comes first."""
        return versions(self._directory.admin_documents.values()).get(SETTING, [])

    def act(self, schedule: Schedule) -> list[Message]:
        """Sign the former rules again if the time of a trial is over. Other admins do so, too, but later, in case the
        admin that began the trial is off."""
        current = self._current()
        until = rules_of(current).until
        if current is None or not until or current.version == self._undone or not self._authority.is_admin():
            return []
        wait = until - self._wall() + (0 if self._is_own(current) else TAKEOVER_DELAY)
        if schedule.is_due(schedule.now + wait):
            self._undone = current.version
            self._saving.commit(replace(self._sign(self._former()), retry=True))
        return []

    def _is_own(self, setting: Setting) -> bool:
        """Whether this node has signed a setting."""
        issuer = self._directory.issuers.get(setting.by)
        return issuer is not None and self._authority.is_admin() and issuer.key == self._authority.admin()[0].key
