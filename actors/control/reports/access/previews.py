"""Previews a change of a mesh's access rules: its mistakes, who gains and loses access, and which connections break.

The keys of the responses are released JSON fields (`smeg/commands/rules.py`).
"""

from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from functools import cached_property
from operator import itemgetter

from actors.control.reports.access.logged_connections import LogJudge
from actors.control.reports.access.rules import RulesReport
from actors.control.reports.shared.gone_hosts import last_holders
from actors.control.reports.shared.mesh_view import MeshView
from smeg.acl.absent_hosts import invited_hosts, stand_ins
from smeg.acl.differences import Change, differences
from smeg.acl.effective_rules import effective_rules, proposed_access
from smeg.acl.entities import Entity, known_entities
from smeg.acl.lockout import Incoming, would_block
from smeg.acl.name_lookup import Diagnostics
from smeg.acl.owner_access import reached_by_owners
from smeg.acl.parser import read
from smeg.acl.proposal import changed_services, check_proposal
from smeg.acl.signed_rules import NO_RULES, SignedRules, rules_of
from smeg.acl.signed_rules import CheckedRules as Proposal
from smeg.acl.version_check import base_version_conflict
from smeg.commands.connections import JudgedRows, JudgeRequest
from smeg.commands.owners import ReachedRow
from smeg.commands.rules import (
    BindingOptions,
    CheckedRules,
    RulesChange,
    RulesMistake,
)
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.errors import LocalError
from smeg.model.mesh_facts import MeshFacts

_MAX_NAMES = 100_000
"""Bounds the whole lists of a preview together, so that it fits into a reply."""


