"""Resolves the names in new access rules to the ids of members, devices and meshes.

A name that the current rules use stays with its *holder*, even if that was renamed or is gone, unless the admin asks to
*rebind* it. A group or a service takes precedence over a member of the same name. So no member gains access, or
invalidates a rules file, by the names that it takes.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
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
    `current_names` are all names in the current rules.
    """

    def __init__(
        self,
        rules: Rules,
        entities: Sequence[Entity],
        meshes: Mapping[str, str],
        current: Names,
        former: Iterable[str],
        rebind: Collection[str],
        current_names: Iterable[str],
    ) -> None:
        self.ids: dict[str, tuple[str, ...]] = {}
        self.mistakes: Diagnostics = []
        self.warnings: Diagnostics = []
        self.rebound: list[str] = []
        """The names that now resolve to another node than in the current rules."""
        self.rebindable: list[str] = []
        """The names that stay with their holder, although another has them now."""
        self.services: set[str] = set()
        """The names that mean services. They get no ids, because they are signed as `site:NAME`."""
        self._rules = rules
        self._rebind = rebind
        self._known_services = service_names(entities)
        self._hosts = [entity for entity in entities if entity.kind in (Kind.MEMBER, Kind.DEVICE)]
        self._hosts_by_id = {host.id: host for host in self._hosts}
        self._sites = {entity.site for entity in entities}
        # A service is signed as `site:NAME`, so that is all that remains of a removed one.
        dropped = {name for name in current_names if name.startswith("site:") and name not in rules.lines}
        former_services = {name.removeprefix("site:") for name in dropped} - self._sites - current.keys()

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
                self._warn_of_keyword(line)
            elif name.startswith("mesh:"):
                self._look_up_mesh(name, line, meshes, current.get(name, ()))
            elif current.get(name) and name not in rebind and not name.startswith(PREFIXES):
                self._keep_host(name, line, current[name])
            elif name in self._known_services:
                self._look_up_service(name, line, current.get(name, ()))
            elif name in former_services and name not in rebind:
                self._keep_service(name, line)
            elif not name.startswith(PREFIXES):
                self._look_up_host(name, line, current.get(name, ()))

    def _warn_of_keyword(self, line: int) -> None:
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
        is_another_mesh = bool(prefixes and current_ids) and set(prefixes) != set(current_ids)
        if is_another_mesh and name not in self._rebind:
            prefixes = []
            self._warn_of_namesake(name, line, "stays the mesh that the current rules mean", "the other one")
        elif is_another_mesh:
            self.rebound.append(name)
        self.ids[name] = tuple(prefixes or current_ids)
        if not self.ids[name]:
            expected = "one that `smeg-cli list-meshes` shows, or a bridged mesh's prefix from `smeg-cli routes`"
            self.mistakes.append((line, f"{name}: this node is in no such mesh; expected {expected}"))

    def _keep_host(self, name: str, line: int, ids: Sequence[str]) -> None:
        self.ids[name] = tuple(ids)
        holder = self._hosts_by_id.get(ids[0])
        meanings = self._hosts_called(name)
        if holder is None:
            fate = "its machine is gone, so it matches nobody"
        elif holder not in meanings:
            fate = f"is now called {holder.name}; these rules still mean that machine"
        else:
            fate = ""

        if name in self._known_services:
            self._warn_of_namesake(name, line, fate or "stays a machine, as in the current rules", "the service")
        elif fate and meanings:
            self._warn_of_namesake(name, line, fate, f"the new {name}")
        elif fate:
            self.warnings.append((line, f"{name}: {fate}"))
        elif holder is not None and len(meanings) > 1:
            candidates = " or ".join(map(_unique_name, meanings))
            message = f"{name}: could be {candidates}; it stays {_unique_name(holder)}, as in the current rules"
            self.warnings.append((line, message))

    def _keep_service(self, name: str, line: int) -> None:
        self.services.add(name)
        if self._hosts_called(name):
            self._warn_of_namesake(name, line, "its service is gone, so it matches nothing", "the machine")

    def _warn_of_namesake(self, name: str, line: int, fate: str, namesake: str) -> None:
        self.rebindable.append(name)
        self.warnings.append((line, f"{name}: {fate}; to mean {namesake}, add --rebind {name}"))

    def _look_up_service(self, name: str, line: int, current_ids: Sequence[str]) -> None:
        self.services.add(name)
        if current_ids:
            self.rebound.append(name)
        if name in self._resolver.names():
            self.warnings.append((line, f"{name}: is also the name of a machine; in these rules it means the service"))

    def _look_up_host(self, name: str, line: int, current_ids: Sequence[str]) -> None:
        found = self._hosts_called(name)
        if len(found) > 1:
            expected = "one of these, or `smeg-cli forget` for an old one" if current_ids else "one of these"
            self.mistakes.append(
                (line, f"{name}: could be {' or '.join(map(_unique_name, found))}; expected {expected}")
            )
        elif not found:
            self.mistakes.append((line, self._unknown_name_error(name)))
        elif current_ids and found[0].id not in current_ids:
            self.rebound.append(name)
        self.ids[name] = tuple(entity.id for entity in found)

    def _hosts_called(self, name: str) -> list[Entity]:
        return [host for host in self._resolver.meanings(name) if host is not None]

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
