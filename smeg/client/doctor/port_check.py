"""Evaluates the test in which other members probe this host's ports, and explains how to open those that are closed.

If no member could run the test, the finding names the active firewalls instead. A host behind NAT that connects to
other peers needs no open port, unless its configuration asks it to accept connections. Members never probe the TCP
ports for invitation codes, the short codes that a user types to join a mesh.

In a member's result, `tcp`, `udp` and `ping` say whether that probe arrived, and are missing if it was skipped.
`udp` is None if nothing arrived, but the member has not shown that it can send UDP. `outside` says whether the member
is outside this host's LAN, which is assumed if the key is missing.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from smeg.client.doctor.findings import Facts, Finding, Firewall, MeshPortTest, State
from smeg.config.configuration import Config
from smeg.documents.endpoints import is_private
from smeg.util.notation import series
from smeg.wire.ports import Port, in_words, peer_ports

OPEN_UPSTREAM = (
    "no firewall on this host drops it, so open the port at the router, or in the cloud's firewall for this host"
)
HOW_TO_PERSIST = {
    "nftables": "to keep the firewall rules, add them to your firewall's file, such as /etc/nftables.conf",
    "iptables": "to keep the firewall rules, save them with the program that sets up your firewall",
}
"""Advice for the firewalls that lose their rules at a reboot."""
_NO_PORT_NEEDED = Finding(
    "firewall", State.GOOD, "this host is behind NAT, and needs no open port: it connects to the peers itself"
)


class _ProbeResult(NamedTuple):
    port: Port | None
    """None for pings."""
    label: str
    reached: list[str]
    """The members whose packets arrived."""
    missed: list[str]
    is_doubtful: bool = False
    """Whether this UDP port was missed only by members whose own networks may block UDP."""


def own_ports(facts: Facts, config: Config) -> list[Port]:
    """The ports of this host that other hosts have to reach: gossip, WireGuard, and TCP for pending short codes."""
    daemon = facts.daemon
    interfaces = daemon.tunnels if daemon is not None else ()
    tunnels = {name: port for name, port in interfaces if port}
    tunnels = tunnels or {"": config.wireguard_port}  # Before the first interface exists, the port that it will get.
    code_ports = daemon.code_ports if daemon is not None else ()
    return peer_ports(_gossip_port(facts, config), tunnels.values(), [*code_ports, facts.invitation_port])


def ports_found_closed(facts: Facts, config: Config) -> set[Port]:
    """This host's ports at which no member's probe has arrived. If no member responds at all, that is every port."""
    if _no_member_responds(facts):
        return set(own_ports(facts, config))
    found = [each for test in facts.tests for each in _probe_results(test, facts, config)]
    missed_by_all = [each for each in found if each.missed and not each.reached]
    return {each.port for each in missed_by_all if each.port is not None}


def check_ports(facts: Facts, config: Config) -> Iterator[Finding]:
    findings = [finding for test in facts.tests for finding in _test_findings(test, facts, config)]
    # Behind NAT, members can ping through the tunnel, but know no address at which to probe the ports.
    results = [result for test in facts.tests for result in test.results]
    is_tested = bool(results) if config.is_client else any("tcp" in result for result in results)
    if not is_tested:
        findings.append(_untested_finding(facts, config))
    elif all(finding.state is State.GOOD for finding in findings):
        findings += _invitation_port_findings(facts, config)
    yield from dict.fromkeys([*findings, *_outgoing_findings(facts)])


def commands_to_open(facts: Facts, config: Config) -> list[str]:
    """The commands that open this host's ports in the firewalls that may block them."""
    ports = own_ports(facts, config)
    blocking = _blocking_firewalls(facts)
    commands: list[str] = []
    for firewall in blocking:
        for port in ports:
            commands += firewall.ports.get(port, ())
    return list(dict.fromkeys(commands))


def firewall_of_commands(commands: list[str]) -> tuple[str, str]:
    """The name of the firewall that these commands change, and advice on making the changes persistent."""
    firewall_of = {"firewall-cmd": "firewalld", "nft": "nftables", "ip6tables": "iptables"}
    programs = (command.partition(" ")[0].removesuffix("-legacy") for command in commands)
    names = list(dict.fromkeys(firewall_of.get(program, program) for program in programs))
    return " and ".join(names), "; ".join(HOW_TO_PERSIST[name] for name in names if name in HOW_TO_PERSIST)


def _blocking_firewalls(facts: Facts) -> list[Firewall]:
    """The firewalls that drop by default. If no member responds, all firewalls are suspect."""
    return [firewall for firewall in facts.firewalls if firewall.drops_by_default or _no_member_responds(facts)]


