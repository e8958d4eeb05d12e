"""Collects the host's properties that `smeg-cli doctor` checks (`smeg.client.doctor.checks`).

They come from the kernel, from system tools and from the system's resolver. No setting is changed. Only name lookups
may send packets, and every port that is tried is released at once.
"""

import ctypes
import os
import socket
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Literal

from smeg import __file__ as package_file
from smeg import __version__
from smeg.client.doctor.findings import DaemonFacts, Facts
from smeg.client.doctor.networkd import networkd_removes_rules
from smeg.config.configuration import Config
from smeg.edges.disk.files import is_mounted_read_only
from smeg.edges.netlink.host_routes import default_routes
from smeg.edges.system.commands import find_program
from smeg.edges.system.daemon_user import CAPABILITIES, own_capabilities
from smeg.edges.system.interfaces import all_addresses
from smeg.edges.system.sysctls import IPV6_CONF, ipv6_state, read_kernel_file
from smeg.edges.underlay.addresses import local_addresses
from smeg.edges.underlay.remote_hosts import UnresolvableError, resolve
from smeg.errors import LocalError, Problem
from smeg.problems.kind import without_surrogates

MAX_NAMES = 16
RESOLVE_SECONDS = 2.0
_IPV4_CONF = Path("/proc/sys/net/ipv4/conf")
_TIME_ERROR = 5
"""adjtimex(2) returns this while the clock is not synchronised."""


def collect_facts(
    config: Config, daemon: DaemonFacts | None, daemon_error: Problem | None, names: Iterable[str]
) -> Facts:
    """Inspect the host. `names` are the host names in the members' endpoints. They are resolved together with the
    configured public endpoints, at most `MAX_NAMES` in all."""
    own_hosts = [endpoint.host for endpoint in config.public_endpoint]
    addresses = local_addresses()
    resolver_error = _own_zone_error(daemon) if daemon is not None and daemon.zone else None
    return Facts(
        version=__version__,
        kernel_release=os.uname().release,
        root=os.geteuid() == 0,
        net_admin="NET_ADMIN" in own_capabilities(CAPABILITIES),
        kernel_module=_kernel_module_state("wireguard"),
        program=find_program(config.wireguard_program),
        tun_error=_tun_error(),
        ipv6=ipv6_state() != "absent",
        ipv6_disabled=ipv6_state() == "off",
        forwarding=read_kernel_file(IPV6_CONF / "all" / "forwarding") not in ("", "0"),
        can_forward_per_interface=(IPV6_CONF / "default" / "force_forwarding").exists(),
        bind_errors=_bind_errors(config),
        synchronised=_is_clock_synchronised(),
        wall=time.time(),
        installed=Path(package_file).stat().st_mtime,
        link=_default_interface_and_mtu(),
        addresses=addresses,
        links=tuple(sorted({each.interface for each in all_addresses() if str(each.address) in addresses})),
        networkd_removes_rules=networkd_removes_rules(),
        lookup_errors=_lookup_errors([*own_hosts, *names]),
        resolver_error=resolver_error,
        daemon=daemon,
        daemon_error=daemon_error,
        is_state_read_only=is_mounted_read_only(config.state_dir),
        forwarding_interfaces={
            4: _interfaces_with(_IPV4_CONF, "forwarding"),
            6: _interfaces_with(IPV6_CONF, "force_forwarding"),
        },
    )


def _interfaces_with(folder: Path, sysctl: str) -> tuple[str, ...]:
    """The interfaces for which this sysctl is on, and `all` if it is on for the whole host."""
    names: list[str] = []
    for file in folder.glob(f"*/{sysctl}"):
        interface = file.parent.name
        is_on = read_kernel_file(file) not in ("", "0")
        if is_on and interface not in ("default", "lo"):
            names.append(without_surrogates(interface))
    return tuple(sorted(names))


def _kernel_module_state(name: str) -> Literal["loaded", "installed"] | None:
    if Path("/sys/module", name).exists():
        return "loaded"
    folder = Path("/lib/modules", os.uname().release)
    listed = read_kernel_file(folder / "modules.dep") + read_kernel_file(folder / "modules.builtin")
    return "installed" if f"/{name}.ko" in listed else None


def _tun_error() -> str | None:
    """Why /dev/net/tun cannot be opened: empty if it can, None if it does not exist."""
    try:
        os.close(os.open("/dev/net/tun", os.O_RDWR | os.O_CLOEXEC))
    except FileNotFoundError:
        return None
    except OSError as error:
        return error.strerror
    return ""


def _bind_errors(config: Config) -> dict[tuple[str, int], str]:
    """Try to bind the daemon's ports. Returns the error for each (protocol, port), which is empty on success."""
    errors = {}
    if config.gossip_port:
        errors["tcp", config.gossip_port] = _bind_error(socket.SOCK_STREAM, config.gossip_address, config.gossip_port)
    errors["udp", config.wireguard_port] = _bind_error(socket.SOCK_DGRAM, "*", config.wireguard_port)
    return errors


def _bind_error(kind: socket.SocketKind, address: str, port: int) -> str:
    is_ipv4 = "." in address or (address == "*" and ipv6_state() == "absent")
    family = socket.AF_INET if is_ipv4 else socket.AF_INET6
    try:
        with socket.socket(family, kind) as probe:
            if kind is socket.SOCK_STREAM:
                # ZeroMQ sets this too. Then closed connections do not keep the port in use.
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if family is socket.AF_INET6:
                probe.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            probe.bind(("" if address == "*" else address, port))
    except OSError as error:
        return error.strerror or str(error)
    return ""


def _is_clock_synchronised() -> bool | None:
    """None if unknown. `modes`, the first field of struct timex, is 0, so adjtimex(2) changes nothing."""
    try:
        state = int(ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(1024)))
    except OSError, AttributeError:
        return None
    return None if state < 0 else state != _TIME_ERROR


def _default_interface_and_mtu() -> tuple[str, int] | None:
    """The interface of the default route and its MTU. WireGuard's packets usually take this route."""
    for route in (*default_routes(4), *default_routes(6)):
        mtu = read_kernel_file(f"/sys/class/net/{route.interface}/mtu")
        if mtu.isdecimal():
            return without_surrogates(route.interface), int(mtu)
    return None


def _lookup_errors(hosts: Iterable[str]) -> dict[str, str]:
    """Why each name cannot be resolved. Empty if it can."""
    names = [host for host in dict.fromkeys(hosts) if _is_name(host)]
    errors = dict.fromkeys(names[:MAX_NAMES], "")
    for name in errors:
        try:
            resolve(name, port=1, timeout=RESOLVE_SECONDS)
        except UnresolvableError as error:
            errors[name] = error.reason
    return errors


def _is_name(host: str) -> bool:
    """An IPv4 address has no letters, and an IPv6 address has colons."""
    return any(map(str.isalpha, host)) and ":" not in host


def _own_zone_error(daemon: DaemonFacts) -> str:
    """Look up the name of the daemon's DNS server, to see whether the system's resolver asks this server. Returns an
    error message, or an empty string. The lookup reveals nothing to other servers."""
    name = f"_ns.{daemon.zone}"
    try:
        found = {endpoint.host for endpoint in resolve(name, port=1, timeout=RESOLVE_SECONDS)}
    except LocalError as error:
        return error.problem.message
    server_hosts = {endpoint.rpartition(":")[0].strip("[]") for endpoint in daemon.dns_addresses}
    if found & server_hosts:
        return ""
    return f"{name} is {' and '.join(sorted(found))} there"
