"""WireGuard interfaces for the checks of the backends, and what they leave on the host."""

import os
import socket
import subprocess
import threading
import time
from collections.abc import Callable
from contextlib import closing
from ipaddress import IPv6Interface, IPv6Network
from pathlib import Path

from actors.host.edges.facts import read_facts
from actors.host.edges.routing import HostRouting
from actors.host.plan import plan_host
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret, x25519_public
from smeg.edges.wireguard.backends import open_backend
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.errors import LocalError
from smeg.model.host_setup.host_plan import HostSettings
from smeg.model.host_setup.kernel_routing import PROTOCOL
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.tunnels.interface import Backend, InterfaceSpec, InterfaceState, WgPeer
from smeg.util.replacing import replace

NAME = "smeg-test"
GOSSIP_PORT = 51800
PROGRAM = "wireguard-go"
DEADLINE = 60.0
"""Seconds for something that usually takes an instant. This is enough on an emulated machine, too."""
KEY = Secret(b"\x11" * 32)
OTHER_KEY = Secret(b"\x22" * 32)
SOCKET = Path("/var/run/wireguard", f"{NAME}.sock")
PEERS = [x25519_public(Secret(bytes([number]) * 32)) for number in range(1, 6)]
PREFIXES = [IPv6Network(f"fd00:{number}::/64") for number in range(1, 9)]
HERE, THERE = Endpoint("192.0.2.1", 51820), Endpoint("2001:db8::1", 4242)


def spec(port: int = 0, name: str = NAME, key: Secret = KEY) -> InterfaceSpec:
    return InterfaceSpec(name, key, port, 1420)


def opened(kind: str, given: InterfaceSpec | None = None) -> Backend:
    return open_backend(kind, PROGRAM, given or spec())


def run(*command: str, given: str = "") -> str:
    return subprocess.run(command, input=given, check=True, capture_output=True, text=True).stdout


def code_of(action: Callable[[], object]) -> tuple[str, str]:
    """The code and message of the `LocalError` that `action` raises."""
    try:
        action()
    except LocalError as error:
        return error.problem.code, error.problem.message
    raise AssertionError("no error was raised")


def until(condition: Callable[[], bool]) -> None:
    deadline, pause = time.monotonic() + DEADLINE, threading.Event()
    while not condition():
        assert time.monotonic() < deadline, "it did not come true in time"
        pause.wait(0.01)


def processes() -> list[int]:
    """The process IDs of all userspace WireGuard programs in this process namespace. Zombies are left out, because they
    have no command line."""
    found = []
    for folder in Path("/proc").iterdir():
        if folder.name.isdigit():
            try:
                line = (folder / "cmdline").read_bytes()
            except OSError:
                continue
            if Path(os.fsdecode(line.split(b"\0")[0])).name == PROGRAM:
                found.append(int(folder.name))
    return found


def exists(name: str = NAME) -> bool:
    return Path("/sys/class/net", name).exists() or name in [each for _, each in socket.if_nameindex()]


def assert_nothing_left() -> None:
    assert not exists()
    assert not SOCKET.exists()
    assert processes() == []
    assert f"proto {PROTOCOL}" not in run("ip", "-6", "route", "show", "table", "all")
    assert set_rules() == []


def rules() -> list[str]:
    """The routing rules of smegmesh as `ip` shows them, in the order in which the kernel follows them."""
    lines = run("ip", "-6", "rule").splitlines()
    return [line.replace("\t", " ").strip() for line in lines if f"proto {PROTOCOL}" in line]


def set_rules(*behind: str, gossip_port: int = GOSSIP_PORT, own: str = "") -> list[str]:
    """Apply the routing rules of the host's plan, and return them. With `own`, the other interfaces belong to another
    daemon."""
    settings = HostSettings(RoutePolicy(frozenset(map(IPv6Network, behind))))
    with closing(RouteSocket()) as ip:
        facts = read_facts(ip)
        _, plan = plan_host(settings, (), facts, gossip_ports=[gossip_port])
        assert HostRouting(ip).apply(plan, [own] if own else facts.mesh_indexes) == ()
    return rules()


def first_wish(now: InterfaceState) -> InterfaceState:
    peers = {
        PEERS[0]: WgPeer(PEERS[0], tuple(PREFIXES[:3]), HERE, 25, KEY),
        PEERS[1]: WgPeer(PEERS[1], (PREFIXES[3],), THERE, 0, KEY),
        PEERS[2]: WgPeer(PEERS[2], (IPv6Network("::/0"),), None, 0),
        PEERS[3]: WgPeer(PEERS[3], (), None, 10),
    }
    addresses = (IPv6Interface("fd00::1/64"), IPv6Interface("fd00:1::1/128"))
    unmarked, own = (IPv6Network("::/0"), PREFIXES[2]), PREFIXES[1:3]
    return replace(
        now,
        addresses=addresses,
        routes=(PREFIXES[0], PREFIXES[3]),
        unmarked_routes=unmarked,
        own_routes=tuple(own),
        peers=peers,
    )


def second_wish(first: InterfaceState) -> InterfaceState:
    peers = {
        PEERS[0]: WgPeer(PEERS[0], (PREFIXES[3],), THERE, 0),
        PEERS[1]: WgPeer(PEERS[1], (PREFIXES[0], PREFIXES[5]), HERE, 25, OTHER_KEY),
        PEERS[4]: WgPeer(PEERS[4], (PREFIXES[1],), HERE, 1),
    }
    addresses = tuple(sorted((IPv6Interface("fd00::1/128"), IPv6Interface("fd00::2/64"))))
    unmarked, own = (PREFIXES[5],), (PREFIXES[1],)
    return replace(
        first,
        mtu=1300,
        addresses=addresses,
        routes=(PREFIXES[0],),
        unmarked_routes=unmarked,
        own_routes=own,
        peers=peers,
    )


def kernel_refusal() -> str | None:
    """The reason why this kernel cannot make a WireGuard interface, or None if it can."""
    probe = subprocess.run(
        ["unshare", "--net", "ip", "link", "add", "smeg-probe", "type", "wireguard"],
        check=False,
        capture_output=True,
        text=True,
    )
    return None if probe.returncode == 0 else probe.stderr.strip()
