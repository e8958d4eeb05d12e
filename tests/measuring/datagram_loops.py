"""Times UDP echoes between two network namespaces that have given nftables rulesets.

veth links stand in for the LAN and for the tunnel. They deliver a datagram within its `send`, so the CPU time of one
thread covers the network stacks of both hosts, and no encryption.
"""

import os
import socket
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_interface

LAN, TUNNEL = "eth0", "smeg-home"
_ECHOES = 1000
_PORT = 5201
type _Ends = list[socket.socket]


@dataclass(frozen=True)
class Setup:
    """What is copied from a real host."""

    ruleset: str
    addresses: Mapping[tuple[str, int], str]
    """By interface and IP version, with the prefix length."""


def time_echoes(pairs: Mapping[str, Sequence[Setup]], rounds: int) -> dict[tuple[str, str, int], list[float]]:
    """The CPU seconds of one datagram in each round, by the name of the pair, the interface and the IP version."""
    ends = {(name, *way): each for name, pair in pairs.items() for way, each in _connect(pair).items()}
    seconds: dict[tuple[str, str, int], list[float]] = {key: [] for key in ends}
    for _ in range(rounds):
        for key, each in ends.items():
            seconds[key].append(_time(*each))
    return seconds


def _connect(pair: Sequence[Setup]) -> dict[tuple[str, int], _Ends]:
    """Leaves this process in a new namespace."""
    namespaces = []
    for _ in pair:
        os.unshare(os.CLONE_NEWNET)
        namespaces.append(os.open("/proc/self/ns/net", os.O_RDONLY))
    for link in (LAN, TUNNEL):
        _run(f"ip link add {link} type veth peer {link} netns /proc/{os.getpid()}/fd/{namespaces[0]}")

    ends: dict[tuple[str, int], _Ends] = {}
    for namespace, setup in zip(namespaces, pair, strict=True):
        os.setns(namespace, os.CLONE_NEWNET)
        _run("nft -f -", setup.ruleset)
        for (link, version), address in setup.addresses.items():
            _run(f"ip link set {link} up")
            _run(f"ip address add {address} dev {link} {'nodad' if version == 6 else ''}")
            end = socket.socket(socket.AF_INET6 if version == 6 else socket.AF_INET, socket.SOCK_DGRAM)
            end.bind((str(ip_interface(address).ip), _PORT))
            ends.setdefault((link, version), []).append(end)
    for one, other in ends.values():
        one.connect(other.getsockname())
        other.connect(one.getsockname())
    return ends


def _run(command: str, text: str = "") -> None:
    subprocess.run(command.split(), input=text, text=True, check=True)


def _time(one: socket.socket, other: socket.socket) -> float:
    started = time.thread_time()
    for _ in range(_ECHOES):
        one.send(b"request")
        other.send(other.recv(64))
        one.recv(64)
    return (time.thread_time() - started) / (2 * _ECHOES)
