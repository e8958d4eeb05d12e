"""Finds the address under which this host is seen from outside, from the reports of the members that it dials.

A member that accepts a connection reports the address from which it came. One member may err or lie. So an address
counts only if at least two members report it, and they are the majority. Reports of this host's own addresses are left
out. An address that was agreed on stays until there is agreement on another one, because the end of a
connection proves nothing. A member that reports a new address may be the only one that was dialled since the change.
Then a few others are asked.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Collection, Container
from ipaddress import IPv4Address, IPv6Address

MIN_AGREEING = 2
"""Members that have to report the same address."""
MAX_REPORTS = 64
"""Members whose reports are kept. The oldest report is dropped first."""
MAX_EXTRA_DIALS = 4
"""Other members that are dialled because of an address on which there is no agreement. If each of them sees another
address, dialling more does not help."""
Address = IPv4Address | IPv6Address


def seen_address(raw: bytes) -> Address | None:
    """The address in these 4 or 16 bytes, if others could dial it; else None."""
    if len(raw) not in (4, 16):
        return None
    address: Address = IPv4Address(raw) if len(raw) == 4 else IPv6Address(raw)
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    useless = address.is_loopback or address.is_link_local or address.is_unspecified or address.is_multicast
    return None if useless else address


class AddressDiscovery:
    def __init__(self) -> None:
        self._reports: OrderedDict[bytes, Address] = OrderedDict()
        """The address that each member has reported, by the member's CURVE key."""
        self._agreed: dict[int, Address] = {}
        """The address that was agreed on, by IP version."""
        self._dials: Counter[Address] = Counter()
        """How many other members were dialled because of each address since the last agreement."""

    def add_report(self, curve: bytes, raw: bytes) -> None:
        """Record the address from which a connection came, as the member with this CURVE key reports it."""
        address = seen_address(raw)
        if address is None:
            return
        self._reports[curve] = address
        self._reports.move_to_end(curve)
        if len(self._reports) > MAX_REPORTS:
            self._reports.popitem(last=False)

    def forget(self, curve: bytes) -> None:
        """The connection to the member with this CURVE key has ended."""
        self._reports.pop(curve, None)

    def agreed(self, members: Container[bytes], local: Collection[str]) -> tuple[str, ...]:
        """The addresses that were agreed on, IPv4 first. `members` are the CURVE keys of the members, `local` this
        host's own addresses."""
        reported = self._foreign_addresses(members, local)
        for version in (4, 6):
            votes = Counter(address for address in reported if address.version == version)
            for address, count in votes.items():
                if count >= MIN_AGREEING and 2 * count > votes.total() and self._agreed.get(version) != address:
                    self._agreed[version] = address
                    self._dials.clear()
        return tuple(str(self._agreed[version]) for version in sorted(self._agreed))

    def try_extra_dial(self, members: Container[bytes], local: Collection[str]) -> bool:
        """Whether to dial another member now, because an address was reported on which there is no agreement. The call
        counts as a dial."""
        for address in self._foreign_addresses(members, local):
            if address != self._agreed.get(address.version) and self._dials[address] < MAX_EXTRA_DIALS:
                self._dials[address] += 1
                return True
        return False

    def _foreign_addresses(self, members: Container[bytes], local: Collection[str]) -> list[Address]:
        return [address for curve, address in self._reports.items() if curve in members and str(address) not in local]
