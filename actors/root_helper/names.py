"""Updates the hosts file and systemd-resolved in the root helper, after validating the daemon's request.

Only names in the mesh zone, or in other domains that root has explicitly accepted, are published. `configs`
are all configurations since the helper's start. Each counts, because after a reload the daemon must remove old names.
"""

import re
import threading
import time
from collections.abc import Callable, Container, Sequence
from functools import cache
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

from actors.dns.edges.hosts_file import HostsFile
from actors.dns.edges.resolved import run_registration
from smeg.config.configuration import Config
from smeg.dns.index import may_be_written
from smeg.documents.endpoints import Endpoint
from smeg.edges.dns.host_resolver import HOSTS_FILE
from smeg.edges.system.command_sequence import CommandSequence
from smeg.edges.system.root_requests import RegisterAtResolved, WriteHosts
from smeg.util.domains import closest

_REVERSE_ZONE_OF_MESH = re.compile(
    r"([0-9a-f]\.){14}d\.f\.ip6\.arpa|([0-9]{1,3}\.10|(1[6-9]|2[0-9]|3[01])\.172|168\.192)\.in-addr\.arpa"
)
"""A /64 in fd00::/8, or a private /16."""
_hosts_file = cache(HostsFile)
_write_lock = threading.Lock()
DomainReader = Callable[[], Container[str]]
"""Reads the accepted domains. Called only for external names, so that a failure cannot affect the mesh zones."""


def write_hosts(
    request: WriteHosts, configs: Sequence[Config], accepted: DomainReader
) -> tuple[bool, frozenset[str], list[str]]:
    """Returns whether the file was written, its single-label names, and `HostsFile.take_removals`. Only a `last`
    request overwrites a busy file."""
    path, zone = request.file
    _check_file_and_zones(request, configs)

    names = [(label, mesh, tuple(map(_mesh_address, addresses))) for label, mesh, addresses in request.names]
    fqdns = [(name, tuple(map(_mesh_address, addresses))) for name, addresses in request.long_names]
    for name, _ in fqdns:
        if not _is_allowed_name(name, zone, accepted):
            raise ValueError(f"root has not accepted a domain with the name {name}")

    meshes = {ip_network(network): zones for network, zones in request.meshes.items()}
    taken_labels = request.resolvable  # The host's resolver knows these already, so members do not get them.
    with _write_lock:
        file = _hosts_file(path, zone)
        is_written = file.write(names, meshes, taken_labels, now=time.monotonic(), force=request.last, long_names=fqdns)
        return is_written, file.short_names, file.take_removals()


def _is_allowed_name(name: str, zone: str, accepted: DomainReader) -> bool:
    if "." not in name:
        return False
    return name.endswith(f".{zone}") or bool(closest(name, accepted()))


def _check_file_and_zones(request: WriteHosts, configs: Sequence[Config]) -> None:
    path, zone = request.file
    is_configured = any(zone == config.dns_zone and path == _writable_hosts_file(config) for config in configs)
    if not path or not is_configured:
        raise ValueError("this hosts file is not configured with this zone")
    for mesh_zones in request.meshes.values():
        if not all(each.endswith(f".{zone}") for each in mesh_zones):
            raise ValueError(f"the zone of a mesh is not below {zone}")


def _writable_hosts_file(config: Config) -> str:
    """The configured hosts file, or else the system's if it is the fallback for systemd-resolved. Empty for none."""
    if config.hosts_file:
        return config.hosts_file
    uses_resolved = config.dns_address and config.dns_resolved
    return HOSTS_FILE if uses_resolved else ""


def _mesh_address(packed: bytes) -> IPv4Address | IPv6Address:
    address = ip_address(packed)
    if not may_be_written(address):
        raise ValueError(f"{address} cannot be an address in a mesh")
    return address


def register(request: RegisterAtResolved, configs: Sequence[Config], accepted: DomainReader) -> CommandSequence:
    """Start the commands that register the daemon's DNS server with systemd-resolved. Raises `ValueError`."""
    if not any(_config_allows(config, request, accepted) for config in configs):
        raise ValueError("this DNS server is not configured for these domains")
    return run_registration(request.interface, request.server, request.domains, time.monotonic())


def _config_allows(config: Config, request: RegisterAtResolved, accepted: DomainReader) -> bool:
    # With `dnsPort: 0`, the kernel has chosen the port.
    port = config.dns_port or int(request.server.rpartition(":")[2])
    servers = {str(Endpoint(str(address), port)) for address in config.dns_address}
    if not config.dns_resolved or request.server not in servers:
        return False
    return all(_is_allowed_domain(domain, config.dns_zone, accepted) for domain in request.domains)


def _is_allowed_domain(domain: str, zone: str, accepted: DomainReader) -> bool:
    if domain.endswith(f".{zone}") or _REVERSE_ZONE_OF_MESH.fullmatch(domain):
        return True
    is_search_domain = domain.startswith(".")
    return not is_search_domain and bool(closest(domain, accepted()))
