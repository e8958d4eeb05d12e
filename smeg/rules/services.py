"""Protocols and ports, as rules name them: `https`, `5432`, `8000-8100`, `53/udp` or `icmp`."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from difflib import get_close_matches
from typing import Literal

from smeg.notation import short_repr

LAST_PORT = 65535
Protocol = Literal["icmp", "tcp", "udp"]
_NUMBERS = re.compile(r"([0-9]{1,5})(?: ?- ?([0-9]{1,5}))?(?:/(tcp|udp))?")
_PROTOCOL_FIRST = re.compile(r"(tcp|udp)[ :/]([0-9]{1,5}(?:-[0-9]{1,5})?)")


@dataclass(frozen=True, slots=True, order=True)
class Service:
    """A range of ports of one protocol. ICMP has no ports."""

    protocol: Protocol
    first: int = 0
    last: int = LAST_PORT

    @property
    def ports(self) -> str:
        return str(self.first) if self.first == self.last else f"{self.first}-{self.last}"

    def __str__(self) -> str:
        return self.protocol if (self.first, self.last) == (0, LAST_PORT) else f"{self.ports}/{self.protocol}"


Services = tuple[Service, ...]
"""Sorted, without overlaps."""
ICMP = Service("icmp")
EVERYTHING: Services = (ICMP, Service("tcp"), Service("udp"))
"""In rules, this also allows all other protocols."""

_PORTS: dict[str, str] = {
    "dns": "53", "ftp": "21/tcp", "git": "9418/tcp", "http": "80/tcp", "https": "443", "imap": "143/tcp",
    "imaps": "993/tcp", "ipp": "631/tcp", "ldap": "389/tcp", "ldaps": "636/tcp", "mongodb": "27017/tcp",
    "mqtt": "1883/tcp", "mqtts": "8883/tcp", "mysql": "3306/tcp", "nfs": "2049/tcp", "ntp": "123/udp",
    "postgres": "5432/tcp", "rdp": "3389", "redis": "6379/tcp", "smb": "445/tcp", "smtp": "25/tcp",
    "snmp": "161/udp", "ssh": "22/tcp", "submission": "587/tcp", "syslog": "514/udp", "vnc": "5900/tcp",
}  # fmt: skip
"""The ports of services, by name."""
_NAMES = {ports: name for name, ports in _PORTS.items()}


def read_service(text: str) -> Services:
    """Raises `ValueError`."""
    word = text.strip().lower()
    if word in ("icmp", "ping"):
        return (ICMP,)
    if word in ("tcp", "udp"):
        return (Service("tcp" if word == "tcp" else "udp"),)
    found = _NUMBERS.fullmatch(_PORTS.get(word, word))
    if found is None:
        raise ValueError(f"is {short_repr(text)}{_suggestion(word)}")
    first = int(found[1])
    last = int(found[2] or first)
    if not 0 < first <= last <= LAST_PORT:
        raise ValueError(f"is {short_repr(text)}; ports are 1 to {LAST_PORT}, the lower one first")
    protocols: tuple[Protocol, ...] = ("tcp", "udp")
    return tuple(Service(protocol, first, last) for protocol in protocols if found[3] in (None, protocol))


def _suggestion(word: str) -> str:
    if found := _PROTOCOL_FIRST.fullmatch(word):
        return f" (did you mean {found[2]}/{found[1]}?)"
    if found := re.fullmatch(r"([0-9]{1,5}) ?[^\w ,] ?([0-9]{1,5})", word):
        return f" (did you mean {found[1]}-{found[2]}?)"
    if len(words := re.split("[, ]+", word[:80])) > 1:
        return f" (did you mean [{', '.join(words)}]?)"
    if word in ("*", "all", "any"):
        return " (to allow all ports, leave this field out)"
    near = get_close_matches(word[:40], (*_PORTS, "icmp"), 1)
    return f" (did you mean {near[0]}?)" if near else ""


def overlap(one: Service, other: Service) -> bool:
    return one.protocol == other.protocol and one.first <= other.last and other.first <= one.last


def united(services: Iterable[Service]) -> Services:
    """The same services, without overlaps."""
    found: list[Service] = []
    for service in sorted(services):
        before = found[-1] if found else None
        if before is not None and before.protocol == service.protocol and service.first <= before.last + 1:
            found[-1] = Service(service.protocol, before.first, max(before.last, service.last))
        else:
            found.append(service)
    return tuple(found)


def without(services: Services, others: Services) -> Services:
    """The services that are not among the others."""
    left = list(services)
    for other in others:
        left = [piece for service in left for piece in _subtract(service, other)]
    return tuple(left)


def _subtract(service: Service, other: Service) -> Iterable[Service]:
    if not overlap(service, other):
        return [service]
    ranges = [(service.first, other.first - 1), (other.last + 1, service.last)]
    return [Service(service.protocol, first, last) for first, last in ranges if first <= last]


def listed(services: Services) -> str:
    """The services in words."""
    if services == EVERYTHING:
        return "everything"
    by_ports: dict[tuple[int, int], list[str]] = {}
    for service in services:
        by_ports.setdefault((service.first, service.last), []).append(str(service))
    words = []
    for texts in by_ports.values():
        is_tcp_and_udp = len(texts) == 2 and texts[0].endswith("/tcp")
        words.append(texts[0].removesuffix("/tcp") if is_tcp_and_udp else " and ".join(texts))
    return ", ".join(_NAMES.get(word, word) for word in words) or "nothing"
