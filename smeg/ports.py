"""The ports at which a peer accepts connections. Every list of ports in a message or a command comes from here."""

from __future__ import annotations

from collections.abc import Collection, Iterable

Port = tuple[str, int]
"""`tcp` or `udp`, and the port number."""

DEFAULT_GOSSIP_PORT = 51800
DEFAULT_WIREGUARD_PORT = 51820


def peer_ports(gossip: int, wireguard: Iterable[int], codes: Iterable[int] = ()) -> list[Port]:
    """The ports that a peer needs. `codes` are the WireGuard ports of the meshes to which it invites, because it serves
    short codes at the TCP ports with these numbers. 0 stands for no port.

    The UDP port for heartbeats is optional, and is not listed."""
    ports = [
        ("tcp", gossip),
        *(("tcp", each) for each in sorted(codes)),
        *(("udp", each) for each in sorted(wireguard)),
    ]
    return [port for port in dict.fromkeys(ports) if port[1]]


def inviter_ports(gossip: int = DEFAULT_GOSSIP_PORT, wireguard: int = DEFAULT_WIREGUARD_PORT) -> list[Port]:
    """The ports of a peer in one mesh that others join with its short codes."""
    return peer_ports(gossip, [wireguard], [wireguard])


def in_words(ports: Collection[Port]) -> str:
    """For example `TCP ports 51800 and 51820 and UDP port 51820`."""
    parts = []
    for protocol in ("tcp", "udp"):
        match [str(number) for each, number in ports if each == protocol]:
            case [only]:
                parts.append(f"{protocol.upper()} port {only}")
            case [*others, last]:
                parts.append(f"{protocol.upper()} ports {', '.join(others)} and {last}")
    return " and ".join(parts)
