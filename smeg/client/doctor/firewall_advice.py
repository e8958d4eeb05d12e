"""Detects the host's active firewalls, and generates the commands with which the user opens the mesh ports.

Each command opens one port. If a firewall has permanent settings, the port is opened there, too.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable

from smeg.client.doctor.findings import Firewall
from smeg.edges.firewalls.firewall_chains import FilterChain, read_filters
from smeg.edges.firewalls.firewalld import zone_of
from smeg.wire.ports import Port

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
        if not incoming and not outgoing:
            continue

        blocking = {port: _blocking_chains(incoming, port, closed=port in closed) for port in ports}
        firewall = Firewall(
            name=manager,
            drops_by_default=any(chain.hook == "input" and chain.drops_by_default for chain in incoming),
            ports={port: _open_port_commands(manager, blocking[port], port, links) for port in ports},
            pings={interface: _allow_pings_commands(manager, incoming, interface) for interface in meshes},
            outgoing=_allow_outgoing_commands(manager, outgoing, remote_ports),
        )
        found.append(firewall)
    return tuple(found), tuple(unreadable)


def _blocking_chains(chains: Iterable[FilterChain], port: Port, closed: bool) -> list[FilterChain]:
    """The chains that may drop packets to this port. Accept rules are trusted, unless it is known to be `closed`."""
    if closed:
        return list(chains)
    default_deny = (chain for chain in chains if chain.hook == "input" and chain.drops_by_default)
    return [chain for chain in default_deny if not chain.accepts(*port)]


def _open_port_commands(manager: str, chains: list[FilterChain], port: Port, links: Iterable[str]) -> tuple[str, ...]:
    protocol, number = port
    if not chains:
        return ()
    if manager == "ufw":
        return (f"ufw allow {number}/{protocol}",)
    if manager == "firewalld":
        zones = dict.fromkeys(zone_of(link) for link in links)
        change = f"--add-port={number}/{protocol}"
        return tuple(command for zone in zones for command in _zone_commands(zone, change))
    return tuple(_port_insertion(chain, port) for chain in chains)


def _allow_pings_commands(manager: str, chains: Iterable[FilterChain], interface: str) -> tuple[str, ...]:
    """Allow only pings, because the host's owner decides which services members may use. ufw already allows pings."""
    if manager == "ufw":
        return ()
    if manager == "firewalld":
        return _zone_commands(zone_of(interface), f"--add-rich-rule='{_FIREWALLD_PING_RULE}'")

    nft_match = f"iifname {interface} icmpv6 type echo-request"
    iptables_match = f"-i {interface} -p icmpv6 --icmpv6-type echo-request"
    not_ipv4_only = (chain for chain in chains if chain.families != (4,))
    return tuple(dict.fromkeys(_insertion(chain, nft_match, iptables_match) for chain in not_ipv4_only))


def _allow_outgoing_commands(manager: str, chains: list[FilterChain], ports: Iterable[Port]) -> tuple[str, ...]:
    if manager == "firewalld":
        return ()
    blocked = [(chain, port) for port in ports for chain in chains if not chain.accepts(*port)]
    if manager == "ufw":
        return tuple(dict.fromkeys(f"ufw allow out {number}/{protocol}" for _, (protocol, number) in blocked))
    return tuple(dict.fromkeys(_port_insertion(chain, port) for chain, port in blocked))


def _port_insertion(chain: FilterChain, port: Port) -> str:
    protocol, number = port
    return _insertion(chain, f"{protocol} dport {number}", f"-p {protocol} --dport {number}")


def _zone_commands(zone: str, change: str) -> tuple[str, ...]:
    return f"firewall-cmd --zone={zone} {change}", f"firewall-cmd --permanent --zone={zone} {change}"


def _insertion(chain: FilterChain, nft_match: str, iptables_match: str) -> str:
    """The command that inserts a rule at the head of the chain, where no final `reject` can shadow it."""
    if chain.program == "nft":
        return f"nft insert rule {chain.name} {nft_match} accept"
    return f"{chain.program} -I {chain.name} {iptables_match} -j ACCEPT"
