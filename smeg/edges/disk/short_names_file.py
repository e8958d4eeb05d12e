"""Reads and writes `short-names.json`, which pins what each single-label host name refers to on this host.

The first binding of a name wins, so that members and LAN hosts cannot hijack each other (`actors/dns/short_names.py`).

`names` has an empty owner for each name of the host's resolver, and `resolvers` has its `ResolverKind`, if that is
known.
"""

from collections.abc import Mapping
from pathlib import Path

import msgspec
import orjson

from smeg.edges.disk.loader import load, save
from smeg.edges.disk.state_files import DNS_SHORT_NAMES, SHORT_NAMES, StateFile
from smeg.messages import ResolverKind
from smeg.model.storage.damage import Damage
from smeg.util.replacing import replace

FILE = SHORT_NAMES.name
DNS_SERVER_FILE = DNS_SHORT_NAMES.name
"""Used by the daemon's DNS server if the hosts file already uses `FILE`."""


class _Contents(msgspec.Struct):
    """Unknown fields are ignored."""

    names: dict[str, str]
    resolvers: dict[str, ResolverKind] = {}


def load_bindings(path: Path) -> tuple[dict[str, str], Damage | None]:
    """Empty without a usable file."""
    bindings, damage = load(path.parent, _row(path), _parse)
    return bindings or {}, damage


def write_bindings(path: Path, bindings: Mapping[str, str]) -> None:
    """Raises `LocalError` (`store-failed`)."""
    resolvers = {label: owner for label, owner in bindings.items() if owner in ResolverKind}
    contents = {"names": {**bindings, **dict.fromkeys(resolvers, "")}, "resolvers": resolvers}
    save(path.parent, _row(path), _parse, orjson.dumps(contents, option=orjson.OPT_SORT_KEYS) + b"\n")


def _row(path: Path) -> StateFile:
    """The two files differ only in their names."""
    return replace(SHORT_NAMES, name=path.name)


def _parse(data: bytes) -> dict[str, str]:
    try:
        contents = msgspec.convert(orjson.loads(data), _Contents)
    except msgspec.ValidationError:
        raise ValueError("it has no list of names") from None
    return {label: owner or contents.resolvers.get(label, "") for label, owner in contents.names.items()}
