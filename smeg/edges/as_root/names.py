"""Updates the hosts file and systemd-resolved in the root helper, after validating the daemon's request.

Only names in the configured mesh zone, or in external domains that root has accepted, are allowed.
"""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Callable, Container, Sequence
from functools import cache
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

from smeg.config.configuration import Config
from smeg.documents.endpoints import Endpoint
from smeg.domains import closest
from smeg.edges.dns.host_resolver import HOSTS_FILE
from smeg.edges.dns.hosts_file import HostsFile
from smeg.edges.dns.resolved import run_registration
from smeg.edges.system.command_sequence import CommandSequence
from smeg.edges.system.root_requests import RegisterAtResolved, WriteHosts
from smeg.names.hosts_file import may_be_written

_REVERSE_ZONE_OF_MESH = re.compile(
    r"([0-9a-f]\.){14}d\.f\.ip6\.arpa|([0-9]{1,3}\.10|(1[6-9]|2[0-9]|3[01])\.172|168\.192)\.in-addr\.arpa"
)
"""A /64 in fd00::/8, or a private /16."""
_hosts_file = cache(HostsFile)
_write_lock = threading.Lock()
DomainReader = Callable[[], Container[str]]
"""Reads the accepted domains. Called only for external names, so that a failure cannot affect the mesh zones."""


def write_hosts(request: WriteHosts, configs: Sequence[Config], accepted: DomainReader) -> tuple[bool, frozenset[str]]:
    path, zone = request.file
    if not path or not any(zone == config.dns_zone and path == _hosts_file_of(config) for config in configs):
        raise ValueError("this hosts file is not configured with this zone")
    if not all(each.endswith(f".{zone}") for zones in request.meshes.values() for each in zones):
        raise ValueError(f"the zone of a mesh is not below {zone}")
    names = [(label, mesh, tuple(map(_mesh_address, addresses))) for label, mesh, addresses in request.names]
    long_names = [(name, tuple(map(_mesh_address, addresses))) for name, addresses in request.long_names]
    for name, _ in long_names:
        if "." not in name or not (name.endswith(f".{zone}") or closest(name, accepted())):
            raise ValueError(f"root has not accepted a domain with the name {name}")
    meshes = {ip_network(network): zones for network, zones in request.meshes.items()}
    with _write_lock:
        file = _hosts_file(path, zone)
        is_written = file.write(names, meshes, request.resolvable, time.monotonic(), request.last, long_names)
        return is_written, file.short_names


def _hosts_file_of(config: Config) -> str:
    """The hosts file is also used instead of systemd-resolved, while that has only its fallback servers."""
    return config.hosts_file or (HOSTS_FILE if config.dns_address and config.dns_resolved else "")


def _mesh_address(packed: bytes) -> IPv4Address | IPv6Address:
    address = ip_address(packed)
    if not may_be_written(address):
        raise ValueError(f"{address} cannot be an address in a mesh")
    return address


def register(request: RegisterAtResolved, configs: Sequence[Config], accepted: DomainReader) -> CommandSequence:
    if not any(_config_allows(config, request, accepted) for config in configs):
        raise ValueError("this DNS server is not configured for these domains")
    return run_registration(request.interface, request.server, request.domains, time.monotonic())


def _config_allows(config: Config, request: RegisterAtResolved, accepted: DomainReader) -> bool:
    # With `dnsPort: 0`, the kernel has chosen the port.
    port = config.dns_port or int(request.server.rpartition(":")[2])
    servers = {str(Endpoint(str(address), port)) for address in config.dns_address if config.dns_resolved}
    return request.server in servers and all(
        domain.endswith(f".{config.dns_zone}")
        or _REVERSE_ZONE_OF_MESH.fullmatch(domain)
        # A leading dot would make it a search domain, too.
        or (not domain.startswith(".") and closest(domain, accepted()))
        for domain in request.domains
    )
