"""The table of nftables that enforces the rules of one mesh. It stays as long as the interface, even without a
daemon."""

from __future__ import annotations

import socket

from smeg.edges.system.commands import run
from smeg.edges.system.host_watch import filter_generation
from smeg.edges.wireguard.rules_filter import (
    RulesFilter,
    changing,
    closed_filter,
    open_filter,
    removing,
    replacing,
    rules_filter,
    table_of,
)
from smeg.rules.enforcement import Target, Targets
from smeg.rules.entities import Network
from smeg.rules.services import Service

_LOAD = ("nft", "-f", "-")


class RulesTable:
    def __init__(self, interface: str) -> None:
        self._interface = interface
        self._inputs: tuple[Targets | None, int] = None, 0
        self._wanted = open_filter(interface)
        """The filter for `_inputs`."""
        self._written: RulesFilter | None = None
        self._generation = 0
        self._listing = ""
        """The table as nftables listed it in that generation."""

    def block_if_missing(self) -> None:
        """Let no connection begin, unless an earlier daemon has left a table."""
        if not self._list():
            self._write(closed_filter(self._interface))

    def enforce(self, targets: Targets | None, gossip_port: int) -> str:
        """Allow exactly this access, or everything for None. Returns an error message, or "" if there is none."""
        if self._inputs != (targets, gossip_port):
            name, self._inputs = self._interface, (targets, gossip_port)
            self._wanted = open_filter(name) if targets is None else rules_filter(name, targets, gossip_port)
        return self._write(self._wanted)

    def remove(self) -> None:
        run(_LOAD, removing(self._interface))
        self._written = None

    def _write(self, wanted: RulesFilter) -> str:
        """Nothing is written if the interface is gone. If only sets have changed, only the elements that differ are
        written, because sets can have thousands."""
        if all(name != self._interface for _, name in socket.if_nameindex()):
            return ""
        present = self._written if self._is_untouched() else None
        if wanted == present:
            return ""
        changes = changing(self._interface, present, wanted) if present is not None else None
        error = ""
        if changes is None or run(_LOAD, changes).error:
            error = run(_LOAD, replacing(self._interface, wanted)).error
        self._written = None if error else wanted
        self._generation, self._listing = filter_generation(), self._list()
        return error

    def _is_untouched(self) -> bool:
        """Whether no other program has changed the table since it was written."""
        if self._written is None or self._generation == filter_generation():
            return True
        before = self._listing
        self._generation, self._listing = filter_generation(), self._list()
        return self._listing == before

    def _list(self) -> str:
        """The table without the elements of sets, which take long to list. Empty if there is none."""
        return run(["nft", "--terse", "--stateless", "list", "table", *table_of(self._interface).split()]).output


class DryRunRulesTable:
    """A `RulesTable` in memory, for interfaces that exist only there."""

    def __init__(self, interface: str) -> None:
        self._exists = False
        self._targets: Targets | None = None

    def block_if_missing(self) -> None:
        if not self._exists:
            self.enforce((Target((), is_self=True),), 0)

    def enforce(self, targets: Targets | None, gossip_port: int) -> str:
        self._exists, self._targets = True, targets
        return ""

    def remove(self) -> None:
        self._exists, self._targets = False, None

    def allows(self, source: Network, service: Service) -> bool:
        """Whether a source may begin a connection to this host itself."""
        return self._targets is None or any(each.is_self and each.allows(source, service) for each in self._targets)
