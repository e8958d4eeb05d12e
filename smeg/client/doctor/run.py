"""Gathers the facts for `smeg-cli doctor`: from the host, the daemon, and members that probe this host's ports.

`smeg/client/doctor/checks.py` turns them into findings. `smeg-cli up` reuses the firewall and LAN-only checks.
"""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TypedDict

from smeg.client.codes.code_offering import is_code_pending
from smeg.client.configuring import config_or_defaults, default_config, load_config
from smeg.client.doctor.checks import check_host
from smeg.client.doctor.findings import DaemonFacts, Facts, Finding, MeshPortTest, State
from smeg.client.doctor.firewall_advice import active_firewalls
from smeg.client.doctor.host_facts import collect_facts
from smeg.client.doctor.lan_only_meshes import lan_only_warning
from smeg.client.doctor.port_check import commands_to_open, own_ports, ports_found_closed
from smeg.commands.declaration import Ask
from smeg.commands.members import MEMBERS, MemberList, MemberRow
from smeg.commands.meshes import TEST_PORTS
from smeg.commands.node import STATUS, Status
from smeg.config.configuration import Config
from smeg.documents.endpoints import may_be_public_ipv4, parse_endpoint
from smeg.edges.system.commands import find_program
from smeg.edges.wireguard.programs import choose_program
from smeg.edges.wireguard.version_check import slow_version
from smeg.errors import LocalError, SmegError
from smeg.problems.host import NO_FORWARDING
from smeg.util.replacing import replace
from smeg.wire.ports import DEFAULT_GOSSIP_PORT, peer_ports

_MAX_MEMBER_PORTS = 16
"""The maximum number of other members' WireGuard ports for which the outgoing firewall rules are checked."""
_MAX_PARALLEL_TESTS = 8


class CheckRow(TypedDict):
    check: str
    state: str
    message: str
    hint: str


class Checkup(TypedDict):
    healthy: bool
    checks: list[CheckRow]


def run_checks(ask: Ask, config_file: Path | None) -> Checkup:
    results: list[Finding] = []
    try:
        config = load_config(config_file)
    except LocalError as error:
        config = default_config()
        results = [Finding("config", State.WRONG, error.problem.message, error.problem.hint)]

    facts = _gather_facts(ask, config)
    facts = replace(facts, tests=_run_port_tests(ask, facts.daemon))
    results += check_host(_with_firewalls(facts, config), config)
    healthy = not any(finding.state is State.WRONG for finding in results)
    checks = [CheckRow(check=f.topic, state=f.state.value, message=f.message, hint=f.hint) for f in results]
    return {"healthy": healthy, "checks": checks}


def commands_to_open_ports(ask: Ask, invitation_port: int = 0) -> list[str]:
    """The commands that open the active firewall for other members, judged by its rules alone, because there may be no
    member yet to probe it. `invitation_port` is the TCP port that serves an invitation code, or 0."""
    config = config_or_defaults()
    return commands_to_open(_with_firewalls(_gather_facts(ask, config, invitation_port), config), config)


def lan_only_hint(ask: Ask, mesh: str, name: str, others_exist: bool) -> str:
    """A warning with advice if the mesh works only within one LAN. Empty otherwise, and also if `others_exist` but the
    daemon does not know those members yet."""
    members = ask(MEMBERS({"mesh": mesh}))["members"]
    if others_exist and len(members) < 2:
        return ""
    return "; ".join(lan_only_warning(name, members, config_or_defaults()) or ())


def _gather_facts(ask: Ask, config: Config, invitation_port: int = 0) -> Facts:
    try:
        status = ask(STATUS({"mesh": None}))
        # A paused mesh has neither members nor an interface to check.
        status["meshes"] = [mesh for mesh in status["meshes"] if mesh["state"] != "paused"]
        member_lists = [ask(MEMBERS({"mesh": mesh["id"]})) for mesh in status["meshes"]]
    except SmegError as error:
        facts = collect_facts(config, daemon=None, daemon_error=error.problem, names=[])
    else:
        daemon = _daemon_facts(config, status, member_lists)
        names = [] if config.proxy else _endpoint_hosts(member_lists)  # The proxy resolves them.
        facts = collect_facts(config, daemon, daemon_error=None, names=names)

    program = find_program(choose_program(config.wireguard_program))
    slow = slow_version(config.wireguard_program, facts.daemon.wireguard_versions if facts.daemon else ())
    return replace(facts, program=program, slow_wireguard_go=slow, invitation_port=invitation_port)


