"""Discovers this host's public address from the source addresses that other members observe, as STUN does.

A member that accepts a connection reports its source address. One member may err or lie, so an address is adopted only
if at least two members report it and they are the majority. Reports of this host's local addresses are ignored. An
adopted address stays until another one is adopted, because a closed connection proves nothing. If a single member
reports a new address, a few more members are dialled to confirm it.
"""

from collections import Counter, OrderedDict
from collections.abc import Collection, Container

from smeg.documents.endpoints import Address, parse_reported_address

MIN_AGREEING = 2
MAX_REPORTS = 64
"""Members whose reports are kept. The oldest report is dropped first."""
MAX_EXTRA_DIALS = 4
"""Extra members that are dialled to confirm one address. If each sees another address, more dials do not help."""


class AddressDiscovery:
    """Collects the members' reports, and adopts at most one public address for each IP version."""

    def __init__(self) -> None:
        self._reports: OrderedDict[bytes, Address] = OrderedDict()
        """The address that each member has reported, by the member's CURVE key."""
        self._agreed: dict[int, Address] = {}
        """The adopted address, by IP version."""
        self._dials: Counter[Address] = Counter()
        """The extra dials since the last adoption, for each of the newest `MAX_REPORTS` addresses."""

    def add_report(self, curve: bytes, raw: bytes) -> None:
        """Record the source address that a member reports. `curve` is the member's CURVE key."""
        address = parse_reported_address(raw)
        if address is None:
            return
        self._reports[curve] = address
        self._reports.move_to_end(curve)
        if len(self._reports) > MAX_REPORTS:
            self._reports.popitem(last=False)

    def forget(self, curve: bytes) -> None:
        """Drop a member's report, because the connection to it has closed."""
        self._reports.pop(curve, None)

    def adopt_majority(self, members: Container[bytes], local: Collection[str]) -> tuple[str, ...]:
        """Count the votes, adopt any new majority, and return the adopted addresses, IPv4 first. `members` are the
        CURVE keys of the members, `local` this host's own addresses."""
        reported = self._reported_addresses(members, local)
        for version in (4, 6):
            votes = Counter(address for address in reported if address.version == version)
            for address, count in votes.items():
                has_majority = count >= MIN_AGREEING and 2 * count > votes.total()
                if has_majority and self._agreed.get(version) != address:
                    self._agreed[version] = address
                    self._dials.clear()
        return tuple(str(self._agreed[version]) for version in sorted(self._agreed))

    def try_extra_dial(self, members: Container[bytes], local: Collection[str]) -> bool:
        """Take one dial from the budget of an unconfirmed address. Returns whether to dial another member now."""
        for address in self._reported_addresses(members, local):
            if address != self._agreed.get(address.version) and self._dials[address] < MAX_EXTRA_DIALS:
                self._dials[address] += 1
                if len(self._dials) > MAX_REPORTS:
                    oldest = next(iter(self._dials))
                    del self._dials[oldest]
                return True
        return False

    def _reported_addresses(self, members: Container[bytes], local: Collection[str]) -> list[Address]:
        return [address for curve, address in self._reports.items() if curve in members and str(address) not in local]
