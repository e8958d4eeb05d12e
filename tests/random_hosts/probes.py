"""The requests that are tried in every combination, as far as their machines and addresses exist."""

from collections.abc import Container, Iterator
from itertools import product
from typing import NamedTuple

DNS, OPEN, CLOSED, PUBLISHED = 53, 80, 81, 8080
"""Ports. The firewall `inet` admits `OPEN`, but not `CLOSED`. `PUBLISHED` leads from the host to its container."""


class Probe(NamedTuple):
    client: str
    target: str
    """The name of an address: that of its machine, and after a dot which one, if the machine has several."""
    port: int
    family: int
    protocol: str

    @property
    def machine(self) -> str:
        return self.target.partition(".")[0]

    @property
    def which(self) -> str:
        return self.target.partition(".")[2]

    @property
    def server(self) -> str:
        """The machine that is meant to answer."""
        return "container" if self.port == PUBLISHED else self.machine

    def __str__(self) -> str:
        return f"{self.client} -> {self.target}:{self.port} (IPv{self.family}, {self.protocol})"


_FROM_INSIDE = """web web:53 neighbour neighbour:53 neighbour.private neighbour.private:53
    laptop.mesh far.mesh partner.work printer printer.range printer:53 depot.lan depot.lan:53"""
_TARGETS = {
    "host": f"{_FROM_INSIDE} container desktop desktop:53 desktop.range phone.mesh",
    "user": f"{_FROM_INSIDE} container desktop desktop:53 desktop.range phone.mesh",
    "container": f"{_FROM_INSIDE} host.mesh desktop desktop:53",
    "desktop": f"{_FROM_INSIDE} host.mesh host.lan host.lan:8080",
    "laptop": """web web:53 neighbour neighbour.private container phone.mesh partner.work host.work
        host.mesh host.mesh:81 host.mesh:8080 host.former host.lan host.lan:8080 host.range host.range:8080
        desktop desktop.range desktop:53 printer printer:53 depot.lan""",
    "printer": "host host:8080 host.mesh host.mesh:8080 laptop.mesh desktop desktop.range",
    "phone": "host.mesh host.mesh:8080 laptop.mesh far.mesh desktop.range printer.range",
    "partner": "host.work host.work:8080 host.mesh host.mesh:8080 host.former laptop.mesh desktop desktop.work_range",
    "neighbour": "host host:8080 host.private host.mesh host.former host.work laptop.mesh desktop desktop.range",
    "web": "host host:81 host:8080 desktop",
    "vm": "host.mesh host.mesh:8080 laptop.mesh",
}
_NEARBY = "host host:8080 host.lan host.lan:8080 host.bridge container desktop desktop:53 vm vm:53 neighbour"
_LOCAL_TARGETS = {
    **dict.fromkeys(("host", "container", "desktop"), f"{_NEARBY} neighbour.private web web:53"),
    "vm": f"{_NEARBY} neighbour:53 web web:53 depot.lan",
    "neighbour": f"{_NEARBY} host.private",
    "web": "host host:8080 desktop vm vm:53",
}
_PHONE_WITH_EXIT = {"phone": f"{_TARGETS['phone']} web web:53 neighbour.private container desktop printer depot.lan"}


def probes(absent: Container[str], addresses: Container[tuple[str, int]], phone_has_exit: bool) -> Iterator[Probe]:
    """`absent` are machines, and `addresses` the names and families of the addresses that exist."""
    return _probes(_TARGETS | _PHONE_WITH_EXIT if phone_has_exit else _TARGETS, absent, addresses)


def local_probes(absent: Container[str], addresses: Container[tuple[str, int]]) -> Iterator[Probe]:
    """The requests that need no mesh."""
    return (each for each in _probes(_LOCAL_TARGETS, absent, addresses) if each.client != each.machine)


def _probes(
    by_client: dict[str, str], absent: Container[str], addresses: Container[tuple[str, int]]
) -> Iterator[Probe]:
    for client, targets in by_client.items():
        for word, family, protocol in product(targets.split(), (4, 6), ("tcp", "udp")):
            target, _, port = word.partition(":")
            if client not in absent and (target, family) in addresses:
                yield Probe(client, target, int(port or OPEN), family, protocol)