def _with_firewalls(facts: Facts, config: Config) -> Facts:
    """Add whether the active firewalls allow this host's ports, and outgoing packets to other members."""
    daemon = facts.daemon
    interfaces = [interface for interface, _ in daemon.tunnels] if daemon is not None else []
    udp_ports = daemon.member_ports[:_MAX_MEMBER_PORTS] if daemon is not None else ()
    outgoing_ports = peer_ports(DEFAULT_GOSSIP_PORT, udp_ports or (config.wireguard_port,))
    ports = own_ports(facts, config)
    closed_ports = ports_found_closed(facts, config)
    firewalls, read_errors = active_firewalls(ports, closed_ports, outgoing_ports, interfaces, facts.links)
    return replace(facts, firewalls=firewalls, firewall_errors=read_errors)


def _run_port_tests(ask: Ask, daemon: DaemonFacts | None) -> tuple[MeshPortTest, ...]:
    """Ask members of each mesh to probe this host's ports. Takes five seconds if one of them does not respond."""
    if daemon is None or not daemon.backends & {"kernel", "userspace"}:
        # Without real interfaces, this host cannot receive the packets.
        return ()
    with ThreadPoolExecutor(_MAX_PARALLEL_TESTS) as pool:
        tests = [pool.submit(_test_port, ask, daemon.meshes[iface], iface, port) for iface, port in daemon.tunnels]
        return tuple(test.result() for test in tests)


def _test_port(ask: Ask, mesh: str, interface: str, port: int) -> MeshPortTest:
    try:
        response = ask(TEST_PORTS({"mesh": mesh}))
    except SmegError:  # The daemon is still starting.
        return MeshPortTest(interface, port)
    return MeshPortTest(interface, port, tuple(response["tests"]), tuple(response["silent"]))


def _endpoint_hosts(member_lists: list[MemberList]) -> list[str]:
    """The host names and IPv4 addresses in the members' endpoints."""
    members = (row for each in member_lists for row in each["members"])
    hosts = (endpoint.rpartition(":")[0] for row in members for endpoint in row["endpoints"])
    return [host for host in hosts if host and not host.startswith("[")]


def _daemon_facts(config: Config, status: Status, member_lists: list[MemberList]) -> DaemonFacts:
    meshes = status["meshes"]
    by_mesh = [(mesh, each["members"]) for mesh, each in zip(meshes, member_lists, strict=True)]
    problems = status["problems"]
    hints_by_code = {each["code"]: each["hint"] for each in problems}

    dns = status.get("names")
    dns_addresses = tuple(dns["served"]) if dns else ()
    zones = dns["zones"] if dns else []

    other_members = (row for _, rows in by_mesh for row in rows if not row["self"])
    member_ports = {endpoint.rpartition(":")[2] for row in other_members for endpoint in row["endpoints"]}
    lan_only = (lan_only_warning(mesh["name"], rows, config) for mesh, rows in by_mesh)
    wireguard_versions = (mesh.get("wireguard_version") for mesh in meshes)
    own_wireguard_ports = (mesh["port"] for mesh in meshes)

    return DaemonFacts(
        version=status["version"],
        gossip_port=status["gossip"]["port"],
        problems=tuple((each["message"], each["hint"]) for each in problems),
        notes=tuple((each["message"], each["hint"]) for each in status["notes"]),
        backends=frozenset(str(mesh["backend"]) for mesh in meshes if mesh["backend"]),
        dns_addresses=dns_addresses,
        tunnels=tuple((mesh["interface"], mesh["port"] or 0) for mesh in meshes),
        is_client=bool(meshes) and all(mesh["role"] == "client" for mesh in meshes),
        has_public_peers=all(any(map(_is_other_public_peer, rows)) for _, rows in by_mesh),
        has_devices=any(map(_has_own_devices, member_lists)),
        member_ports=tuple(sorted(int(port) for port in member_ports if port.isdecimal())),
        zone=zones[0] if dns_addresses and zones else "",
        meshes={mesh["interface"]: mesh["id"] for mesh in meshes},
        privileges=status.get("rights"),
        wireguard_versions=tuple(str(version) for version in wireguard_versions if version),
        lan_only_warnings=tuple(filter(None, lan_only)),
        code_ports=tuple(port for port in own_wireguard_ports if port and is_code_pending(port)),
        forwarding_hint=hints_by_code.get(NO_FORWARDING.code, ""),
    )


def _is_other_public_peer(member: MemberRow) -> bool:
    hosts = (parse_endpoint(endpoint).host for endpoint in member["endpoints"])
    is_live_peer = member["role"] == "peer" and member["state"] == "alive"
    return is_live_peer and not member["self"] and any(map(may_be_public_ipv4, hosts))


def _has_own_devices(member_list: MemberList) -> bool:
    """Whether this node is the current, primary or spare peer of a device."""
    own = {member["name"] for member in member_list["members"] if member["self"]}
    peers = (device.get(field) for device in member_list["statics"] for field in ("via", "first_peer", "spare"))
    return not own.isdisjoint(peers)
