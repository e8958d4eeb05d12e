"""Runs `firewall-cmd`, and reads the zones and policies of firewalld. It knows nothing of meshes.

All functions raise `FirewalldError`. A `scope` selects the runtime configuration or the permanent one.
"""

import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from msgspec import Struct

from smeg.edges.system.commands import run

COMMAND_TIMEOUT = 20.0
"""In seconds. firewalld does not respond while it reloads."""
RUNTIME: Sequence[str] = ()
PERMANENT: Sequence[str] = ("--permanent",)


class FirewalldError(Exception):
    """firewalld has not done what was asked. The message says why."""


class PolicyInfo(Struct, frozen=True):
    rich_rules: frozenset[str] = frozenset()
    without_zone: tuple[str, ...] = ("ingress", "egress")
    """The directions that have no zone. Unless both have one, the policy applies to no packet."""


def firewall_cmd(*arguments: str) -> str:
    result = run(["firewall-cmd", *arguments], timeout=COMMAND_TIMEOUT)
    if not result.worked:
        raise FirewalldError(result.error)
    return result.output


def read_policy(name: str, scope: Sequence[str]) -> PolicyInfo | None:
    """None if there is no such policy."""
    try:
        listed = firewall_cmd(*scope, f"--info-policy={name}")
    except FirewalldError as error:
        if "INVALID_POLICY" in str(error):
            return None
        raise
    lines = [line.strip() for line in listed.splitlines()]
    rules = frozenset(line for line in lines if line.startswith("rule "))
    return PolicyInfo(rules, tuple(each for each in ("ingress", "egress") if f"{each}-zones:" in lines))


def zones_of_interfaces() -> dict[str, str]:
    sections = re.findall(r"^(\S+).*\n\s+interfaces: (.*)", firewall_cmd("--get-active-zones"), re.MULTILINE)
    return {interface: zone for zone, interfaces in sections for interface in interfaces.split()}


def has_unsaved_changes() -> bool:
    """Whether a reload would change any zone or policy that is in use, apart from the zones of interfaces."""
    options = ("--list-all-zones", "--list-all-policies")
    commands = [(*scope, option) for option in options for scope in (RUNTIME, PERMANENT)]
    # Each listing takes about a second.
    with ThreadPoolExecutor(len(commands)) as pool:
        listings = list(pool.map(lambda arguments: firewall_cmd(*arguments), commands))

    zones, saved_zones, policies, saved_policies = map(_parse_settings, listings)
    for running, permanent in ((zones, saved_zones), (policies, saved_policies)):
        if any(permanent.get(name) != settings for name, settings in running.items()):
            return True
    return False


def _parse_settings(listed: str) -> dict[str, list[list[str]]]:
    """The sorted settings of each zone or policy. Interfaces are omitted."""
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
