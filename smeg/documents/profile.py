"""Validates and serialises the profile of a node: the alias, description and DNS-SD services that its user publishes.

A profile is validated both when it is created and when it is read. It is part of the node's signed record and of its
`mesh.json`, and empty fields are omitted in both. Alias conflicts between nodes are not detected here.
A description may contain zero-width "shaping" characters: joiners, bidirectional marks and emoji tag letters.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from unicodedata import category, ucd_3_2_0

import orjson
from msgspec import Struct

from smeg.commands import members
from smeg.util.dns_labels import LABEL, LABEL_RULE, did_you_mean
from smeg.util.replacing import replace
from smeg.util.text_decoding import is_visible, one_line_problem, without_shaping

MAX_DESCRIPTION_BYTES = 256
MAX_SERVICES = 16
MAX_ATTRIBUTES = 16
MAX_ATTRIBUTE_BYTES = 255
"""The longest string of a TXT record (RFC 1035, 3.3.14)."""
MAX_PROFILE_JSON_BYTES = 1536
_UNASSIGNED = "Cn"  # The Unicode category of code points that have no character yet.
PROTOCOLS = ("tcp", "udp")
FIELDS = ("alias", "description", "services", "text")
"""The fields of a record that make up the profile. If some members might refuse the description, `text` has all of it,
and `description` has the part that every member accepts."""

_SERVICE = re.compile(r"(?=[a-z0-9-]{1,15}\Z)(?=.*[a-z])[a-z0-9]+(?:-[a-z0-9]+)*")
"""A service name of RFC 6335, 5.1, in lower case."""
_OLD_EMOJI = re.compile("[\U0001f1e6-\U0001f1ff\U0001f300-\U0001f64f\U0001f680-\U0001f6c5\U0001f900-\U0001f9ff]")
"""Emoji of Unicode 14 and before, which every supported Python knows."""
_ATTRIBUTE = re.compile(r"[\x20-\x3c\x3e-\x7e]+(?:=.*)?")
"""`key` or `key=value` (RFC 6763, 6.4)."""


@dataclass(frozen=True, slots=True)
class Service:
    """A service that a node offers. Raises `ValueError` if SRV and TXT records cannot express it."""

    name: str
    port: int
    protocol: str = "tcp"
    text: tuple[str, ...] = ()
    """The attributes in its TXT record, each of the form `key=value` or `key`."""

    def __post_init__(self) -> None:
        if not _SERVICE.fullmatch(self.name):
            raise ValueError(f"service {self.name[:40]!r} is not 1 to 15 of a-z, 0-9 and single -, with a letter")
        if self.protocol not in PROTOCOLS:
            raise ValueError(f"protocol {self.protocol[:40]!r} of {self.name} is neither tcp nor udp")
        if not 1 <= self.port <= 65535:
            raise ValueError(f"port {self.port} of {self.name} is not between 1 and 65535")
        if len(self.text) > MAX_ATTRIBUTES:
            raise ValueError(f"{self.name} has {len(self.text)} attributes; the limit is {MAX_ATTRIBUTES}")
        for entry in self.text:
            is_too_long = len(entry.encode()) > MAX_ATTRIBUTE_BYTES
            if is_too_long or not entry.isprintable() or not _ATTRIBUTE.fullmatch(entry):
                expected = f"printable `key=value` of at most {MAX_ATTRIBUTE_BYTES} bytes, the key in ASCII"
                raise ValueError(f"text {entry[:40]!r} of {self.name} is not {expected}")

    @property
    def name_and_protocol(self) -> tuple[str, str]:
        """A node has at most one service for each such pair."""
        return self.name, self.protocol

    def fields(self) -> dict[str, Any]:
        """The fields for a record, without those that have their default."""
        fields: dict[str, Any] = {"name": self.name, "port": self.port}
        if self.protocol != "tcp":
            fields["protocol"] = self.protocol
        if self.text:
            fields["text"] = list(self.text)
        return fields

    def api_row(self) -> members.ServiceRow:
        return {"name": self.name, "port": self.port, "protocol": self.protocol, "text": list(self.text)}


class NodeProfile(Struct, frozen=True):
    """The alias, description and services of a node. Raises `ValueError` if a value is out of bounds."""

    alias: str = ""
    """A DNS label."""
    description: str = ""
    services: tuple[Service, ...] = ()
    """Sorted by `name_and_protocol`, with at most one service for each."""

    def __post_init__(self) -> None:
        if self.alias and not LABEL.fullmatch(self.alias):
            raise ValueError(f"alias {self.alias[:80]!r} is not {LABEL_RULE}{did_you_mean(self.alias)}")
        size = len(self.description.encode())
        if size > MAX_DESCRIPTION_BYTES:
            raise ValueError(f"the description has {size} bytes; the limit is {MAX_DESCRIPTION_BYTES}")
        if not is_visible(self.description):
            raise ValueError(f"the description {one_line_problem(without_shaping(self.description))}")
        keys = [service.name_and_protocol for service in self.services]
        if len(keys) > MAX_SERVICES:
            raise ValueError(f"{len(keys)} services; the limit is {MAX_SERVICES}")
        if keys != sorted(set(keys)):
            raise ValueError("the services are not sorted, or one is listed twice")
        if len(orjson.dumps(self.fields())) > MAX_PROFILE_JSON_BYTES:
            raise ValueError(f"alias, description and services have more than {MAX_PROFILE_JSON_BYTES} bytes in all")

    def with_service(self, service: Service) -> NodeProfile:
        """Return a copy with this service. It replaces the one with the same name and protocol."""
        others = (other for other in self.services if other.name_and_protocol != service.name_and_protocol)
        services = sorted((*others, service), key=lambda each: each.name_and_protocol)
        return replace(self, services=tuple(services))

    def fields(self) -> dict[str, Any]:
        """The fields for a record. Empty fields are left out."""
        printable = _printable_everywhere(self.description)
        full_text = self.description if printable != self.description else ""
        texts = {"alias": self.alias, "description": printable, "text": full_text}
        fields: dict[str, Any] = {name: text for name, text in texts.items() if text}
        if self.services:
            fields["services"] = [service.fields() for service in self.services]
        return fields

    def api_row(self) -> members.MemberProfile:
        services = [service.api_row() for service in self.services]
        return {"alias": self.alias, "description": self.description, "services": services}


def _printable_everywhere(description: str) -> str:
    """The part of a description that is printable in the Unicode version of every supported Python. Members must agree
    on whether a record is valid, and stored records have exactly this part beside their full text."""
    if description.isascii():
        return description
    return "".join(each for each in without_shaping(description) if each.isprintable() and _is_old_character(each))


def _is_old_character(character: str) -> bool:
    is_assigned_in_unicode_3_2 = ucd_3_2_0.category(character) != _UNASSIGNED
    return is_assigned_in_unicode_3_2 or _OLD_EMOJI.match(character) is not None


EMPTY_PROFILE = NodeProfile()
"""Thousands of records share this object."""


def read_profile(fields: Mapping[str, object]) -> NodeProfile:
    """Read the profile in the fields of a record. Other fields are ignored. Raises `ValueError`."""
    if not any(name in fields for name in FIELDS):
        return EMPTY_PROFILE
    alias = fields.get("alias", "")
    description = fields.get("description", "")
    if not isinstance(alias, str):
        raise ValueError("the alias is not text")
    if not isinstance(description, str):
        raise ValueError("the description is not text")
    if without_shaping(description) != description:
        raise ValueError("the description holds characters that other members refuse")
    services = fields.get("services", [])
    if not isinstance(services, list) or len(services) > MAX_SERVICES:
        raise ValueError(f"the services are not a list of at most {MAX_SERVICES}")

    # `text` counts only if `description` is its reduced form: see `FIELDS`.
    full_text = fields.get("text")
    if isinstance(full_text, str) and _printable_everywhere(full_text) == description:
        description = full_text  # If it is invalid, `NodeProfile` refuses it, as the released readers of `text` do.
    return NodeProfile(alias, description, tuple(read_service(each, skip_unassigned=True) for each in services))


def read_service(value: object, *, skip_unassigned: bool = False) -> Service:
    """Read a service from a record or a request. Raises `ValueError`. `skip_unassigned` omits the attributes with
    characters that this Python's Unicode lacks: a record's author may have a newer one, and has to stay a member."""
    match value:
        case {"name": str(name), "port": int(port), **rest} if not isinstance(port, bool):
            protocol = rest.get("protocol", "tcp")
            text = rest.get("text", [])
            if isinstance(protocol, str) and isinstance(text, list) and all(isinstance(each, str) for each in text):
                if skip_unassigned:
                    text = [each for each in text if _UNASSIGNED not in map(category, each)]
                return Service(name, port, protocol, tuple(text))
    raise ValueError("a service is not a name, a port, a protocol and a list of texts")
