"""`smeg-cli doctor`: checks this host, its configuration and its daemon for problems that affect meshes.

This file gathers the facts: from the host, from the daemon if one runs, and from members that test this host's ports.
`smeg/answers/checkup.py` turns the facts into findings with advice.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from smeg.answers.checkup import Finding, State, findings
from smeg.answers.findings import DaemonFacts, Facts, MeshTest
from smeg.answers.port_check import HOW_TO_PERSIST, commands_to_open, own_ports, ports_found_closed
from smeg.cli.configuring import configured, default_config
from smeg.cli.parameters import config_option
from smeg.cli.program import UNHEALTHY, Ask, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.sudo import with_sudo_in_text
from smeg.cli.tables import Row, clean, coloured, object_of, rows_of
from smeg.config.configuration import Config
from smeg.config.keys import DEFAULT_GOSSIP_PORT
from smeg.edges.system.commands import find_program
from smeg.edges.system.firewall_advice import active_firewalls
from smeg.edges.system.host_facts import facts as host_facts
from smeg.edges.wireguard.programs import chosen
from smeg.edges.wireguard.speed import slow_version
from smeg.errors import LocalError, Problem, SmegError

_MAX_MEMBER_PORTS = 16
"""The most WireGuard ports of other members for which the firewall is checked."""
_MAX_PARALLEL_TESTS = 8
_COLOURS = {"good": "green", "warning": "yellow", "wrong": "red", "unknown": "blue"}


@click.command()
@config_option
@with_settings
def doctor(settings: CliSettings, config_file: Path | None) -> int:
    """Check this host for problems that affect a mesh.

    It checks WireGuard, IPv6, forwarding, ports, the clock, the MTU, the firewall, names and versions, and says how to
    fix what is wrong. It changes nothing, and works without smeg-node. As root it can check more. The exit status is 3
    if something is wrong; warnings do not count.
    """
    result = checkup(settings.ask, config_file)
    settings.show(result, _show_checks)
    return 0 if result["healthy"] else UNHEALTHY


def closed_ports(ask: Ask, code_port: int = 0) -> list[str]:
    """Commands that open the active firewall for other members. Empty if its rules show that the ports are open.

    `code_port` is the TCP port of a short code, if there is one. No member is asked to test the ports, because there
    may be no other member yet.
    """
    config, _ = _configuration(None)
    return commands_to_open(_with_firewalls(_gather_facts(ask, config, code_port), config), config)


def active_firewall(commands: list[str]) -> tuple[str, str]:
    """The name of the firewall that these commands change, and how to make the changes permanent if they are not."""
    firewall_of = {"firewall-cmd": "firewalld", "nft": "nftables", "ip6tables": "iptables"}
    programs = (command.partition(" ")[0].removesuffix("-legacy") for command in commands)
    names = list(dict.fromkeys(firewall_of.get(program, program) for program in programs))
    return " and ".join(names), "; ".join(HOW_TO_PERSIST[name] for name in names if name in HOW_TO_PERSIST)


def checkup(ask: Ask, config_file: Path | None) -> dict[str, Any]:
    """The results of all checks, and whether none of them found an error."""
    config, errors = _configuration(config_file)
    found = [Finding("config", State.WRONG, message, hint) for message, hint in errors]
    facts = _gather_facts(ask, config)
    facts = replace(facts, tests=_run_port_tests(ask, facts.daemon))
    found += findings(_with_firewalls(facts, config), config)
    healthy = not any(finding.state is State.WRONG for finding in found)
    checks = [{"check": f.topic, "state": f.state.value, "message": f.message, "hint": f.hint} for f in found]
    return {"healthy": healthy, "checks": checks}


def _gather_facts(ask: Ask, config: Config, code_port: int = 0) -> Facts:
    daemon, error, endpoint_hosts = _daemon_facts(ask)
    interfaces = [name for name, _ in daemon.tunnels] if daemon is not None else []
    return replace(
        host_facts(config, daemon, error, endpoint_hosts),
        program=find_program(chosen(config.wireguard_program)),
        slow_program=slow_version(config.wireguard_program, interfaces),
        code_port=code_port,
    )


def _with_firewalls(facts: Facts, config: Config) -> Facts:
    """Add what the active firewalls do with the ports of this host and of other members."""
    daemon = facts.daemon
    tunnels = [name for name, _ in daemon.tunnels] if daemon is not None else []
    udp_ports = daemon.member_ports[:_MAX_MEMBER_PORTS] if daemon is not None else ()
    others = [("tcp", DEFAULT_GOSSIP_PORT), *(("udp", port) for port in udp_ports or (config.wireguard_port,))]
    firewalls, read_errors = active_firewalls(
        own_ports(facts, config), ports_found_closed(facts, config), others, tunnels, facts.links
    )
    return replace(facts, firewalls=firewalls, firewall_errors=read_errors)


def _run_port_tests(ask: Ask, daemon: DaemonFacts | None) -> tuple[MeshTest, ...]:
    """Have members of each mesh send packets to this host. Takes five seconds if one of them does not answer."""

    def test(tunnel: tuple[str, int]) -> MeshTest:
        try:
            answer = ask("test-ports", {"mesh": meshes[tunnel[0]]})
        except SmegError:
            # The daemon is still starting, or is of an older release.
            return MeshTest(*tunnel)
        return MeshTest(*tunnel, tuple(rows_of(answer, "tests")), _texts(answer, "silent"), _texts(answer, "too_old"))

    if daemon is None or not daemon.backends & {"kernel", "userspace"}:
        # Without real interfaces, this host cannot receive the packets.
        return ()
    meshes = daemon.meshes
    with ThreadPoolExecutor(_MAX_PARALLEL_TESTS) as pool:
        return tuple(pool.map(test, daemon.tunnels))


def _configuration(config_file: Path | None) -> tuple[Config, list[tuple[str, str]]]:
    """The configuration. If it has an error, the defaults and the error."""
    try:
        return configured(config_file), []
    except LocalError as error:
        return default_config(), [(error.problem.message, error.problem.hint)]


def _daemon_facts(ask: Ask) -> tuple[DaemonFacts | None, Problem | None, list[str]]:
    """The daemon's description of itself, or the reason why there is none; and the hosts in the members' endpoints."""
    try:
        status = ask("status", {"mesh": None})
        meshes = rows_of(status, "meshes")
        members = [row for mesh in meshes for row in rows_of(ask("members", {"mesh": mesh.get("id", "")}), "members")]
    except SmegError as error:
        return None, error.problem, []
    dns = object_of(status, "names")
    dns_addresses, zones = _texts(dns, "served"), _texts(dns, "zones")
    others = (row for row in members if not row.get("self"))
    ports = {endpoint.rpartition(":")[2] for row in others for endpoint in _texts(row, "endpoints")}
    daemon = DaemonFacts(
        version=str(status.get("version", "")),
        gossip_port=_port(object_of(status, "gossip")),
        problems=_messages(status, "problems"),
        notes=_messages(status, "notes"),
        backends=frozenset(str(mesh["backend"]) for mesh in meshes if mesh.get("backend")),
        serves=dns_addresses,
        tunnels=tuple((str(mesh.get("interface")), _port(mesh)) for mesh in meshes),
        is_client=bool(meshes) and all(mesh.get("role") == "client" for mesh in meshes),
        member_ports=tuple(sorted(int(port) for port in ports if port.isdecimal())),
        zone=zones[0] if dns_addresses and zones else "",
        meshes={str(mesh.get("interface")): str(mesh.get("id", "")) for mesh in meshes},
    )
    hosts = (endpoint.rpartition(":")[0] for row in members for endpoint in _texts(row, "endpoints"))
    return daemon, None, [host for host in hosts if host and not host.startswith("[")]


def _texts(row: Row, name: str) -> tuple[str, ...]:
    value = row.get(name)
    return tuple(map(str, value)) if isinstance(value, list) else ()


def _port(row: Row) -> int:
    port = row.get("port")
    return port if isinstance(port, int) else 0


def _messages(status: Row, name: str) -> tuple[tuple[str, str], ...]:
    return tuple((str(row.get("message", "")), str(row.get("hint", ""))) for row in rows_of(status, name))


def _show_checks(result: Mapping[str, Any]) -> None:
    width = max(len(row["check"]) for row in result["checks"])
    for row in result["checks"]:
        state = coloured(f"{row['state']:7}", _COLOURS[row["state"]])
        lines = [clean(line) for line in row["message"].split("\n")]
        click.echo(f"{state}  {row['check'].ljust(width)}  {lines[0]}")
        for line in lines[1:]:
            click.echo(f"{' ' * (width + 11)}{line}")
        if row["hint"] and row["state"] != "good":
            click.echo(f"{' ' * (width + 11)}{coloured('fix', 'cyan')}: {clean(with_sudo_in_text(row['hint']))}")
    counts = Counter(row["state"] for row in result["checks"])
    click.echo("\n" + ", ".join(f"{counts[state]} {state}" for state in _COLOURS if counts[state]))
