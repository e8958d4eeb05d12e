"""Tracks this host's addresses: the local ones, and the public one that other members observe (as in STUN)."""

from collections.abc import Iterable
from ipaddress import IPv6Network, ip_address
from random import Random

from actors.gossip.address_discovery import AddressDiscovery
from actors.gossip.edges.dispatcher import Dispatcher
from actors.gossip.edges.system import GossipIo
from actors.gossip.mailbox import Outbox
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.paths.address_book import AddressBook

REFRESH_INTERVAL_SECONDS = 30.0
DEBOUNCE_SECONDS = 0.1
"""The kernel often reports several changes of addresses together."""
_IPV6_SUBNET_BITS = 64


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
        self.sources = self._io.internet_sources()
        """The source addresses of packets to the internet."""
        self._last_sources = {ip_address(source).version: source for source in self.sources}
        """The same by IP version, but kept while there is no default route."""
        self._is_change_reported = False
        self.refresh_at = now + REFRESH_INTERVAL_SECONDS
        self._reported = m.AddressesFound(self.local, seen=())
        self._networks = self._io.local_networks()

    def is_on_link(self, host: str) -> bool:
        return self._networks.is_on_link(host)

    def check_kernel(self, now: float) -> None:
        if self._monitor.take_changed():
            self._is_change_reported = True
            self.refresh_at = min(self.refresh_at, now + DEBOUNCE_SECONDS)

    def refresh(self, now: float) -> set[str]:
        """Read the local addresses again, and return those that are gone or no longer lead to the internet."""
        self.refresh_at = now + REFRESH_INTERVAL_SECONDS
        before = self.local
        found = self._io.local_addresses()
        self._networks = self._io.local_networks()
        # Keep an address while it is assigned, even if another VPN has taken over the default route.
        self.local = (*filter(self._networks.is_own, before), *(each for each in found if each not in before))
        return set(before).difference(self.local) | self._refresh_sources()

    def _refresh_sources(self) -> set[str]:
        """Returns the addresses that the default routes have left. A route that is only missing may come back."""
        self.sources = self._io.internet_sources()
        left: set[str] = set()
        for source in self.sources:
            version = ip_address(source).version
            former = self._last_sources.get(version, source)
            self._last_sources[version] = source
            if former != source:
                left |= self._with_temporary_addresses(former)
        return left

    def _with_temporary_addresses(self, source: str) -> set[str]:
        """An IPv6 connection may leave from a temporary address in the subnet of `source`."""
        if ip_address(source).version == 4:
            return {source}
        subnet = IPv6Network((source, _IPV6_SUBNET_BITS), strict=False)
        return {source, *(each for each in self._networks.own if ip_address(each) in subnet)}

    def take_underlay_change(self) -> list[Outbox]:
        """Call this after `refresh`. Without a default route no relay would help, so the paths wait for one."""
        is_reported, self._is_change_reported = self._is_change_reported, False
        return [m.UnderlayChanged()] if is_reported and self.sources else []

    def take_changes(self) -> Iterable[Outbox]:
        """The addresses at which this host seems reachable, if they have changed since the last call."""
        member_keys = self._address_book.curves  # The members' CurveZMQ public keys.
        found = m.AddressesFound(self.local, seen=self.discovery.adopt_majority(member_keys, self.local))
        if found == self._reported:
            return []
        self._reported = found
        return [found]

    def confirm_public_address(self, dispatcher: Dispatcher, now: float) -> None:
        """On a peer: dial one more peer if the connected ones disagree about this host's public address."""
        book = self._address_book
        member_keys = self._address_book.curves
        is_peer = book.is_client(self._own) is False  # None means that the role is not known yet.
        if not is_peer or not self.discovery.try_extra_dial(member_keys, self.local):
            return
        if others := set(book.peers(but=self._own)).difference(dispatcher.transport.dialled()):
            public_key = self._random.choice(sorted(others))
            dispatcher.dial(public_key, book.endpoints_of(public_key), now)

    def close(self) -> None:
        self._monitor.close()
