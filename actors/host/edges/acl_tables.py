"""Loads each mesh's access rules (ACL), which the ACL actor has compiled (`FilterWanted`), and reports the result."""

from actors.host.edges.tables import Tables, fallback_filtering
from actors.host.mailbox import Outbox
from smeg import messages as m
from smeg.model.host_setup.nft_text import table_name
from smeg.model.settings.enforced_rules import FallbackPolicy


class AclTables:
    def __init__(self, tables: Tables) -> None:
        self._tables = tables
        self.wanted: dict[str, m.FilterWanted] = {}
        self._changed_meshes: set[str] = set()
        self._interfaces_without_table: set[str] = set()

    def update(self, message: m.FilterWanted | m.MeshStopped) -> None:
        if isinstance(message, m.MeshStopped):
            self.wanted.pop(message.mesh, None)
        else:
            self.wanted[message.mesh] = message
            self._changed_meshes.add(message.mesh)

    def has_owned_table(self) -> bool:
        """Whether any ACL has a copy with `flags owner`, which other processes cannot flush."""
        return any(each.filter is not None and each.filter.has_owned_copy for each in self.wanted.values())

    def load(self, check_all: bool) -> list[Outbox]:
        """Load the tables that have changed. `check_all`: also restore the others if the kernel's differ.

        `FilterLoaded` has any error, and the filtering in effect. From these the ACL actor decides on the tunnels."""
        out: list[Outbox] = []
        meshes = self.wanted.keys() if check_all else self._changed_meshes
        for wanted in [self.wanted[mesh] for mesh in meshes if mesh in self.wanted]:
            error = self._tables.ensure_rules(wanted.interface, wanted.filter, wanted.former_interface)
            filtering = self._filtering(wanted.interface)
            echoed = wanted.guests, wanted.lists_addresses
            out.append(m.FilterLoaded(wanted.mesh, wanted.number, wanted.version, error, filtering, *echoed))
        self._changed_meshes.clear()
        return out

    def _filtering(self, interface: str) -> FallbackPolicy:
        found = fallback_filtering(interface)
        if found is not FallbackPolicy.OPEN:
            return found
        # Only rules get an owned copy, which still applies after a flush.
        name, owned = table_name(interface), self._tables.owned
        return FallbackPolicy.EARLIER_RULES if name in owned or owned.is_inherited(name) else found

    def remove_unused(self, gone_interfaces: set[str]) -> None:
        unused = gone_interfaces - {each.interface for each in self.wanted.values()}
        self._interfaces_without_table &= unused
        for interface in unused - self._interfaces_without_table:
            error = self._tables.remove_rules(interface)
            if not error:  # Otherwise the next call tries again.
                self._interfaces_without_table.add(interface)
