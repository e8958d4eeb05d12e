"""Makes firewalld accept the packets that this host forwards for members, through a dedicated policy.

firewalld lets no other process change its nftables rules. The policy is for forwarded packets only: access to local
services and the zone of each interface do not change. firewalld learns of a new policy only when it is reloaded, which
would undo changes that were never made permanent. So the policy is empty and permanent, and its rules come and go with
the meshes. An `Opening` describes the traffic to accept for one mesh interface and IP version.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import product

from smeg.edges.firewalls.firewall_cmd import (
    COMMAND_TIMEOUT,
    PERMANENT,
    RUNTIME,
    FirewalldError,
    PolicyInfo,
    firewall_cmd,
    has_unsaved_changes,
    read_policy,
    zones_of_interfaces,
)
from smeg.edges.system import root_helper
from smeg.edges.system.commands import run
from smeg.edges.system.root_requests import EnsurePolicy, PolicyOpening
from smeg.model.host_setup.firewall_openings import Opening
from smeg.util.prefixes import Network, collapse_networks

POLICY = "smegmesh"
RELOAD = "--reload"
_POLICY_SECONDS = 6 * COMMAND_TIMEOUT
"""The time that the root helper has for all commands of one `Policy.ensure`."""
_MAX_RULES = 256
"""firewalld becomes slow with many rules. Further ones are left to the user."""


class Policy:
    """Manages the runtime rich rules of smegmesh's policy. Permanent rules in it are the user's, and stay."""

    def __init__(self) -> None:
        self._owned: set[str] = set()
        """The rules that this process is responsible for. Obsolete ones stay until they are no longer listed."""
        self._in_force: frozenset[str] = frozenset()
        """The rules that are known to apply."""
        self._needed: dict[Opening, list[str]] = {}
        self._without_zone: set[str] = set()
        self._zones_to_restore: dict[str, str] = {}
        """By interface, the zone that it had before a reload."""

    def ensure(self, openings: Collection[Opening], manage: bool, is_alone: bool) -> None:
        """Accept exactly the traffic in `openings`, or only find the missing rules if not `manage`. Raises the first
        `FirewalldError`, after all independent steps. The next call takes the steps that are still missing.

        Rich rules have no comments, so leftovers are removed only if no other daemon runs on this host (`is_alone`)."""
        self._needed = {opening: rules_for(opening, openings) for opening in openings}
        wanted: list[str] = []
        if manage:
            wanted = list(dict.fromkeys(rule for rules in self._needed.values() for rule in rules))
        interfaces = {opening.interface for opening, rules in self._needed.items() if rules}

        errors: list[FirewalldError] = []
        with _collecting(errors):
            self._set_rules(set(wanted[:_MAX_RULES]), remove_unknown=manage and is_alone)
        with _collecting(errors):
            self._restore_zones()

        # firewalld 2 applies policies only between interfaces that were added to a zone.
        zoneless = {interface for interface in interfaces if not _is_in_zone(interface)}
        if manage:
            for interface in sorted(zoneless):
                with _collecting(errors):
                    firewall_cmd(f"--add-interface={interface}")  # The rules of the default zone apply to it anyway.
                    zoneless.remove(interface)
        self._without_zone = zoneless if zoneless and _requires_explicit_zones() else set()
        if errors:
            raise errors[0]

    def commands_for_user(self, opening: Opening) -> list[str]:
        """The commands that add permanently what the last `ensure` has left missing for an opening."""
        missing = [rule for rule in self._needed.get(opening, ()) if rule not in self._in_force]
        interface = opening.interface
        found = _commands_for_rules(missing) if missing else []
        if interface in self._without_zone:
            found.append(f"firewall-cmd --permanent --zone={zone_of(interface)} --add-interface={interface}")
        return [*found, f"firewall-cmd {RELOAD}"] if found else []

    def _set_rules(self, wanted: set[str], remove_unknown: bool) -> None:
        self._in_force = frozenset()
        policy = self._read(is_needed=bool(wanted), may_have_leftovers=bool(self._owned) or remove_unknown)
        if wanted and (policy is None or policy.without_zone):
            policy = self._complete(policy)
        if policy is None:
            return

        present = policy.rich_rules
        if not policy.without_zone:
            self._in_force = present
        to_add = wanted - present
        obsolete = (self._owned & present) - wanted
        unknown = present - self._owned - wanted
        self._owned = to_add | (self._owned & wanted) | obsolete
        # One command cannot both add and remove rules. Adding comes first, so that no packet is dropped in between.
        _change_rules("--add-rich-rule", to_add)
        self._in_force |= wanted
        _change_rules("--remove-rich-rule", obsolete)

        if remove_unknown and unknown:
            saved = read_policy(POLICY, PERMANENT) or PolicyInfo()
            _change_rules("--remove-rich-rule", unknown - saved.rich_rules)

    def _read(self, is_needed: bool, may_have_leftovers: bool) -> PolicyInfo | None:
        """The runtime policy. A failure to read it matters only if there may be rules to add or to remove."""
        try:
            return read_policy(POLICY, RUNTIME)
        except FirewalldError as error:
            has_lost_rules = "not running" in str(error)
            if is_needed or (may_have_leftovers and not has_lost_rules):
                raise
            return None

    def _complete(self, running: PolicyInfo | None) -> PolicyInfo:
        """Take the steps that the policy still lacks, first in the permanent configuration. Returns the result."""
        for arguments in _missing_steps(read_policy(POLICY, PERMANENT), PERMANENT):
            firewall_cmd(*arguments)
        if running is None:
            self._reload()
            return PolicyInfo(without_zone=())
        for arguments in _missing_steps(running, RUNTIME):
            firewall_cmd(*arguments)
        return PolicyInfo(running.rich_rules, without_zone=())

    def _reload(self) -> None:
        if has_unsaved_changes():
            raise FirewalldError("firewalld has to be reloaded, which would undo changes that were not made permanent")
        # A command that times out may still take effect, so this is recorded first.
        self._zones_to_restore = zones_of_interfaces() | self._zones_to_restore
        firewall_cmd(RELOAD)

    def _restore_zones(self) -> None:
        """A reload forgets the zones of interfaces, unless they are permanent or NetworkManager knows them."""
        if not self._zones_to_restore:
            return
        forgotten = self._zones_to_restore.items() - zones_of_interfaces().items()
        self._zones_to_restore = dict(forgotten)
        for interface, zone in sorted(forgotten):
            firewall_cmd(f"--zone={zone}", f"--change-interface={interface}")
            del self._zones_to_restore[interface]


class PolicyInHelper:
    """A proxy for the `Policy` in the root helper, because firewalld accepts changes only from root."""

    def __init__(self) -> None:
        self._commands: dict[Opening, list[str]] = {}

    def ensure(self, openings: Collection[Opening], manage: bool, is_alone: bool) -> None:
        """Raises `FirewalldError` and `LocalError` (`helper-failed`)."""
        request = EnsurePolicy([_for_helper(opening) for opening in openings], manage, is_alone)
        error, commands = root_helper.ask(request, tuple[str | None, list[list[str]]], _POLICY_SECONDS)
        self._commands = dict(zip(openings, commands, strict=True))
        if error:
            raise FirewalldError(error)

    def commands_for_user(self, opening: Opening) -> list[str]:
        return self._commands.get(opening, [])


def _for_helper(opening: Opening) -> PolicyOpening:
    behind = tuple(map(str, opening.behind))
    routed = tuple(map(str, opening.routed))
    return PolicyOpening(opening.interface, opening.family, opening.between_members, opening.beyond, behind, routed)


def rules_for(opening: Opening, openings: Iterable[Opening]) -> list[str]:
    """The rich rules that accept the packets of one opening. They cannot match interfaces, so they name the networks
    that are `routed` through them. `openings` provides those of all meshes."""
    own_networks = _collapsed(opening.routed)
    pairs: list[tuple[Network, Network | None]] = []  # (source, destination), where None means any.
    if opening.between_members:
        routed = [network for other in openings if other.family == opening.family for network in other.routed]
        all_mesh_networks = _collapsed(routed)
        pairs += [*product(all_mesh_networks, own_networks), *product(own_networks, all_mesh_networks)]
        if any(network.prefixlen == 0 for network in routed):  # `_collapsed` has dropped this default route.
            pairs += product(own_networks, [None])
    if opening.beyond:  # From members to networks outside the meshes.
        pairs += product(own_networks, [None])
    pairs += product(_collapsed(opening.behind), own_networks)  # From shared subnets into the mesh.

    # A rule for any destination makes the other rules for the same source redundant.
    to_anywhere = {source for source, to in pairs if to is None}
    needed = (_rich_rule(source, to) for source, to in pairs if to is None or source not in to_anywhere)
    return list(dict.fromkeys(needed))


def _collapsed(networks: Collection[Network]) -> list[Network]:
    """The fewest networks with the same addresses, without default routes."""
    return collapse_networks([each for each in networks if each.prefixlen > 0])


def _change_rules(option: str, rules: Collection[str]) -> None:
    if rules:
        firewall_cmd(f"--policy={POLICY}", *(f"{option}={rule}" for rule in sorted(rules)))


def _is_in_zone(interface: str) -> bool:
    return run(["firewall-cmd", f"--get-zone-of-interface={interface}"], timeout=COMMAND_TIMEOUT).worked


def _requires_explicit_zones() -> bool:
    version = run(["firewall-cmd", "--version"], timeout=COMMAND_TIMEOUT).output
    return not version.startswith(("0.", "1."))


def _missing_steps(policy: PolicyInfo | None, scope: Sequence[str]) -> list[list[str]]:
    """The arguments of the commands that create a policy, or complete it. Zones that the user has chosen stay."""
    steps = [[*scope, f"--new-policy={POLICY}"]] if policy is None else []
    for direction in (policy or PolicyInfo()).without_zone:
        steps.append([*scope, f"--policy={POLICY}", f"--add-{direction}-zone=ANY"])
    return steps


def _commands_for_rules(rules: Iterable[str]) -> list[str]:
    saved = None
    with suppress(FirewalldError):  # The user then gets all steps.
        saved = read_policy(POLICY, PERMANENT)
    create = [f"firewall-cmd {' '.join(arguments)}" for arguments in _missing_steps(saved, PERMANENT)]
    added = " ".join(f"--add-rich-rule='{rule}'" for rule in rules)
    return [*create, f"firewall-cmd --permanent --policy={POLICY} {added}"]


@contextmanager
def _collecting(errors: list[FirewalldError]) -> Iterator[None]:
    try:
        yield
    except FirewalldError as error:
        errors.append(error)


def zone_of(interface: str) -> str:
    assigned = run(["firewall-cmd", f"--get-zone-of-interface={interface}"]).output.strip()
    return assigned or run(["firewall-cmd", "--get-default-zone"]).output.strip()


def _rich_rule(source: Network, to: Network | None) -> str:
    # Spelled as firewalld lists it, so that the two can be compared.
    destination = f' destination address="{to}"' if to is not None else ""
    return f'rule family="ipv{source.version}" source address="{source}"{destination} accept'