class RulesPreview:
    """Compares proposed rules with those in force. Like a `RulesReport`, it may be used by another thread."""

    def __init__(self, view: MeshView, meshes: Mapping[str, str], wall: int, present: MeshFacts | None = None) -> None:
        """`meshes` maps the ids of this node's meshes to their names. `wall` is Unix time. If the `view` has services
        that are only proposed, they are compared with those of the `present` facts."""
        self._report = RulesReport(view, meshes, wall)
        self._present = present
        self._view = copy(view)
        self._former = tuple(view.former_members.nodes())
        self._gone_hosts = view.gone_hosts.oldest_first()
        self._meshes = meshes
        self._wall = wall
        self._merged_state = view.facts.settings.rules
        self._current = self._merged_state.setting

    @cached_property
    def _entities(self) -> tuple[Entity, ...]:
        return known_entities(self._view.facts.at(self._wall))

    def check(
        self, text: str, connection: Incoming | None = None, options: BindingOptions | None = None
    ) -> CheckedRules:
        """Validate proposed rules, and diff their effect. `connection` is the user's ssh session, to detect lockout."""
        checked, entities = self._proposal(text, options or {})
        proposed = checked.signed
        if checked.mistakes:
            result = self._without_effect(proposed)
        else:
            result = self._effect(proposed, entities, connection)
            result["outdated"] = base_version_conflict(self._merged_state, read(text).rules.version)

        result["mistakes"] = _mistake_rows(sorted(checked.mistakes))
        result["warnings"] = _mistake_rows(_each_once([*checked.warnings, *self._absence_warnings(proposed, entities)]))
        result["is_current"] = proposed.equals_but_for_version(rules_of(self._current))
        result["moved"] = list(checked.rebound)
        result["rebindable"] = list(checked.rebindable)
        return result

    def _proposal(self, text: str, options: BindingOptions) -> tuple[Proposal, list[Entity]]:
        """The checked rules, and the entities to which their names are bound."""
        return check_proposal(self._view.inventory(self._wall), text, options, self._meshes, self._former)

    def judge(self, node: NodeKey, request: JudgeRequest) -> JudgedRows:
        """Name and judge rows from the connection log of a member. Raises `LocalError`."""
        facts = self._view.facts
        facts.settings.check_rules_known(self._view.name)
        gone = last_holders(self._view.inventory(self._wall), self._gone_hosts)
        current = LogJudge(effective_rules(facts).access(self._entities), node, gone)
        incomplete = current.source_names(request["incomplete"])
        if "text" not in request:
            return {"connections": current.named(request["rows"]), "incomplete": incomplete}

        checked, _ = self._proposal(request["text"], {"rebind": request.get("rebind", [])})
        if checked.mistakes:
            raise LocalError("bad-argument", "the rules have errors", "see `smeg-cli rules check`")
        proposed = LogJudge(proposed_access(facts, checked.signed, self._entities), node)
        return {"connections": list(current.broken_by(proposed, request["rows"])), "incomplete": incomplete}

    @property
    def has_rules(self) -> bool:
        return rules_of(self._current).text is not None

    def preview_unchanged(self, connection: Incoming | None = None) -> CheckedRules:
        return self._effect(rules_of(self._current), self._entities, connection)

    def preview_removal(self, connection: Incoming | None = None) -> CheckedRules:
        return self._effect(NO_RULES, self._entities, connection)

    def preview_rollback(self, connection: Incoming | None = None) -> CheckedRules:
        """The effect of ending the trial of the rules. Raises `LocalError` if there is none."""
        if not rules_of(self._current).until:
            raise LocalError("no-trial", "the rules are not on trial", "see `smeg-cli rules status`")
        return self._effect(rules_of(self._merged_state.without_trials().setting), self._entities, connection)

    def _effect(self, proposed: SignedRules, entities: Sequence[Entity], connection: Incoming | None) -> CheckedRules:
        before = effective_rules(self._view.facts)
        after = effective_rules(self._view.facts, proposed)
        result = self._without_effect(proposed)
        result["blocks_everything"] = proposed.rules is not None and not proposed.rules.allow
        served, removed_services = changed_services(self._present or self._view.facts, self._view.facts)
        known = self._with_invited(entities)
        future = stand_ins(self._view.facts, known, before.signed, proposed)
        changes = differences(before, after, [*known, *future, *removed_services], served)
        result["changes"] = list(_change_rows(changes))
        protectors = {key for change in changes if not change.gains for key in change.protectors}
        affected = (self._view.node_reference(key) for key in protectors if key in self._view.table)
        result["affected"] = sorted(affected, key=itemgetter("name", "node"))
        if connection and self._view.own:
            result["ends_connection"] = would_block(connection, self._view.own, before, after, self._entities)
        return result

    def _with_invited(self, entities: Sequence[Entity]) -> list[Entity]:
        return [*entities, *invited_hosts(self._view.inventory(self._wall), self._wall)]

    def access_of_owners(self) -> list[ReachedRow]:
        """The access of each person's machines and open invitations. Raises `LocalError`."""
        facts = self._view.facts.at(self._wall)
        facts.settings.check_rules_known(self._view.name)
        devices = (device for _, device in facts.devices.values())
        disabled = {wireguard_text(each.wireguard) for each in devices if each.details and each.details.disabled}
        access = effective_rules(facts).access(self._with_invited(self._entities))
        return [
            {"owner_id": each.owner_id, "from": each.sources, "to": each.destinations, "services": each.services}
            for each in reached_by_owners(access, disabled)
        ]

    def _without_effect(self, proposed: SignedRules) -> CheckedRules:
        """The answer for rules that change nothing, and about whose text there is nothing to say."""
        members = self._report.members() if proposed.text is not None else []
        return {
            "outdated": None,
            "mistakes": [],
            "warnings": [],
            "blocks_everything": False,
            "is_current": False,
            "moved": [],
            "rebindable": [],
            "changes": [],
            "affected": [],
            "unable": [row for row in members if row["state"] == "cannot"],
            "ends_connection": False,
            "guest_changes": [],
            "older": [],
            "replaces_non_guests": rules_of(self._current).uses_non_guests,
        }

    def _absence_warnings(self, proposed: SignedRules, entities: Sequence[Entity]) -> Diagnostics:
        lines = proposed.rules.lines if proposed.rules is not None else {}
        absent_ids = {each.id for each in entities} - {each.id for each in self._entities}
        absent = (name for name in lines if not absent_ids.isdisjoint(proposed.names.get(name, ())))
        return [(lines[name], f"{name}: has expired or is absent; its rules apply when it is back") for name in absent]


def _change_rows(changes: Sequence[Change]) -> Iterator[RulesChange]:
    count = 0
    for each in changes:
        count += len(each.source_names) + len(each.destination_names)
        has_room = count <= _MAX_NAMES
        yield {
            "gained": each.gains,
            "from": each.sources,
            "to": each.destinations,
            "services": each.services,
            "from_names": list(each.source_names) if has_room else [],
            "to_names": list(each.destination_names) if has_room else [],
        }


def _each_once(warnings: Diagnostics) -> Diagnostics:
    """Each message at the first of its lines."""
    first_lines: dict[str, int] = {}
    for line, message in sorted(warnings):
        first_lines.setdefault(message, line)
    return [(line, message) for message, line in first_lines.items()]


def _mistake_rows(diagnostics: Diagnostics) -> list[RulesMistake]:
    return [{"line": line, "message": message} for line, message in diagnostics]
