"""Checks how the target of a DNS record, a DNS server and the name of a service are written. This needs no mesh."""

import re
from contextlib import suppress
from ipaddress import IPv4Address

from smeg.errors import LocalError
from smeg.model.settings.dns_records import DNS_PORT, MAX_PORT

_HOST_AND_PORT = re.compile(r"(\[.*\]|[^:]*):([^:]*)|(.*)#(.*)")
"""`HOST:PORT`, or `HOST#PORT` as in dnsmasq and Pi-hole."""


def split_port(text: str) -> tuple[str, str | None]:
    parts = _HOST_AND_PORT.fullmatch(text.strip())
    if parts is None:
        return text, None
    host, port = (each for each in parts.groups() if each is not None)
    return host, port


def read_server(text: str) -> tuple[str, int]:
    """The host and the port. Raises `LocalError`."""
    host, port = split_port(text)
    if port is None:
        return host, DNS_PORT
    if not re.fullmatch("[0-9]{1,5}", port) or not 0 < int(port) <= MAX_PORT:
        raise LocalError("bad-argument", f"{port[:20]!r} is not a port", "write a server such as 192.168.1.1:5353")
    return host, int(port)


def check_host(text: str) -> None:
    """Raises `LocalError` for a mistyped IPv4 address."""
    with suppress(ValueError):
        IPv4Address(text)
        return
    if re.fullmatch(r"[0-9]+(\.[0-9]+){2,}", text):  # The name of a machine has at most one dot.
        raise LocalError("bad-argument", f"{text[:60]!r} is not an IPv4 address", "give four numbers up to 255")


def check_service_name(name: str) -> None:
    """`name` is the key of the record. Raises `LocalError`."""
    if "." in name:
        hint = "add it with a label such as wiki; further names are ordinary records for its address"
        raise LocalError("bad-argument", "the name of a service must be a single label", hint).about("name")