def _no_member_responds(facts: Facts) -> bool:
    some_are_silent = any(test.unanswered for test in facts.tests)
    some_have_answered = any(test.results for test in facts.tests)
    return some_are_silent and not some_have_answered


def _only_dials_out(facts: Facts, config: Config) -> bool:
    """Whether this host is behind NAT, has peers to connect to, and is not meant to accept connections."""
    daemon = facts.daemon
    ipv4 = [address for address in facts.addresses if ":" not in address]
    if daemon is None:
        return False
    expects_connections = daemon.has_devices or config.role != "auto" or config.public_endpoint or config.port_mapping
    if expects_connections:
        return False
    is_behind_nat = bool(ipv4) and all(map(is_private, ipv4))
    return is_behind_nat and (daemon.is_client or daemon.has_public_peers)


def _needs_no_port(test: MeshPortTest, facts: Facts, config: Config) -> bool:
    """Whether the closed ports in this test are harmless, because this host only dials out. They are a fault if the
    router forwards just one of the ports, or if this host is a peer that members in its own LAN cannot reach."""
    if facts.daemon is None or not _only_dials_out(facts, config):
        return False
    tested = [result for result in test.results if "tcp" in result]
    outside = [result for result in tested if result.get("outside", True)]
    if any(result["tcp"] or result.get("udp") for result in outside):
        return False
    missed = [result for result in tested if not result["tcp"] or result.get("udp") is False]
    is_missed_only_from_outside = missed == outside
    return bool(missed) and (facts.daemon.is_client or is_missed_only_from_outside)


def _probe_results(test: MeshPortTest, facts: Facts, config: Config) -> Iterator[_ProbeResult]:
    """The result for each probed port, and for pings through the mesh."""
    needs_ports = not config.is_client and not _needs_no_port(test, facts, config)
    probes: list[tuple[Port | None, str, str]] = []
    if needs_ports:
        gossip_port = _gossip_port(facts, config)
        probes.append((("tcp", gossip_port), "tcp", f"TCP port {gossip_port}"))
        probes.append((("udp", test.port), "udp", f"UDP port {test.port}"))
    probes.append((None, "ping", f"{test.interface} (pings)"))

    for port, field, label in probes:
        results = [result for result in test.results if field in result]
        reached = [result["member"] for result in results if result.get(field) is True]
        missed = [result["member"] for result in results if result.get(field) is False]
        doubtful = [result["member"] for result in results if result.get(field) is None]
        if reached or missed:
            yield _ProbeResult(port, label, reached, missed)
        elif doubtful:
            yield _ProbeResult(port, label, [], doubtful, is_doubtful=True)


def _gossip_port(facts: Facts, config: Config) -> int:
    return facts.daemon.gossip_port if facts.daemon is not None else config.gossip_port


def _test_findings(test: MeshPortTest, facts: Facts, config: Config) -> Iterator[Finding]:
    if _needs_no_port(test, facts, config):
        yield _NO_PORT_NEEDED

    labels_by_members: dict[str, list[str]] = {}
    for each in _probe_results(test, facts, config):
        if each.missed:
            yield _missed_probe_finding(each, test.interface, facts, config)
        else:
            labels_by_members.setdefault(series(each.reached), []).append(each.label)
    for members, labels in labels_by_members.items():
        yield Finding("firewall", State.GOOD, f"{members} reached {series(labels)} of this host")


def _missed_probe_finding(result: _ProbeResult, interface: str, facts: Facts, config: Config) -> Finding:
    port, label, reached, missed, is_doubtful = result
    message = f"packets from {series(missed)} to {label} of this host did not arrive"
    if reached:
        message += f", but those from {series(reached)} did"
    firewall_names = [firewall.name for firewall in facts.firewalls]
    firewalls = f"; active here: {series(firewall_names)}" if firewall_names else ""
    hint = _how_to_open(facts, config, port, interface)

    is_ping = port is None
    daemon_has_problems = facts.daemon is not None and facts.daemon.problems
    is_client = config.is_client or (facts.daemon is not None and facts.daemon.is_client)
    if is_doubtful:
        state = State.WARNING if facts.firewalls else State.UNKNOWN
        message = f"{message}, but the network of {series(missed)} may block UDP{firewalls}"
        return Finding("firewall", state, message, f"if that network allows UDP: {hint}")
    if is_ping and not facts.firewalls and daemon_has_problems:
        # Pings need a tunnel, and the daemon's problem may be why there is none.
        return Finding("firewall", State.UNKNOWN, message, hint)
    if is_ping or reached:
        return Finding("firewall", State.WARNING, message + firewalls, hint)
    if is_client:
        return Finding("firewall", State.WARNING, f"{message}, so this node can only be a client{firewalls}", hint)
    return Finding("firewall", State.WRONG, message + firewalls, hint)


