"""Reads the host's network and DNS settings that go into the WireGuard config file of a device, such as a phone."""

import re
from ipaddress import IPv4Address
from pathlib import Path

from smeg.commands.devices import PeerHost
from smeg.config.configuration import Config
from smeg.documents.endpoints import is_private
from smeg.edges.dns.local_servers import dns_sockets
from smeg.edges.dns.nameservers import PORT
from smeg.edges.netlink.host_routes import routed_ipv4
from smeg.edges.system.interfaces import read_local_networks
from smeg.errors import LocalError

_DOMAIN = re.compile(r"(?=.{1,253}\Z)([a-z0-9][a-z0-9-]*\.)*[a-z][a-z0-9-]*")
_RESOLVED_STUBS = (IPv4Address("127.0.0.53"), IPv4Address("127.0.0.54"))
"""The addresses at which systemd-resolved listens for this host alone."""


def read_peer_host(config: Config, forwards_ipv6: bool, offers_exit: bool = False) -> PeerHost:
    """Describe this host, the device's peer. Raises `LocalError`."""
    is_own_server = bool(config.dns_address) and config.dns_port == PORT
    try:
        has_dns_server = any(each.address not in _RESOLVED_STUBS for each in dns_sockets())
        return {
            "addresses": sorted(read_local_networks().own),
            "routed": list(map(str, routed_ipv4())),
            "resolvers": [],
            "search_domains": search_domains(),
            "runs_dns_server": has_dns_server and not is_own_server,
            "has_device_dns": bool(config.device_dns),
            "has_outside_domains": False,
            "forwards_ipv6": forwards_ipv6,
            "offers_exit": offers_exit,
            "public_dns": "",
            "has_public_port": any(endpoint.port is not None for endpoint in config.public_endpoint),
        }
    except OSError as error:
        message = f"cannot read the network settings of this host: {error}"
        raise LocalError("file-failed", message, "see `smeg-cli doctor`") from error


def without_lan(host: PeerHost) -> PeerHost:
    """The host details that an admin on another machine may know."""
    ipv4 = [each for each in host["addresses"] if ":" not in each]
    public = [each for each in ipv4 if not is_private(each)]
    return {**host, "addresses": public, "routed": [], "search_domains": [], "runs_dns_server": False}


def search_domains(file: Path = Path("/etc/resolv.conf")) -> list[str]:
    """The domains in the last `search` or `domain` line. Only valid names, because a DHCP server may choose them."""
    domains: list[str] = []
    if file.exists():
        for line in file.read_text(errors="replace").lower().splitlines():
            without_comment = re.split("[#;]", line)[0]
            match without_comment.split():
                case ["search" | "domain", *listed]:
                    domains = [word.removesuffix(".") for word in listed]
    return [word for word in dict.fromkeys(domains) if _DOMAIN.fullmatch(word)]
