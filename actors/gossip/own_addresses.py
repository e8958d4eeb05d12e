"""The addresses at which this host is reached: its own, and the one that other members see."""

from __future__ import annotations

from collections.abc import Iterable

from smeg import messages as m
from smeg.core import Message
from smeg.edges.netlink.host_watch import AddressWatch
from smeg.edges.system.interfaces import read_local_networks
from smeg.edges.underlay.addresses import local_addresses
from smeg.local.connectivity.address_discovery import AddressDiscovery
from smeg.membership.address_book import AddressBook

REFRESH_EVERY = 30.0
"""Seconds between two readings of this host's own addresses."""
REFRESH_SOON = 0.3
"""Seconds from a change that the kernel reports until the next reading. Often several addresses change together."""


class OwnAddresses:
    """`discovery` collects the addresses at which other members see this host. Times are monotonic seconds."""

    def __init__(self, address_book: AddressBook, now: float) -> None:
        self._address_book = address_book
        self._watch = AddressWatch()
        self.descriptors = self._watch.descriptors
        self.discovery = AddressDiscovery()
        self.local = local_addresses()
        self.refresh_at = now + REFRESH_EVERY
        self._reported: tuple[tuple[str, ...], tuple[str, ...]] = self.local, ()
        address_book.is_near = read_local_networks().is_on_link

    def check_kernel(self, now: float) -> None:
        """Refresh soon if the kernel reports that an address has changed."""
        if self._watch.has_changed():
            self.refresh_at = min(self.refresh_at, now + REFRESH_SOON)

    def refresh(self, now: float) -> set[str]:
        """Read this host's own addresses again. Returns those that are gone."""
        self.refresh_at = now + REFRESH_EVERY
        before = self.local
        found = local_addresses()
        # Another VPN may take over the default route. The address at which others know this host is still there, so it
        # stays.
        links = read_local_networks()
        self._address_book.is_near = links.is_on_link
        self.local = (
            *(each for each in before if links.is_own(each)),
            *(each for each in found if each not in before),
        )
        return set(before).difference(self.local)

    def changes(self) -> Iterable[Message]:
        """Report the addresses at which this host seems to be reached, if they have changed."""
        found = self.local, self.discovery.agreed(self._address_book.curves, self.local)
        if found == self._reported:
            return []
        self._reported = found
        return [m.AddressesFound(*found)]

    def ask_another(self) -> bool:
        """Whether to dial one more member, because the dialled ones do not agree on the address of this host."""
        return self.discovery.try_extra_dial(self._address_book.curves, self.local)

    def close(self) -> None:
        self._watch.close()