def _unreached_ports(facts: Facts, config: Config) -> list[Port]:
    reached = {each.port for test in facts.tests for each in _probe_results(test, facts, config) if each.reached}
    return [port for port in own_ports(facts, config) if port not in reached]


def _invitation_port_findings(facts: Facts, config: Config) -> Iterator[Finding]:
    """A closed port for invitation codes is not a fault, because tokens and `add` work without it."""
    if config.is_client or _only_dials_out(facts, config):
        return
    unreached = [(protocol, number) for protocol, number in _unreached_ports(facts, config) if protocol == "tcp"]
    for firewall in _blocking_firewalls(facts):
        ports = [port for port in unreached if firewall.ports.get(port)]
        commands = [command for port in ports for command in firewall.ports[port]]
        if commands:
            message = f"{firewall.name} shows no rule for {in_words(ports)}, which only short codes need"
            advice = _with_commands(f"{message}; allow it with", commands, [firewall.name])
            yield Finding("firewall", State.GOOD, advice)


def _how_to_open(facts: Facts, config: Config, port: Port | None, interface: str) -> str:
    """Advice for a closed port, or for pings if `port` is None. It covers all unreached ports, so one fix is enough."""
    if port is None:
        by_firewall = {firewall.name: list(firewall.pings.get(interface, ())) for firewall in facts.firewalls}
    else:
        closed_ports = [port, *_unreached_ports(facts, config)]
        by_firewall = {}
        for firewall in facts.firewalls:
            if firewall.ports.get(port):
                by_firewall[firewall.name] = [
                    command for closed in closed_ports for command in firewall.ports.get(closed, ())
                ]

    commands = [command for firewall_commands in by_firewall.values() for command in firewall_commands]
    if commands:
        names = [name for name in by_firewall if by_firewall[name]]
        return _with_commands("allow it with", commands, names)
    if facts.firewall_errors:
        return f"run this as root, to see the firewall of this host ({facts.firewall_errors[0]})"
    if port is None:
        return "`smeg-cli status` shows whether the tunnels work"
    return f"{OPEN_UPSTREAM}; this host needs {in_words(own_ports(facts, config))}"


def _untested_finding(facts: Facts, config: Config) -> Finding:
    if config.is_client:
        return Finding("firewall", State.GOOD, "not tested: a client needs no open port")
    if _only_dials_out(facts, config):
        return _NO_PORT_NEEDED
    names = [firewall.name for firewall in _blocking_firewalls(facts)]
    if facts.firewall_errors and not names:
        message = f"cannot read the firewall rules: {facts.firewall_errors[0]}"
        return Finding("firewall", State.UNKNOWN, message, "run this as root")
    if not names:
        return Finding("firewall", State.GOOD, "nft and iptables show no firewall that drops packets by default")

    are, have = ("are", "have") if len(names) > 1 else ("is", "has")
    commands = commands_to_open(facts, config)
    if not commands:
        message = f"{series(names)} {are} active, and {have} firewall rules for the ports of the mesh"
        return Finding("firewall", State.GOOD, message)
    message = f"{series(names)} {are} active, and {_why_untested(facts)}"
    return Finding("firewall", State.UNKNOWN, message, _with_commands("open the ports with", commands, names))


def _outgoing_findings(facts: Facts) -> Iterator[Finding]:
    for firewall in facts.firewalls:
        if firewall.outgoing:
            message = f"{firewall.name} blocks outgoing packets by default, and does not accept those to other members"
            hint = _with_commands("allow them with", firewall.outgoing, [firewall.name])
            yield Finding("firewall", State.WARNING, message, hint)


def _why_untested(facts: Facts) -> str:
    unanswered = sorted({name for test in facts.tests for name in test.unanswered})
    if unanswered:
        return f"{series(unanswered)} did not report whether packets arrive here"
    return "no other member could test this host's ports"


def _with_commands(advice: str, commands: Iterable[str], names: Iterable[str]) -> str:
    how_to_persist = [HOW_TO_PERSIST[name] for name in names if name in HOW_TO_PERSIST]
    return "; ".join([f"{advice} `{' && '.join(dict.fromkeys(commands))}`", *how_to_persist])
