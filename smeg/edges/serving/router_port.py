"""The port of a router through which other machines reach the process that gives out tokens for short codes."""

from __future__ import annotations

import asyncio

# `getaddrinfo` imports this late, when this process may no longer be allowed to read Python's own folder.
import encodings.idna  # noqa: F401
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.port_mapping import PortMappings
from smeg.errors import LocalError

_LEASE = 600
"""seconds after which the router closes the port, in case this process is killed. Otherwise it gives the port back when
it ends."""


class RouterPort:
    """The router's port is kept open from the first `open` until `close`."""

    def __init__(self, number: int) -> None:
        """`number` is the TCP port of this host."""
        self._own = "TCP", number
        self._mappings = PortMappings(os.urandom(12), _LEASE)
        self._thread = ThreadPoolExecutor(1, "router-port")
        self._renewal: asyncio.Task[None] | None = None

    async def open(self) -> Endpoint | None:
        """Ask the router to open the port, and wait for its answer. Returns the endpoint, or None if the router does
        not open it."""
        endpoint = await self._renew()
        if self._renewal is None:
            self._renewal = asyncio.create_task(self._keep_open())
        return endpoint

    async def close(self) -> None:
        if self._renewal is not None:
            self._renewal.cancel()
        await asyncio.get_running_loop().run_in_executor(self._thread, self._mappings.close)
        self._thread.shutdown()

    async def _keep_open(self) -> None:
        while True:
            await asyncio.sleep(self._mappings.seconds_until_check())
            await self._renew()

    async def _renew(self) -> Endpoint | None:
        request = asyncio.get_running_loop().run_in_executor(self._thread, self._mappings.keep_open, [self._own])
        with suppress(LocalError):
            return (await request)[self._own]
        return None
