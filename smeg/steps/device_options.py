"""Reads the options for the file of a device, as a user has typed them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from ipaddress import ip_network

from smeg.commands.devices import ConfigFileOptions
from smeg.commands.members import ChosenOptions
from smeg.config.values import address, public_endpoint
from smeg.errors import LocalError
from smeg.model.devices.files import MAX_DNS_SERVERS, MAX_NETWORKS, MESH_DNS, NO_DNS, RANGES, FileOptions

_DEFAULT = "auto"


def read_options(given: ConfigFileOptions, before: ChosenOptions) -> FileOptions:
    """An option that is not `given` stays as it was `before`. Raises `LocalError`."""
    with _explaining("networks", "write shared subnets such as 192.168.2.0/24, or `ranges`"):
        words = _words(given.get("networks", before["networks"]), MAX_NETWORKS)
        networks = tuple(word if word == RANGES else str(ip_network(word)) for word in words)
    with _explaining("endpoint", "write a host name or an address, such as home.example.org:443 or [2001:db8::1]:443"):
        text = given.get("endpoint", before["endpoint"]).strip()
        endpoint = "" if text.lower() in ("", _DEFAULT) else str(public_endpoint(text))
    with _explaining("dns", "write addresses such as 192.168.1.1, `mesh` for the peer, or only `none`"):
        words = _words(given.get("dns", before["dns"]), MAX_DNS_SERVERS)
        dns = (NO_DNS,) if words == [NO_DNS] else tuple(word if word == MESH_DNS else _server(word) for word in words)
    return FileOptions(networks, endpoint, given.get("mtu") or before["mtu"] or 0, dns)


def _words(texts: Iterable[str], limit: int) -> list[str]:
    words = [word for word in dict.fromkeys(" ".join(texts).lower().replace(",", " ").split()) if word != _DEFAULT]
    if len(words) > limit:
        raise ValueError(f"at most {limit} values are allowed")
    if any("%" in word for word in words):
        raise ValueError("the address cannot have a zone (%interface)")
    return words


def _server(text: str) -> str:
    server = address(text)
    if server.is_unspecified or server.is_multicast:
        raise ValueError(f"{server} is not the address of a server")
    return str(server)


@contextmanager
def _explaining(option: str, hint: str) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise LocalError("bad-argument", f"--{option}: {str(error)[:200]}", hint) from None
