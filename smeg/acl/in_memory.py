"""Enforces a mesh's access rules (ACL) in memory, for the fake interfaces of dry runs."""

from smeg.acl.crossings import Crossings
from smeg.acl.entities import Network
from smeg.acl.services import Service
from smeg.acl.targets import Target, Targets


class DryRunRulesTable:
    """A fake of the nftables table from `nft_table.py`. It takes `interface` only because the real one does."""

    def __init__(self, interface: str) -> None:
        self._exists = False
        self._targets: Targets | None = None
        self._crossings: Crossings | None = None

    def block_if_missing(self) -> None:
        if not self._exists:
            # This host as a destination, with no allowed source.
            self.enforce((Target((), is_self=True),), Crossings(frozenset(), ()))

    def enforce(self, targets: Targets | None, crossings: Crossings | None = None) -> None:
        """Allow only `targets`, the destinations with their permitted sources. None allows everything."""
        self._exists = True
        self._targets = targets
        self._crossings = crossings

    def remove(self) -> None:
        self._exists = False
        self._targets = None
        self._crossings = None

    def forwards(self, source: Network, destination: Network, service: Service) -> bool:
        """Whether this host, as a bridge, lets a source open a connection to an address in another mesh."""
        return self._crossings is None or self._crossings.allows(source, destination, service)

    def allows(self, source: Network, service: Service) -> bool:
        """Whether a source may open a connection to this host itself."""
        return self._targets is None or any(each.is_self and each.allows(source, service) for each in self._targets)
