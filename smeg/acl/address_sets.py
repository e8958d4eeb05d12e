"""Formats the address sets of an nftables table incrementally, since one member changes little in a large set."""

from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

from smeg.acl.entities import Network
from smeg.acl.targets import Sources
from smeg.model.host_setup.nft_text import FAMILIES

type _ByVersion = Mapping[int, frozenset[str]]
_NOTHING: _ByVersion = dict.fromkeys(FAMILIES, frozenset())


class Formatted(NamedTuple):
    """Some sources, and their text by IP version."""

    sources: Sources = frozenset()
    hosts: _ByVersion = _NOTHING
    prefixes: _ByVersion = _NOTHING


class AddressSets:
    """Remembers the sets of the last table, by the name of their chain."""

    def __init__(self) -> None:
        self._previous: dict[str, Formatted] = {}
        self._current: dict[str, Formatted] = {}

    def format(self, chain: str, sources: Sources) -> Formatted:
        before = self._previous.get(chain, Formatted())
        changed = before.sources ^ sources
        hosts = {each for each in changed if each.prefixlen == each.max_prefixlen}
        texts = _toggled(before.hosts, hosts, _address), _toggled(before.prefixes, changed - hosts, str)
        self._current[chain] = Formatted(sources, *texts)
        return self._current[chain]

    def finish_table(self) -> None:
        self._previous, self._current = self._current, {}


def _toggled(texts: _ByVersion, changed: Collection[Network], as_text: Callable[[Network], str]) -> _ByVersion:
    """Add each of the `changed` networks that is absent, and remove each that is present."""
    return {
        version: texts[version] ^ {as_text(each) for each in changed if each.version == version} for version in texts
    }


def _address(host: Network) -> str:
    """Format a host address. `str` takes ten times as long, because it shortens an IPv6 address."""
    if host.version == 4:
        return ".".join(map(str, host.network_address.packed))
    return host.network_address.packed.hex(":", 2)
