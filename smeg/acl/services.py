"""Parses, formats and combines the protocols and ports of access rules: `https`, `8000-8100`, `53/udp` or `icmp`."""

import re
from collections.abc import Iterable
from difflib import get_close_matches
from typing import Literal

from msgspec import Struct

from smeg.acl.hints import NEGATION, NO_EXCEPTIONS
from smeg.util.notation import short_repr

LAST_PORT = 65535
Protocol = Literal["icmp", "tcp", "udp"]
_PORT_RANGE = re.compile(r"([0-9]{1,5})(?: ?- ?([0-9]{1,5}))?(?:/(tcp|udp))?")
_RANGE_SIGN = re.compile(r"(?<=[0-9])\s*(?:[-\u2010-\u2015\u2212\u2026]|\.\.\.?|to)\s*(?=[0-9])")
_SEPARATOR = re.compile(r"(?:[\s,;:/|&+]|\band\b|\bor\b|\bports?\b)+")
_COLON_RANGE = re.compile(r"([0-9]{4,5}):([0-9]{4,5})")
_MAX_COLON_SPAN = 1000
"""iptables writes a range with a colon, but to Docker `3000:8080` is two ports. Only a short span counts as a range."""
_PROTOCOLS: tuple[Protocol, ...] = ("tcp", "udp")


class Service(Struct, frozen=True, order=True):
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

_WELL_KNOWN: dict[str, str] = {
    "dns": "53", "ftp": "21/tcp", "git": "9418/tcp", "http": "80/tcp", "https": "443", "imap": "143/tcp",
    "imaps": "993/tcp", "ipp": "631/tcp", "ldap": "389/tcp", "ldaps": "636/tcp", "mongodb": "27017/tcp",
    "mqtt": "1883/tcp", "mqtts": "8883/tcp", "mysql": "3306/tcp", "nfs": "2049/tcp", "ntp": "123/udp",
    "postgres": "5432/tcp", "rdp": "3389", "redis": "6379/tcp", "smb": "445/tcp", "smtp": "25/tcp",
    "snmp": "161/udp", "ssh": "22/tcp", "submission": "587/tcp", "syslog": "514/udp", "vnc": "5900/tcp",
}  # fmt: skip
_NAME_BY_PORTS = {ports: name for name, ports in _WELL_KNOWN.items()}


def read_service(text: str) -> Services:
    """Parse a service name, a protocol, a port or a port range. Raises `ValueError`."""
    word = text.strip().lower()
    if word in ("icmp", "ping"):
        return (ICMP,)
    if word in _PROTOCOLS:
        return tuple(Service(protocol) for protocol in _PROTOCOLS if protocol == word)
    found = _PORT_RANGE.fullmatch(_WELL_KNOWN.get(word, word))
    if found is None:
        raise ValueError(f"is {short_repr(text)}{_suggestion(word)}")

    first = int(found[1])
    last = int(found[2] or first)
    if not 0 < first <= last <= LAST_PORT:
        raise ValueError(f"is {short_repr(text)}; ports are 1 to {LAST_PORT}, the lower one first")
    return tuple(Service(protocol, first, last) for protocol in _PROTOCOLS if found[3] in (None, protocol))


def usual_protocol(services: Services) -> Services:
    """Of a port without a protocol, the part that its clients use: TCP, or UDP for the likes of DNS. Other services
    stay as they are."""
    match services:
        case (Service(protocol="tcp") as tcp, Service(protocol="udp") as udp) if tcp.ports == udp.ports:
            is_for_udp = udp.ports == _WELL_KNOWN["dns"] or str(udp) in _NAME_BY_PORTS
            return (udp,) if is_for_udp else (tcp,)
    return services


def _suggestion(word: str) -> str:
    """A hint for an invalid service, or "". It never names more ports or protocols than the text does."""
    word = word[:80]
    if NEGATION.search(word):
        return f" ({NO_EXCEPTIONS})"
    if word in ("*", "all", "any"):
        return " (to allow all ports, leave this field out)"
    found = _COLON_RANGE.fullmatch(word)
    if found and 0 < int(found[2]) - int(found[1]) <= _MAX_COLON_SPAN:
        return f" (did you mean {found[1]}-{found[2]}?)"

    words = _SEPARATOR.split(_RANGE_SIGN.sub("-", word))
    guesses = _guess_services([each for each in words if each])
    if len(guesses) == 1:
        return f" (did you mean {guesses[0]}?)"
    if guesses:
        return f" (did you mean [{', '.join(guesses)}]?)"

    near = get_close_matches(word[:40], (*_WELL_KNOWN, "icmp"), 1, cutoff=0.75) if word.isalpha() else []
    return f" (did you mean {near[0]}?)" if near else ""


def _guess_services(words: list[str]) -> list[str]:
    """Guess the services for words such as `tcp 22 80`, where a protocol applies to the ports. Empty if ambiguous."""
    protocols = [each for each in words if each in _PROTOCOLS]
    ports = [each for each in words if each not in _PROTOCOLS]
    if not ports:  # tcp udp
        return list(dict.fromkeys(protocols))
    if not all(_PORT_RANGE.fullmatch(each) or each in (*_WELL_KNOWN, "icmp", "ping") for each in ports):
        return []
    if not protocols:  # ssh 80
        return list(dict.fromkeys(ports))
    if not all(map(_PORT_RANGE.fullmatch, ports)):  # udp ssh
        return []
    if len(set(protocols)) == 1:  # tcp 22 80
        return list(dict.fromkeys(f"{each}/{protocols[0]}" for each in ports))
    if len(ports) == 1:  # tcp udp 53
        return ports
    alternates = len(ports) == len(protocols) and protocols in (words[::2], words[1::2])  # tcp 22 udp 53
    return [f"{port}/{protocol}" for port, protocol in zip(ports, protocols, strict=True)] if alternates else []


def overlap(one: Service, other: Service) -> bool:
    return one.protocol == other.protocol and one.first <= other.last and other.first <= one.last


def union(services: Iterable[Service]) -> Services:
    found: list[Service] = []
    for service in sorted(services):
        previous = found[-1] if found else None
        if previous is not None and previous.protocol == service.protocol and service.first <= previous.last + 1:
            found[-1] = Service(service.protocol, previous.first, max(previous.last, service.last))
        else:
            found.append(service)
    return tuple(found)


def intersection(services: Services, others: Services) -> Services:
    return tuple(
        Service(one.protocol, max(one.first, other.first), min(one.last, other.last))
        for one in services
        for other in others
        if overlap(one, other)
    )


def without(services: Services, others: Services) -> Services:
    for other in others:
        services = tuple(piece for service in services for piece in _subtract(service, other))
    return services


def _subtract(service: Service, other: Service) -> Iterable[Service]:
    if not overlap(service, other):
        return [service]
    ranges = [(service.first, other.first - 1), (other.last + 1, service.last)]
    return [Service(service.protocol, first, last) for first, last in ranges if first <= last]


def format_services(services: Services) -> str:
    if services == EVERYTHING:
        return "everything"
    by_ports: dict[tuple[int, int], list[str]] = {}
    for service in services:
        by_ports.setdefault((service.first, service.last), []).append(str(service))

    words = []
    for texts in by_ports.values():
        is_tcp_and_udp = len(texts) == 2 and texts[0].endswith("/tcp")
        words.append(texts[0].removesuffix("/tcp") if is_tcp_and_udp else " and ".join(texts))
    return ", ".join(_NAME_BY_PORTS.get(word, word) for word in words) or "nothing"
