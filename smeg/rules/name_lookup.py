"""Resolves the names in new access rules to the ids of members, devices and meshes.

No member can invalidate a rules file by the names that it takes: a group takes precedence over a member of the same
name, and a name that has become ambiguous stays with the node for which the current rules were signed.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from difflib import get_close_matches

from smeg.documents.addresses import overlay_prefix
from smeg.rules.access import Names
from smeg.rules.entities import ID_LENGTH, Entity, Kind, as_network, host_name_resolver
from smeg.rules.parser import ALL, INTERNET, PREFIXES, Rules

MAX_GUESSES = 20
"""Unknown names that get a "did you mean". Each is compared with the names of all members."""
Diagnostics = list[tuple[int, str]]
"""Line numbers and messages."""


class NameLookup:
    """The result for one file. `present` has the ids in the current rules, `former` those of past members."""

    def __init__(
        self, rules: Rules, entities: Sequence[Entity], meshes: Mapping[str, str], present: Names, former: Iterable[str]
    ) -> None:
        self.ids: dict[str, tuple[str, ...]] = {}
        self.mistakes: Diagnostics = []
        self.warnings: Diagnostics = []
        self.moved: list[str] = []
        """The names that now resolve to another node than in the current rules."""
        self._rules = rules
        self._hosts = [entity for entity in entities if entity.kind in (Kind.MEMBER, Kind.DEVICE)]
        signed_by_id = (each for name, ids in present.items() for each in ids if each.startswith(name[:ID_LENGTH]))
        self._naming = host_name_resolver(self._hosts, (*former, *signed_by_id))
        for group in rules.groups.keys() & self._naming.names():
            message = f"groups.{group}: is also the name of a member; in these rules it means the group"
            self.warnings.append((rules.group_lines[group], message))
        for name, line in rules.lines.items():
            if name in rules.groups or name in (ALL, INTERNET) or as_network(name) is not None:
                continue
            if name.startswith("mesh:"):
                self._look_up_mesh(name, line, meshes, present.get(name, ()))
            elif not name.startswith(PREFIXES):
                self._look_up_host(name, line, present.get(name, ()))

    def _look_up_mesh(self, name: str, line: int, meshes: Mapping[str, str], before: Sequence[str]) -> None:
        """A mesh to which this node does not belong keeps the prefix that another admin has signed for it."""
        wanted = name.removeprefix("mesh:")
        found = [wanted] if wanted in meshes else [mesh for mesh, its_name in meshes.items() if wanted == its_name]
        self.ids[name] = tuple([str(overlay_prefix(mesh)) for mesh in found] or before)
        if not self.ids[name]:
            message = f"{name}: this node is in no such mesh; expected one that `smeg-cli list-meshes` shows"
            self.mistakes.append((line, message))

    def _look_up_host(self, name: str, line: int, before: Sequence[str]) -> None:
        """Find the member or device with this name or id."""
        found = [entity for entity in self._naming.meanings(name) if entity is not None]
        if len(found) > 1:
            candidates = " or ".join(map(_exact_name, found))
            if len(signed := [entity for entity in found if entity.id in before]) == 1:
                found = signed
                message = f"{name}: could be {candidates}; it stays {_exact_name(signed[0])}, as in the current rules"
                self.warnings.append((line, message))
            else:
                self.mistakes.append((line, f"{name}: could be {candidates}; expected one of these"))
        elif not found:
            self.mistakes.append((line, self._unknown_name(name)))
        elif before and found[0].id not in before:
            self.moved.append(name)
        self.ids[name] = tuple(entity.id for entity in found)

    def _unknown_name(self, name: str) -> str:
        """The error message. Similar names never suggest `all`, and rarely `internet`: these would allow much more."""
        near: list[str] = []
        if len(self.mistakes) < MAX_GUESSES:
            near += [f"tag:{name}" for host in self._hosts if name in host.tags]
            near += [ALL] if name in ("any", "everyone", "everybody") else []
            near += get_close_matches(name, set(self._naming.names()) - {name}, 1)
            near += [f"the group {each}" for each in get_close_matches(name, self._rules.groups, 1)]
            near += get_close_matches(name, [INTERNET], 1, cutoff=0.9)
        hint = f"did you mean {near[0]}?" if near else "expected a member that has joined, or a tag for later ones"
        return f"{name}: is no member, phone or group; {hint}"


def _exact_name(host: Entity) -> str:
    return host.alias if host.kind is Kind.DEVICE else host.id
