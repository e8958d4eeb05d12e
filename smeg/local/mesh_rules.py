"""Signs the rules of a mesh for its admins, and brings the former ones back if nobody confirms a trial."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from smeg import messages as m
from smeg.core import Message
from smeg.documents.signed_settings import Setting, versions
from smeg.errors import LocalError
from smeg.local.authority import integer_argument
from smeg.local.context import Arguments, MeshContext, Signed
from smeg.model.enforced_rules import SETTING
from smeg.rules.signed_rules import NO_RULES, SignedRules, pack, rules_of
from smeg.schedule import Schedule

COMMANDS = frozenset({"rules-apply", "rules-confirm", "rules-remove", "rules-undo"})
LONGEST_TRIAL = 24 * 3600
"""seconds."""
LAST_VERSION = 10**15 - 1
"""The highest version that a comment in rules can name."""
TAKEOVER_DELAY = 30.0
"""seconds after the end of a trial at which other admins bring the former rules back."""


class MeshRules:
    def __init__(self, context: MeshContext) -> None:
        self._directory = context.directory
        self._authority = context.authority
        self._saving = context.saving
        self._wall = context.wall
        self._undone = 0
        """The version of the last trial that ended without a confirmation."""

    def handle(self, request: m.Request, now: float) -> list[Message]:
        """Carry out a request of `COMMANDS`."""
        documents, answer = self._change(request)
        return self._saving.save_as_admin(documents, now, m.Reply(request.ticket, answer))

    def _change(self, request: m.Request) -> Signed:
        self._authority.admin()
        present = self._present()
        signed = rules_of(present)
        if request.command in ("rules-confirm", "rules-undo"):
            if not signed.until:
                raise LocalError("no-trial", "the rules are not on trial", "see `smeg-cli rules status`")
            confirms = request.command == "rules-confirm"
            return self._sign(replace(signed, until=0) if confirms else self._former(), present)
        if signed.until:
            hint = "run `smeg-cli rules undo` to have the former rules back now, or `smeg-cli rules confirm`"
            raise LocalError("rules-on-trial", "the present rules are only on trial", hint)
        if request.command == "rules-remove":
            return self._sign(NO_RULES, present)
        return self._apply(request.arguments, present)

    def _apply(self, arguments: Arguments, present: Setting | None) -> Signed:
        version = arguments.get("version")
        based_on = None if version is None else integer_argument(arguments, "version", 0, 0, LAST_VERSION)
        if present is not None and arguments.get("replace") is not True and self._changed_by_others(based_on):
            message = f"another admin has changed the rules since: the mesh has version {present.version}"
            hint = "see it with `smeg-cli rules show`, or replace it with `smeg-cli rules apply --replace`"
            raise LocalError("rules-changed", message, hint)
        trial = integer_argument(arguments, "trial", 0, 0, LONGEST_TRIAL)
        names = arguments.get("names")
        if not isinstance(names, dict):
            raise LocalError("bad-argument", "the rules were not checked", "use `smeg-cli rules apply`")
        ids = {str(name): tuple(map(str, found)) for name, found in names.items()}
        return self._sign(SignedRules(str(arguments.get("text")), ids, self._wall() + trial if trial else 0), present)

    def _changed_by_others(self, version: int | None) -> bool:
        """Whether other admins have signed rules after this version. Without a version, whether they have signed the
        present ones."""
        known = self._versions()
        later = known[:1] if version is None else [each for each in known if each.version > version]
        return any(not self._is_own(each) for each in later)

    def _former(self) -> SignedRules:
        """The rules before those on trial. No other rules can be applied during a trial, so these were no trial."""
        _, *earlier = self._versions()
        return replace(rules_of(earlier[0] if earlier else None), until=0)

    def _sign(self, rules: SignedRules, present: Setting | None) -> Signed:
        if rules.equals_but_for_version(rules_of(present)):
            return (), {"version": present.version if present is not None else 0, "already": True}
        version = present.version + 1 if present is not None else 1
        value = pack(rules.numbered(version))
        return self._authority.set(SETTING, value, present), {"version": version, "trial_until": rules.until or None}

    def _present(self) -> Setting | None:
        return next(iter(self._versions()), None)

    def _versions(self) -> list[Setting]:
        """The newest comes first."""
        return versions(self._directory.admin_documents.values()).get(SETTING, [])

    def act(self, schedule: Schedule) -> Iterator[tuple[bytes, ...]]:
        """The documents that bring the former rules back, if the time of a trial is over. Other admins do so, too, but
        later, in case the one that began it is off."""
        present = self._present()
        until = rules_of(present).until
        if present is None or not until or present.version == self._undone or not self._authority.is_admin():
            return
        wait = until - self._wall() + (0 if self._is_own(present) else TAKEOVER_DELAY)
        if schedule.is_due(schedule.now + wait):
            self._undone = present.version
            yield self._sign(self._former(), present)[0]

    def _is_own(self, setting: Setting) -> bool:
        """Whether this node has signed a setting."""
        issuer = self._directory.issuers.get(setting.by)
        return issuer is not None and self._authority.is_admin() and issuer.key == self._authority.admin()[0].key
