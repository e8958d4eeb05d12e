"""Resolves the names in new access rules to the ids of members, devices and meshes.

No member can invalidate a rules file by the names that it takes: a group or a service takes precedence over a member of
the same name, and a name that has become ambiguous stays with the node for which the current rules were signed. So does
a name that nobody has any more, after that node was renamed.
"""

from collections.abc import Iterable, Mapping, Sequence
from difflib import get_close_matches

from smeg.acl.access import Names
from smeg.acl.entities import ID_LENGTH, Entity, Kind, as_network, host_name_resolver, service_names
from smeg.acl.guests import NON_GUESTS
from smeg.acl.parser import ALL, INTERNET, PREFIXES, Rules
from smeg.documents.addresses import overlay_prefix
from smeg.model.settings.owners import owner_of

MAX_GUESSES = 20
"""Unknown names that get a "did you mean". Each is compared with the names of all members."""
Diagnostics = list[tuple[int, str]]
"""Line numbers and messages."""


class NameLookup:
    """The result of resolving the names in one file against the `entities`: a mesh's members, devices and subnets.
    `meshes` maps mesh ids to names. `current` has the ids in the current rules, and `former` those of past members.
    """

    def __init__(
        self,
        rules: Rules,
        entities: Sequence[Entity],
        meshes: Mapping[str, str],
        current: Names,
        former: Iterable[str],
    ) -> None:
        self.ids: dict[str, tuple[str, ...]] = {}
        self.mistakes: Diagnostics = []
        self.warnings: Diagnostics = []
        self.rebound: list[str] = []
        """The names that now resolve to another node than in the current rules."""
        self.services: set[str] = set()
        """The names that mean services. They get no ids, because they are signed as `site:NAME`."""
        self._rules = rules
        self._known_services = service_names(entities)
        self._hosts = [entity for entity in entities if entity.kind in (Kind.MEMBER, Kind.DEVICE)]
        self._sites = {entity.site for entity in entities}

        # The current rules may name a node by its id, or by a prefix of it.
        named_by_id = []
        for name, ids in current.items():
            named_by_id += [node for node in ids if node.startswith(name[:ID_LENGTH])]
        # The id of an absent node resolves to None, so that no member can take it as its name and get its access.
        self._resolver = host_name_resolver(self._hosts, absent=(*former, *named_by_id))

        for group in rules.groups.keys() & self._resolver.names():
            message = f"groups.{group}: is also the name of a member; in these rules it means the group"
            self.warnings.append((rules.group_lines[group], message))

        for name, line in rules.lines.items():
            if name in rules.groups or name in (ALL, INTERNET) or as_network(name) is not None:
                continue
            if name == NON_GUESTS and name not in current:
                self._warn_of_namesake(line)
            elif name.startswith("mesh:"):
                self._look_up_mesh(name, line, meshes, current.get(name, ()))
            elif name in self._known_services:
                self._look_up_service(name, line, current.get(name, ()))
            elif not name.startswith(PREFIXES):
                self._look_up_host(name, line, current.get(name, ()))

    def _warn_of_namesake(self, line: int) -> None:
        if NON_GUESTS in self._resolver.names():
            message = f"{NON_GUESTS}: is also the name of a machine; in these rules it means everybody but the guests"
            self.warnings.append((line, message))

    def _look_up_mesh(self, name: str, line: int, meshes: Mapping[str, str], current_ids: Sequence[str]) -> None:
        """Resolve `mesh:NAME`. A mesh that this node is not in keeps the prefix that another admin has signed."""
        wanted = name.removeprefix("mesh:")
        if wanted in meshes:
            found = [wanted]
        else:
            found = [mesh for mesh, its_name in meshes.items() if wanted == its_name]
        prefixes = [str(overlay_prefix(mesh)) for mesh in found]
        self.ids[name] = tuple(prefixes or current_ids)
        if not self.ids[name]:
            expected = "one that `smeg-cli list-meshes` shows, or a bridged mesh's prefix from `smeg-cli routes`"
            self.mistakes.append((line, f"{name}: this node is in no such mesh; expected {expected}"))

    def _look_up_service(self, name: str, line: int, current_ids: Sequence[str]) -> None:
        """A new service does not take over the rules that were signed for a machine of the same name."""
        if any(host.id in current_ids for host in self._hosts):
            message = f"{name}: stays a machine, as in the current rules; the service is site:{name}"
            self.warnings.append((line, message))
            self._look_up_host(name, line, current_ids)
            return

        self.services.add(name)
        if current_ids:
            self.rebound.append(name)
        if name in self._resolver.names():
            self.warnings.append((line, f"{name}: is also the name of a machine; in these rules it means the service"))

    def _look_up_host(self, name: str, line: int, current_ids: Sequence[str]) -> None:
        found = [host for host in self._resolver.meanings(name) if host is not None]
        if len(found) > 1:
            candidates = " or ".join(map(_unique_name, found))
            signed = [entity for entity in found if entity.id in current_ids]
            if len(signed) == 1:
                found = signed
                message = f"{name}: could be {candidates}; it stays {_unique_name(signed[0])}, as in the current rules"
                self.warnings.append((line, message))
            else:
                self.mistakes.append((line, f"{name}: could be {candidates}; expected one of these"))
        elif not found:
            found = [host for host in self._hosts if host.id in current_ids]
            if found:
                message = f"{name}: is now called {found[0].name}; these rules still mean that machine"
                self.warnings.append((line, message))
            else:
                self.mistakes.append((line, self._unknown_name_error(name)))
        elif current_ids and found[0].id not in current_ids:
            self.rebound.append(name)
        self.ids[name] = tuple(entity.id for entity in found)

    def _unknown_name_error(self, name: str) -> str:
        """The message. A typo never suggests `all`, and rarely `internet` or `non-guests`: these allow much more."""
        close: list[str] = []
        if len(self.mistakes) < MAX_GUESSES:
            close += [f"tag:{name}" for host in self._hosts if name in host.tags]
            owners = (owner_of(host.tags) for host in self._hosts)
            close += [f"user:{name}" for owner in owners if owner and owner.name == name]
            if name in self._sites:
                close.append(f"site:{name}")
            if name in ("any", "everyone", "everybody"):
                close.append(ALL)
            close += get_close_matches(name, {*self._resolver.names(), *self._known_services} - {name}, 1)
            close += [f"the group {each}" for each in get_close_matches(name, self._rules.groups, 1)]
            close += get_close_matches(name, [INTERNET, NON_GUESTS], 1, cutoff=0.9)
        hint = f"did you mean {close[0]}?" if close else "expected a member that has joined, or a tag for later ones"
        return f"{name}: is no member, phone or group; {hint}"


def _unique_name(host: Entity) -> str:
    return host.alias if host.kind is Kind.DEVICE else host.id
