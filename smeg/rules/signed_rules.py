"""The rules of a mesh as admins sign them: the text that somebody wrote, and the ids of the nodes that it names.

A node that runs an older version ignores each rule that it does not understand. That never allows more, because rules
only allow.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache

import orjson

from smeg.config.yaml_causes import BREAK
from smeg.documents.signed_settings import LONGEST, Setting
from smeg.errors import LocalError
from smeg.model.enforced_rules import SETTING
from smeg.rules.access import Access, Names
from smeg.rules.entities import Entity, Network, as_network, with_named_networks
from smeg.rules.reading import MAX_TEXT, VERSION, Rules, read

_MAX_UNPACKED = 8 * MAX_TEXT
"""bytes."""


@dataclass(frozen=True)
class SignedRules:
    text: str | None
    """None if the mesh has no rules."""
    names: Names = field(default_factory=dict)
    until: int = 0
    """When the version before comes back unless somebody confirms this one, in seconds since 1970; 0 for never."""

    @cached_property
    def rules(self) -> Rules | None:
        return read(self.text).rules if self.text is not None else None

    def numbered(self, version: int) -> SignedRules:
        """The same rules. Their text ends with the version that it belongs to, so that nobody who edits it overwrites
        the changes of others unnoticed."""
        if self.text is None:
            return self
        lines = [line for line in BREAK.split(self.text) if not VERSION.fullmatch(line)]
        text = "\n".join(lines).rstrip("\n")
        return replace(self, text=f"{text}\n# version: {version}\n")

    def equals_but_for_version(self, other: SignedRules) -> bool:
        return self.numbered(0) == other.numbered(0)

    def networks(self) -> dict[Network, str]:
        """The networks in the rules, each with its name there: a prefix, or `mesh:NAME`."""
        names = self.rules.lines if self.rules is not None else ()
        found = ((as_network(each), name) for name in names for each in self.names.get(name, (name,)))
        return {network: name for network, name in found if network is not None}

    def access(self, entities: Sequence[Entity]) -> Access:
        return Access(self.rules, self.names, with_named_networks(entities, self.networks()))


NO_RULES = SignedRules(None)


def pack(signed: SignedRules) -> bytes:
    """The value of the setting. Raises `LocalError` (`rules-too-long`)."""
    if signed.text is None:
        return b""
    content = {"text": signed.text, "names": signed.names, "until": signed.until}
    value = zlib.compress(orjson.dumps(content), 9)
    if len(value) > LONGEST:
        message = f"the rules take {len(value)} bytes, and {LONGEST} fit"
        raise LocalError("rules-too-long", message, "name members by tags instead of one by one")
    return value


@lru_cache(maxsize=16)
def unpack(value: bytes) -> SignedRules:
    """The inverse of `pack`. Raises `ValueError`."""
    if not value:
        return NO_RULES
    try:
        match orjson.loads(zlib.decompressobj().decompress(value, _MAX_UNPACKED)):
            case {"text": str(text), "names": dict(names), "until": int(until)}:
                return SignedRules(text, {name: tuple(map(str, ids)) for name, ids in names.items()}, until)
    except (zlib.error, TypeError) as error:
        raise ValueError(str(error)) from error
    raise ValueError("these are no rules")


def rules_of(setting: Setting | None) -> SignedRules:
    """The rules in a setting. If they cannot be read, nothing is allowed."""
    try:
        return unpack(setting.value) if setting is not None else NO_RULES
    except ValueError:
        return SignedRules("")


def rules_in(settings: Mapping[str, Setting]) -> SignedRules:
    """The rules of a mesh with these settings."""
    return rules_of(settings.get(SETTING))
