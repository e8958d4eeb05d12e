"""Collects the facts about this host that `smeg.answers.checkup` judges.

They come from the kernel, from other programs and from the system's resolver. No setting is changed. Only name lookups
may send packets, and every port that is tried is released at once. Facts that cannot be determined are left open.
"""

from __future__ import annotations

import ctypes
import os
import socket
import time
from collections.abc import Iterable
from pathlib import Path

from smeg import __file__ as installed
from smeg import __version__
from smeg.answers.checkup import DaemonFacts, Facts
from smeg.config.configuration import Config
from smeg.edges.system.commands import found
from smeg.edges.system.interfaces import MESH_PREFIX, ipv4_addresses, ipv6_addresses
from smeg.edges.system.networkd import removes_rules
from smeg.edges.system.underlay import local_addresses, resolve
from smeg.errors import LocalError, Problem

MAX_NAMES = 16
"""The most host names that are looked up."""
RESOLVE_SECONDS = 2.0
_NET_ADMIN = 12
"""CAP_NET_ADMIN of linux/capability.h."""
_TIME_ERROR = 5
"""adjtimex(2) returns this while the clock is not synchronised."""
_SYSCTL = Path("/proc/sys/net/ipv6/conf")


def facts(config: Config, daemon: DaemonFacts | None, silent: Problem | None, names: Iterable[str]) -> Facts:
    """`names` are the host names in the members' endpoints. They are looked up together with those of the
    configuration, at most `MAX_NAMES`."""
    own = [endpoint.host for endpoint in config.public_endpoint]
    addresses = local_addresses()
    return Facts(
        version=__version__,
        release=os.uname().release,
        root=os.geteuid() == 0,
        net_admin=_has_capability(_NET_ADMIN),
        module=_module("wireguard"),
        program=found(config.wireguard_program),
        tun=_tun(),
        ipv6=Path("/proc/net/if_inet6").exists(),
        ipv6_disabled=any(_read(_SYSCTL / name / "disable_ipv6") == "1" for name in ("all", "default")),
        forwarding=_read(_SYSCTL / "all" / "forwarding") == "1",
        forced=(_SYSCTL / "default" / "force_forwarding").exists(),
        listening=_listening(config),
        synchronised=_synchronised(),
        wall=time.time(),
        installed=Path(installed).stat().st_mtime,
        link=_default_link(),
        addresses=addresses,
        links=_links(addresses),
        rules_removed=removes_rules(),
        names=_resolved([*own, *names]),
        unasked=_unasked(f"_ns.{daemon.zone}", daemon.serves) if daemon is not None and daemon.zone else None,
        daemon=daemon,
        silent=silent,
    )


def _read(path: Path) -> str:
    try:
        return path.read_text().strip()
    except OSError:
        return ""


def _links(addresses: Iterable[str]) -> tuple[str, ...]:
    """The interfaces that have these addresses of this host."""
    published = set(addresses)
    four = {each.interface for each in ipv4_addresses() if str(each.address) in published}
    return tuple(sorted(four | {each.interface for each in ipv6_addresses() if str(each.address) in published}))


def _has_capability(number: int) -> bool:
    for line in _read(Path("/proc/self/status")).splitlines():
        if line.startswith("CapEff:"):
            return bool(int(line.split()[1], 16) >> number & 1)
    return False


def _module(name: str) -> str | None:
    if Path("/sys/module", name).exists():
        return "loaded"
    folder = Path("/lib/modules", os.uname().release)
    listed = _read(folder / "modules.dep") + _read(folder / "modules.builtin")
    return "there" if f"/{name}.ko" in listed else None


def _tun() -> str | None:
    try:
        os.close(os.open("/dev/net/tun", os.O_RDWR | os.O_CLOEXEC))
    except FileNotFoundError:
        return None
    except OSError as error:
        return error.strerror
    return ""


def _listening(config: Config) -> dict[tuple[str, int], str]:
    found = {("udp", config.wireguard_port): _bindable(socket.SOCK_DGRAM, "*", config.wireguard_port)}
    if config.gossip_port:
        tcp = {("tcp", config.gossip_port): _bindable(socket.SOCK_STREAM, config.gossip_address, config.gossip_port)}
        found = {**tcp, **found}
    return found


def _bindable(kind: socket.SocketKind, address: str, port: int) -> str:
    family = socket.AF_INET if "." in address else socket.AF_INET6
    try:
        with socket.socket(family, kind) as trial:
            if kind is socket.SOCK_STREAM:
                # ZeroMQ sets this too. Then closed connections do not keep the port in use.
                trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if family is socket.AF_INET6:
                trial.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            trial.bind(("::" if address == "*" else address, port))
    except OSError as error:
        return error.strerror or str(error)
    return ""


def _synchronised() -> bool | None:
    """Whether the clock is synchronised; None if that is unknown. `modes`, the first field of struct timex, is 0, so
    adjtimex(2) changes nothing."""
    try:
        state = int(ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(1024)))
    except (OSError, AttributeError):
        return None
    return None if state < 0 else state != _TIME_ERROR


def _default_link() -> tuple[str, int] | None:
    """The interface of the default route and its MTU. WireGuard's packets usually take this route.

    IPv4 comes first, then the lowest metric. Routes through an exit of a mesh are ignored, because WireGuard's packets
    never take them.
    """
    found: list[tuple[int, int, str]] = []
    for line in _read(Path("/proc/net/route")).splitlines()[1:]:
        fields = line.split()
        if fields[1] == fields[7] == "00000000":
            found.append((0, int(fields[6]), fields[0]))
    for line in _read(Path("/proc/net/ipv6_route")).splitlines():
        fields = line.split()
        if fields[0] == "0" * 32 and fields[1] == "00" and fields[9] != "lo" and not fields[9].startswith(MESH_PREFIX):
            found.append((1, int(fields[5], 16), fields[9]))
    for _, _, name in sorted(found):
        mtu = _read(Path("/sys/class/net", name, "mtu"))
        if mtu.isdecimal():
            return name, int(mtu)
    return None


def _resolved(hosts: Iterable[str]) -> dict[str, str]:
    names = [
        host for host in dict.fromkeys(hosts) if any(character.isalpha() for character in host) and ":" not in host
    ]
    return {name: _unresolvable(name) for name in names[:MAX_NAMES]}


def _unasked(name: str, serves: Iterable[str]) -> str:
    """Look up the DNS server's own name, to see whether the system's resolver asks this server. Returns an error
    message, or an empty string. The lookup reveals nothing to other servers."""
    try:
        found = {endpoint.host for endpoint in resolve(name, 1, RESOLVE_SECONDS)}
    except LocalError as error:
        return error.problem.message
    known = {endpoint.rpartition(":")[0].strip("[]") for endpoint in serves}
    return "" if found & known else f"{name} is {' and '.join(sorted(found))} there"


def _unresolvable(name: str) -> str:
    try:
        resolve(name, 1, RESOLVE_SECONDS)
    except LocalError as error:
        return error.problem.message.rpartition(": ")[2]
    return ""
