"""Makes firewalld accept the packets that this host forwards for members, through a dedicated policy.

firewalld lets no other process change its nftables rules. The policy is for forwarded packets only: access to local
services and the zone of each interface do not change. firewalld learns of a new policy only when it is reloaded, which
would undo changes that were never made permanent. So the policy is empty and permanent, and its rules come and go with
the meshes. An `Opening` describes the traffic to accept for one mesh interface and IP version.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import product

from smeg.edges.system import root_helper
from smeg.edges.system.commands import run
from smeg.edges.system.root_requests import EnsurePolicy, PolicyOpening
from smeg.model.host_setup.firewall_openings import Opening
from smeg.prefixes import Network, collapse_networks

POLICY = "smegmesh"
_CREATE_POLICY_ARGUMENTS = (
    ["--permanent", f"--new-policy={POLICY}"],
    ["--permanent", f"--policy={POLICY}", "--add-ingress-zone=ANY"],
    ["--permanent", f"--policy={POLICY}", "--add-egress-zone=ANY"],
)
RELOAD = "--reload"
_COMMAND_TIMEOUT = 20.0
"""The timeout of one `firewall-cmd`, in seconds. firewalld does not respond while it reloads."""
_POLICY_SECONDS = 6 * _COMMAND_TIMEOUT
"""The time that the root helper has for all commands of one `Policy.ensure`."""
_MAX_RULES = 256
"""firewalld becomes slow with many rules. Further ones are left to the user."""


class Policy:
    """Manages the runtime rich rules of smegmesh's policy. Permanent rules in it are the user's, and stay."""

    def __init__(self) -> None:
        self._owned: set[str] = set()
        """The rules that this process is responsible for. Obsolete ones stay until they are no longer listed."""
        self._missing: dict[Opening, list[str]] = {}
        self._without_zone: set[str] = set()

    def ensure(self, openings: Collection[Opening], manage: bool, is_alone: bool) -> str:
        """Accept exactly the traffic in `openings`, or only find the missing rules if not `manage`. Returns an error
        message, which is empty on success.

        Rich rules have no comments, so leftovers are removed only if no other daemon runs on this host (`is_alone`)."""
        needed = {opening: rules_for(opening, openings) for opening in openings}
        wanted: list[str] = []
        if manage:
            wanted = list(dict.fromkeys(rule for rules in needed.values() for rule in rules))
        present, error = self._set_rules(set(wanted[:_MAX_RULES]), remove_unknown=manage and is_alone)

        self._missing = {}
        for opening, rules in needed.items():
            self._missing[opening] = [rule for rule in rules if rule not in present]

        interfaces = {opening.interface for opening, rules in needed.items() if rules}
        zone_error = self._ensure_zones(interfaces, manage)
        return error or zone_error

    def _ensure_zones(self, interfaces: Collection[str], manage: bool) -> str:
        """firewalld 2 applies policies only between interfaces that were added to a zone. Returns the first error."""
        zoneless = [interface for interface in sorted(interfaces) if not _is_in_zone(interface)]
        errors: dict[str, str] = {}
        if manage:
            for interface in zoneless:
                if error := _add_to_zone(interface):
                    errors[interface] = error
            zoneless = list(errors)
        self._without_zone = set(zoneless) if zoneless and _requires_explicit_zones() else set()
        return next(iter(errors.values()), "")

    def commands_for_user(self, opening: Opening) -> list[str]:
        """The commands that add permanently what the last `ensure` has left missing for an opening."""
        missing = self._missing.get(opening)
        interface = opening.interface
        found = _commands_for_rules(missing) if missing else []
        if interface in self._without_zone:
            found.append(f"firewall-cmd --permanent --zone={zone_of(interface)} --add-interface={interface}")
        return [*found, f"firewall-cmd {RELOAD}"] if found else []

    def _set_rules(self, wanted: set[str], remove_unknown: bool) -> tuple[set[str], str]:
        """Returns the rules that the policy has afterwards, and an error message."""
        listing = [f"--policy={POLICY}", "--list-rich-rules"]
        listed = run(["firewall-cmd", *listing], timeout=_COMMAND_TIMEOUT)
        if not listed.worked:
            is_policy_missing = "INVALID_POLICY" in listed.error
            if not wanted:
                is_gone = is_policy_missing or "not running" in listed.error
                may_have_leftovers = bool(self._owned) and not is_gone
                return set(), listed.error if may_have_leftovers else ""
            error = _create_policy() if is_policy_missing else listed.error
            if error:
                return set(), error

        present = _parse_rules(listed.output)
        obsolete = (present & self._owned) - wanted
        unknown = present - self._owned - wanted
        if remove_unknown and unknown:
            permanent = run(["firewall-cmd", "--permanent", *listing], timeout=_COMMAND_TIMEOUT)
            if permanent.worked:
                obsolete |= unknown - _parse_rules(permanent.output)

        to_add = wanted - present
        to_keep = self._owned & wanted
        self._owned = to_add | to_keep | obsolete
        # One command cannot both add and remove rules. Adding comes first, so that no packet is dropped in between.
        if error := _change_rules("--add-rich-rule", to_add):
            return present, error
        error = _change_rules("--remove-rich-rule", obsolete)
        return present | wanted, error


class PolicyInHelper:
    """A proxy for the `Policy` in the root helper, because firewalld accepts changes only from root."""

    def __init__(self) -> None:
        self._commands: dict[Opening, list[str]] = {}

    def ensure(self, openings: Collection[Opening], manage: bool, is_alone: bool) -> str:
        """Raises `LocalError` (`helper-failed`)."""
        request = EnsurePolicy([_for_helper(opening) for opening in openings], manage, is_alone)
        error, commands = root_helper.ask(request, tuple[str, list[list[str]]], _POLICY_SECONDS)
        self._commands = dict(zip(openings, commands, strict=True))
        return error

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


def _change_rules(option: str, rules: Collection[str]) -> str:
    if not rules:
        return ""
    changes = [f"{option}={rule}" for rule in sorted(rules)]
    return run(["firewall-cmd", f"--policy={POLICY}", *changes], timeout=_COMMAND_TIMEOUT).error


def _is_in_zone(interface: str) -> bool:
    return run(["firewall-cmd", f"--get-zone-of-interface={interface}"], timeout=_COMMAND_TIMEOUT).worked


def _requires_explicit_zones() -> bool:
    version = run(["firewall-cmd", "--version"], timeout=_COMMAND_TIMEOUT).output
    return not version.startswith(("0.", "1."))


def _add_to_zone(interface: str) -> str:
    """Add an interface to the default zone, whose rules apply to it anyway. Returns an error message, or nothing."""
    return run(["firewall-cmd", f"--add-interface={interface}"], timeout=_COMMAND_TIMEOUT).error


def _commands_for_rules(rules: Iterable[str]) -> list[str]:
    exists = run(["firewall-cmd", "--permanent", f"--info-policy={POLICY}"]).worked
    create = [] if exists else [f"firewall-cmd {' '.join(arguments)}" for arguments in _CREATE_POLICY_ARGUMENTS]
    added = " ".join(f"--add-rich-rule='{rule}'" for rule in rules)
    return [*create, f"firewall-cmd --permanent --policy={POLICY} {added}"]


def zone_of(interface: str) -> str:
    assigned = run(["firewall-cmd", f"--get-zone-of-interface={interface}"]).output.strip()
    return assigned or run(["firewall-cmd", "--get-default-zone"]).output.strip()


def _parse_rules(listed: str) -> set[str]:
    """The rules that firewalld lists. An empty line stands for none, and firewalld 2 refuses to remove it as a rule."""
    return {line.strip() for line in listed.splitlines() if line.strip()}


def _create_policy() -> str:
    """Create the permanent policy, and reload firewalld if that is safe. Returns an error message, or nothing."""
    if not run(["firewall-cmd", "--permanent", f"--info-policy={POLICY}"]).worked:
        for arguments in _CREATE_POLICY_ARGUMENTS:
            if error := run(["firewall-cmd", *arguments]).error:
                return error

    if _has_unsaved_changes():
        return "firewalld has to be reloaded, which would undo changes that were not made permanent"
    zones = _zones_of_interfaces()
    if error := run(["firewall-cmd", RELOAD], timeout=_COMMAND_TIMEOUT).error:
        return error

    # A reload forgets the zones of interfaces, unless they are permanent or NetworkManager knows them.
    forgotten = zones.items() - _zones_of_interfaces().items()
    for interface, zone in sorted(forgotten):
        if error := run(["firewall-cmd", f"--zone={zone}", f"--change-interface={interface}"]).error:
            return error
    return ""


def _zones_of_interfaces() -> dict[str, str]:
    listed = run(["firewall-cmd", "--get-active-zones"]).output
    sections = re.findall(r"^(\S+).*\n\s+interfaces: (.*)", listed, re.MULTILINE)
    return {interface: zone for zone, interfaces in sections for interface in interfaces.split()}


def _has_unsaved_changes() -> bool:
    """Whether a reload would change any zone or policy that is in use. True if that is unknown."""
    options = ("--list-all-zones", "--list-all-policies")
    commands = [["firewall-cmd", *scope, option] for option in options for scope in ([], ["--permanent"])]
    # Each listing takes about a second.
    with ThreadPoolExecutor(len(commands)) as pool:
        listings = list(pool.map(partial(run, timeout=_COMMAND_TIMEOUT), commands))
    if not all(listing.worked for listing in listings):
        return True

    zones, saved_zones, policies, saved_policies = (_parse_settings(listing.output) for listing in listings)
    for running, permanent in ((zones, saved_zones), (policies, saved_policies)):
        if any(permanent.get(name) != settings for name, settings in running.items()):
            return True
    return False


def _parse_settings(listed: str) -> dict[str, list[list[str]]]:
    """The sorted settings of each zone or policy. Interfaces are omitted, because `_create_policy` restores them."""
    found = {}
    for section in re.split(r"\n(?=\S)", listed.strip()):
        heading, *lines = section.split("\n")
        settings: list[list[str]] = []
        for words in map(str.split, lines):
            if not words or words[0] == "interfaces:":
                continue
            # The order of words matters in a rich rule, but not in a list such as `services: ssh dns`.
            settings.append(words if words[0] == "rule" else sorted(words))
        name, _, _ = heading.partition(" ")
        found[name] = sorted(settings)
    return found


def _rich_rule(source: Network, to: Network | None) -> str:
    # Spelled as firewalld lists it, so that the two can be compared.
    destination = f' destination address="{to}"' if to is not None else ""
    return f'rule family="ipv{source.version}" source address="{source}"{destination} accept'
