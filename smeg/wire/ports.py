"""Lists the ports that a peer needs open, for firewall commands and for hints to users."""

from collections.abc import Collection, Iterable

from smeg.util.notation import series

Port = tuple[str, int]
"""`tcp` or `udp`, and the port number."""

DEFAULT_GOSSIP_PORT = 51800
DEFAULT_WIREGUARD_PORT = 51820


def peer_ports(gossip: int, wireguard: Iterable[int], codes: Iterable[int] = ()) -> list[Port]:
    """The required ports, without 0 and duplicates. The optional UDP port for heartbeats is not listed.

    `codes` are the TCP ports for short codes. Each has the number of its mesh's WireGuard port.
    """
    tcp = (gossip, *sorted(codes))
    udp = sorted(wireguard)
    ports = [*(("tcp", each) for each in tcp), *(("udp", each) for each in udp)]
    return [port for port in dict.fromkeys(ports) if port[1]]


def inviter_ports(gossip: int = DEFAULT_GOSSIP_PORT, wireguard: int = DEFAULT_WIREGUARD_PORT) -> list[Port]:
    """The ports of a peer that is in one mesh, and invites others with short codes."""
    return peer_ports(gossip, [wireguard], [wireguard])


def in_words(ports: Collection[Port]) -> str:
    """For example `TCP ports 51800 and 51820 and UDP port 51820`."""
    parts = []
    for protocol in ("tcp", "udp"):
        match [str(number) for each, number in ports if each == protocol]:
            case [only]:
                parts.append(f"{protocol.upper()} port {only}")
            case [_, _, *_] as several:
                parts.append(f"{protocol.upper()} ports {series(several)}")
    return " and ".join(parts)
