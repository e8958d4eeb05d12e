"""`smeg-cli doctor`: checks this host, its configuration and its daemon, if one runs, for problems that affect
meshes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from smeg.cli.asking import Settings
from smeg.cli.configuring import configured, usual
from smeg.cli.program import UNHEALTHY, Ask, shared_options
from smeg.cli.tables import clean, painted, rows_of
from smeg.cli.typed_commands import with_typed_commands
from smeg.errors import LocalError, Problem, SmegError

if TYPE_CHECKING:
    from smeg.answers.findings import Daemon, Facts, Finding, MeshTest
    from smeg.config.configuration import Config

GOSSIP_PORT = 51800
"""The default TCP port for gossip."""
_MOST_PORTS = 16
"""The most WireGuard ports of other members for which the firewall is checked."""
_AT_ONCE = 8
"""The most meshes that are tested at the same time."""
_COLOURS = {"good": "green", "warning": "yellow", "wrong": "red", "unknown": "blue"}


@click.command()
@click.option("--config", "file", type=click.Path(path_type=Path), metavar="FILE",
              help="The configuration file. Default: the one that smeg-node reads.")  # fmt: skip
@shared_options
@click.make_pass_decorator(Settings, ensure=True)
def doctor(settings: Settings, file: Path | None) -> int:
    """Check this host for problems that affect a mesh.

    It looks at WireGuard, IPv6, forwarding, ports, the clock, the MTU, the firewall, names and versions, and says how
    to fix what is wrong. It changes nothing, and works without smeg-node. As root it can check more. The exit status is
    3 if something is wrong; warnings do not count.
    """
    found = checkup(settings.ask, file)
    settings.show(found, _view)
    return 0 if found["healthy"] else UNHEALTHY


def closed_ports(ask: Ask, codes: int = 0) -> list[str]:
    """Commands that open the active firewall for other members. Empty if its rules show that the ports are open.

    `codes` is the TCP port of a short code, if there is one. No member is asked to test the ports, because there may be
    no other member yet."""
    from smeg.answers.port_check import commands_to_open

    config, _ = _configuration(None)
    return commands_to_open(_with_firewalls(_facts(ask, config, codes), config), config)


def active_firewall(commands: list[str]) -> tuple[str, str]:
    """The name of the firewall that these commands change, and how to make the changes permanent if they are not."""
    from smeg.answers.port_check import HOW_TO_PERSIST

    called = {"firewall-cmd": "firewalld", "nft": "nftables", "ip6tables": "iptables"}
    programs = (command.partition(" ")[0].removesuffix("-legacy") for command in commands)
    names = list(dict.fromkeys(called.get(program, program) for program in programs))
    return " and ".join(names), "; ".join(HOW_TO_PERSIST[name] for name in names if name in HOW_TO_PERSIST)


def checkup(ask: Ask, file: Path | None) -> dict[str, Any]:
    """The results of all checks, and whether none of them found an error."""
    # Slow to import.
    from smeg.answers.checkup import Finding, State, findings

    config, wrong = _configuration(file)
    found = [Finding("config", State.WRONG, words, hint) for words, hint in wrong]
    seen = _facts(ask, config)
    found += findings(_with_firewalls(replace(seen, tests=_tests(ask, seen.daemon)), config), config)
    healthy = not any(finding.state is State.WRONG for finding in found)
    return {"healthy": healthy, "checks": [_row(finding) for finding in found]}


def _facts(ask: Ask, config: Config, codes: int = 0) -> Facts:
    from smeg.edges.system.commands import found as path_of
    from smeg.edges.system.host import facts
    from smeg.edges.wireguard.programs import chosen
    from smeg.edges.wireguard.speed import slow_version

    daemon, silent, names = _daemon(ask)
    interfaces = [name for name, _ in daemon.tunnels] if daemon is not None else []
    return replace(
        facts(config, daemon, silent, names),
        program=path_of(chosen(config.wireguard_program)),
        slow_program=slow_version(config.wireguard_program, interfaces),
        code_port=codes,
    )


def _with_firewalls(facts: Facts, config: Config) -> Facts:
    from smeg.answers.port_check import own_ports, ports_found_closed
    from smeg.edges.system.firewalls import active_firewalls

    daemon = facts.daemon
    tunnels = [name for name, _ in daemon.tunnels] if daemon is not None else []
    dialled = daemon.member_ports if daemon is not None else ()
    others = [("tcp", GOSSIP_PORT), *(("udp", port) for port in dialled[:_MOST_PORTS] or (config.wireguard_port,))]
    firewalls, unreadable = active_firewalls(
        own_ports(facts, config), ports_found_closed(facts, config), others, tunnels, facts.links
    )
    return replace(facts, firewalls=firewalls, firewall_errors=unreadable)


def _tests(ask: Ask, daemon: Daemon | None) -> tuple[MeshTest, ...]:
    """Have members of each mesh send packets to this host. Takes five seconds if one of them does not answer."""
    # Slow to import.
    from concurrent.futures import ThreadPoolExecutor

    from smeg.answers.findings import MeshTest

    def test(tunnel: tuple[str, int]) -> MeshTest:
        try:
            said = ask("test-ports", {"mesh": meshes[tunnel[0]]})
        except SmegError:
            # The daemon is still starting, or is of an older release.
            return MeshTest(*tunnel)
        silent, too_old = (tuple(map(str, said.get(key) or ())) for key in ("silent", "too_old"))
        return MeshTest(*tunnel, tuple(rows_of(said, "tests")), silent, too_old)

    if daemon is None or not daemon.backends & {"kernel", "userspace"}:
        # Without real interfaces, this host cannot receive the packets.
        return ()
    meshes = daemon.meshes
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        return tuple(pool.map(test, daemon.tunnels))


def _row(finding: Finding) -> dict[str, str]:
    return {
        "check": finding.topic,
        "state": finding.state.value,
        "message": finding.message,
        "hint": finding.hint,
    }


def _configuration(file: Path | None) -> tuple[Config, list[tuple[str, str]]]:
    """The configuration. If it has an error, the defaults and the error."""
    try:
        return configured(file), []
    except LocalError as error:
        return usual(), [(error.problem.message, error.problem.hint)]


def _daemon(ask: Ask) -> tuple[Daemon | None, Problem | None, list[str]]:
    """The daemon's description of itself, or the reason why there is none; and the hosts in the members' endpoints."""
    from smeg.answers.checkup import Daemon

    try:
        status = ask("status", {"mesh": None})
        meshes = rows_of(status, "meshes")
        members = {str(mesh.get("interface")): _members(ask, mesh) for mesh in meshes}
    except SmegError as error:
        return None, error.problem, []
    problems, notes = (
        tuple((str(row.get("message", "")), str(row.get("hint", ""))) for row in rows_of(status, key))
        for key in ("problems", "notes")
    )
    gossip = status.get("gossip")
    port = gossip.get("port") if isinstance(gossip, dict) else None
    backends = frozenset(backend for mesh in meshes if (backend := str(mesh.get("backend") or "")))
    names = status.get("names")
    served = names.get("served") if isinstance(names, dict) else None
    serves = tuple(map(str, served)) if isinstance(served, list) else ()
    zones = names.get("zones") if isinstance(names, dict) else None
    zone = str(zones[0]) if serves and isinstance(zones, list) and zones else ""
    tunnels = tuple((str(mesh.get("interface")), _port(mesh)) for mesh in meshes)
    ids = {str(mesh.get("interface")): str(mesh.get("id", "")) for mesh in meshes}
    client = bool(meshes) and all(mesh.get("role") == "client" for mesh in meshes)
    version, gossip_port = str(status.get("version", "")), port if isinstance(port, int) else 0
    hosts = [host for rows in members.values() for host in _hosts(rows)]
    others = (row for rows in members.values() for row in rows if not row.get("self"))
    dialled = tuple(sorted({port for row in others for port in _ports(row)}))
    own = Daemon(version, gossip_port, problems, notes, backends, serves, tunnels, client, dialled, zone, ids)
    return own, None, hosts


def _members(ask: Ask, mesh: Mapping[str, Any]) -> list[dict[str, Any]]:
    return rows_of(ask("members", {"mesh": str(mesh.get("id", ""))}), "members")


def _port(mesh: Mapping[str, Any]) -> int:
    """The UDP port of this node's WireGuard interface. Behind a router, other members may use another port."""
    port = mesh.get("port")
    return port if isinstance(port, int) else 0


