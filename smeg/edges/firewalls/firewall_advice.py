"""Detects the host's active firewalls, and generates the commands with which the user opens the mesh ports.

Each command opens one port. If a firewall has permanent settings, the port is opened there, too.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

from smeg.answers.doctor.findings import Firewall, Port
from smeg.edges.firewalls.firewall_chains import FilterChain, read_filters
from smeg.edges.firewalls.firewalld import zone_of

INCOMING = ("input", "prerouting")
OUTGOING = ("output",)
_FIREWALLD_PING_RULE = 'rule family="ipv6" icmp-type name="echo-request" accept'


def active_firewalls(
    ports: Collection[Port],
    closed: Collection[Port],
    remote_ports: Collection[Port],
    meshes: Collection[str],
    links: Collection[str],
) -> tuple[tuple[Firewall, ...], tuple[str, ...]]:
    """Returns the firewalls that can drop packets, and the errors for those that could not be read.

    `ports` are this host's listening ports, and `closed` those that members could not reach. `remote_ports` are those
    that it connects to. `meshes` are the mesh interfaces, and `links` the other ingress interfaces."""
    chains, unreadable = read_filters((*INCOMING, *OUTGOING))
    by_manager: dict[str, list[FilterChain]] = defaultdict(list)
    for chain in chains:
        by_manager[chain.manager].append(chain)
    found = []
    for manager, managed_chains in by_manager.items():
        incoming = [chain for chain in managed_chains if chain.hook in INCOMING and chain.drops]
        outgoing = [chain for chain in managed_chains if chain.hook in OUTGOING and chain.drops_by_default]
        if incoming or outgoing:
            open_commands = {
                port: _open_port_commands(manager, _blocking_chains(incoming, port, port in closed), port, links)
                for port in ports
            }
            pings = {mesh: tuple(dict.fromkeys(_allow_pings_commands(manager, incoming, mesh))) for mesh in meshes}
            allow_out = (
                command for port in remote_ports for command in _allow_outgoing_commands(manager, outgoing, port)
            )
            is_default_deny = any(chain.hook == "input" and chain.drops_by_default for chain in incoming)
            found.append(Firewall(manager, is_default_deny, open_commands, pings, tuple(dict.fromkeys(allow_out))))
    return tuple(found), tuple(unreadable)


def _blocking_chains(chains: Iterable[FilterChain], port: Port, closed: bool) -> list[FilterChain]:
    """The chains that may drop packets to this port. Accept rules are trusted, unless it is known to be `closed`."""
    if closed:
        return list(chains)
    return [chain for chain in chains if chain.hook == "input" and chain.drops_by_default and not chain.accepts(*port)]


def _open_port_commands(manager: str, chains: list[FilterChain], port: Port, links: Iterable[str]) -> tuple[str, ...]:
    protocol, number = port
    if not chains:
        return ()
    match manager:
        case "ufw":
            return (f"ufw allow {number}/{protocol}",)
        case "firewalld":
            zones = dict.fromkeys(zone_of(link) for link in links)
            return tuple(
                command for zone in zones for command in _zone_commands(zone, f"--add-port={number}/{protocol}")
            )
    return tuple(_insertion(chain, f"{protocol} dport {number}", f"-p {protocol} --dport {number}") for chain in chains)


def _allow_pings_commands(manager: str, chains: Iterable[FilterChain], mesh: str) -> Iterator[str]:
    """Only pings, because the owner decides which services members may use. ufw allows pings by default."""
    if manager == "firewalld":
        yield from _zone_commands(zone_of(mesh), f"--add-rich-rule='{_FIREWALLD_PING_RULE}'")
    if manager in ("firewalld", "ufw"):
        return
    for chain in chains:
        is_ipv4_only = chain.name.startswith("ip ") or chain.program in ("iptables", "iptables-legacy")
        if not is_ipv4_only:
            condition = f"iifname {mesh} icmpv6 type echo-request"
            yield _insertion(chain, condition, f"-i {mesh} -p icmpv6 --icmpv6-type echo-request")


def _allow_outgoing_commands(manager: str, chains: Iterable[FilterChain], port: Port) -> Iterator[str]:
    protocol, number = port
    for chain in chains:
        if chain.accepts(protocol, number) or manager == "firewalld":
            continue
        if manager == "ufw":
            yield f"ufw allow out {number}/{protocol}"
        else:
            yield _insertion(chain, f"{protocol} dport {number}", f"-p {protocol} --dport {number}")


def _zone_commands(zone: str, change: str) -> list[str]:
    """The commands that make a change at once and permanently."""
    return [f"firewall-cmd --zone={zone} {change}", f"firewall-cmd --permanent --zone={zone} {change}"]


def _insertion(chain: FilterChain, nft_match: str, iptables_match: str) -> str:
    """The command that inserts a rule at the head of the chain, where no final `reject` can shadow it."""
    if chain.program == "nft":
        return f"nft insert rule {chain.name} {nft_match} accept"
    return f"{chain.program} -I {chain.name} {iptables_match} -j ACCEPT"
