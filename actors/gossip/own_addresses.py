"""Tracks this host's addresses: the local ones, and the public one that other members observe (as in STUN)."""

from __future__ import annotations

from collections.abc import Iterable
from random import Random

from actors.gossip.io import GossipIo
from actors.gossip.outbox import Outbox
from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.local.connectivity.address_discovery import AddressDiscovery
from smeg.membership.address_book import AddressBook

REFRESH_INTERVAL_SECONDS = 30.0
DEBOUNCE_SECONDS = 0.3
"""The kernel often reports several changes of addresses together."""


class OwnAddresses:
    def __init__(self, own: NodeKey, address_book: AddressBook, random: Random, io: GossipIo, now: float) -> None:
        self._own = own
        self._address_book = address_book
        self._random = random
        self._io = io
        self._monitor = io.address_watch()
        self.descriptors = self._monitor.descriptors
        self.discovery = AddressDiscovery()
        self.local = self._io.local_addresses()
        self.refresh_at = now + REFRESH_INTERVAL_SECONDS
        self._reported = m.AddressesFound(self.local, seen=())
        self._networks = self._io.local_networks()

    def is_on_link(self, host: str) -> bool:
        return self._networks.is_on_link(host)

    def check_kernel(self, now: float) -> None:
        if self._monitor.take_changed():
            self.refresh_at = min(self.refresh_at, now + DEBOUNCE_SECONDS)

    def refresh(self, now: float) -> set[str]:
        """Read the local addresses again, and return those that are gone."""
        self.refresh_at = now + REFRESH_INTERVAL_SECONDS
        before, found = self.local, self._io.local_addresses()
        self._networks = self._io.local_networks()
        # Keep an address while it is assigned, even if another VPN has taken over the default route.
        self.local = (*filter(self._networks.is_own, before), *(each for each in found if each not in before))
        return set(before).difference(self.local)

    def take_changes(self) -> Iterable[Message]:
        """The addresses at which this host seems reachable, if they have changed since the last call."""
        member_keys = self._address_book.curves  # The members' CurveZMQ public keys.
        found = m.AddressesFound(self.local, seen=self.discovery.adopt_majority(member_keys, self.local))
        if found == self._reported:
            return []
        self._reported = found
        return [found]

    def confirm_public_address(self, outbox: Outbox, now: float) -> None:
        """On a peer: dial one more peer if the connected ones disagree about this host's public address."""
        book, member_keys = self._address_book, self._address_book.curves
        is_peer = book.is_client(self._own) is False  # None means that the role is not known yet.
        if not is_peer or not self.discovery.try_extra_dial(member_keys, self.local):
            return
        if others := set(book.peers(but=self._own)).difference(outbox.transport.dialled()):
            public_key = self._random.choice(sorted(others))
            outbox.dial(public_key, book.endpoints_of(public_key), now)

    def close(self) -> None:
        self._monitor.close()