def _ports(member: Mapping[str, Any]) -> list[int]:
    found = (str(one).rpartition(":")[2] for one in member.get("endpoints") or [])
    return [int(port) for port in found if port.isdecimal()]


def _hosts(members: list[dict[str, Any]]) -> list[str]:
    endpoints = [str(one) for row in members for one in row.get("endpoints") or []]
    # Only host names have to be looked up. There may be many addresses.
    return [host for one in endpoints if (host := one.rpartition(":")[0]) and not host.startswith("[")]


def _view(result: Mapping[str, Any]) -> None:
    width = max(len(row["check"]) for row in result["checks"])
    for row in result["checks"]:
        state = painted(f"{row['state']:7}", _COLOURS[row["state"]])
        lines = clean_lines(row["message"])
        click.echo(f"{state}  {row['check'].ljust(width)}  {lines[0]}")
        for line in lines[1:]:
            click.echo(f"{' ' * (width + 11)}{line}")
        if row["hint"] and row["state"] != "good":
            click.echo(f"{' ' * (width + 11)}{painted('fix', 'cyan')}: {clean(with_typed_commands(row['hint']))}")
    counts = Counter(row["state"] for row in result["checks"])
    click.echo("\n" + ", ".join(f"{counts[state]} {state}" for state in _COLOURS if counts[state]))


def clean_lines(text: str) -> list[str]:
    return [clean(line) for line in text.split("\n")] or [""]
