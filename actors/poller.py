"""The one thread of the daemon that waits for descriptors and for times. It only sends messages to the actors."""

from __future__ import annotations

import os
import select
import threading
import time
from contextlib import suppress
from typing import Protocol

from smeg.core import Message
from smeg.messages import Readable, Tick

MAX_WAIT = 3600.0
"""seconds that the thread waits if no actor has a deadline."""
ONE_SHOT = select.EPOLLIN | select.EPOLLONESHOT


class Recipient(Protocol):
    """The address of an actor that has a timer and descriptors."""

    tick_pending: bool
    """Whether a `Tick` is on its way to the actor. The actor sets this to False when it gets the `Tick`, and then its
    next deadline."""

    def tell(self, message: Message) -> None: ...


class Poller:
    """Any thread may call the methods."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._deadlines: dict[Recipient, float] = {}
        self._owners: dict[int, Recipient] = {}
        """The actor that watches each descriptor."""
        self._wakes_at = 0.0
        self._epoll = select.epoll()
        self._wake = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._epoll.register(self._wake, select.EPOLLIN)
        threading.Thread(target=self._run, name="poller", daemon=True).start()

    def arm(self, address: Recipient, deadline: float | None) -> None:
        """Send one `Tick` at this time, in monotonic seconds, and none at the time that was set before."""
        with self._lock:
            self._deadlines.pop(address, None)
            if deadline is None or address.tick_pending:
                return
            self._deadlines[address] = deadline
            sooner = deadline < self._wakes_at
        if sooner:
            os.eventfd_write(self._wake, 1)

    def watch(self, address: Recipient, descriptors: tuple[int, ...]) -> None:
        """Send a `Readable` when one of these descriptors can be read, and then none until `watch_again`."""
        with self._lock:
            for each in [each for each, owner in self._owners.items() if owner is address]:
                del self._owners[each]
                # The descriptor may be closed already.
                with suppress(OSError):
                    self._epoll.unregister(each)
            for each in descriptors:
                self._owners[each] = address
                self._epoll.register(each, ONE_SHOT)

    def watch_again(self, address: Recipient, descriptors: frozenset[int]) -> None:
        """The actor has read what it wanted from these descriptors."""
        with self._lock:
            for each in descriptors:
                if self._owners.get(each) is address:
                    self._epoll.modify(each, ONE_SHOT)

    def _run(self) -> None:
        while True:
            for address in self._due():
                address.tell(Tick())
            readable: dict[Recipient, set[int]] = {}
            for each, _ in self._epoll.poll(max(0.0, self._wakes_at - time.monotonic())):
                if each == self._wake:
                    os.eventfd_read(self._wake)
                elif (owner := self._owners.get(each)) is not None:
                    readable.setdefault(owner, set()).add(each)
            for address, descriptors in readable.items():
                address.tell(Readable(frozenset(descriptors)))

    def _due(self) -> list[Recipient]:
        """The actors whose deadline has come."""
        with self._lock:
            now = time.monotonic()
            due = [address for address, deadline in self._deadlines.items() if deadline <= now]
            for address in due:
                del self._deadlines[address]
                address.tick_pending = True
            self._wakes_at = min(self._deadlines.values(), default=now + MAX_WAIT)
        return due
