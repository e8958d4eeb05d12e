"""Updates the nftables relay table (`RelayOffload`) on a worker thread, so that relaying never waits for `nft`."""

import time
from collections.abc import Collection
from concurrent.futures import Future, ThreadPoolExecutor

from smeg.edges.wireguard.relay_offload import RelayOffload
from smeg.model.tunnels.flow import Flow
from smeg.model.tunnels.port import OffloadResult


class BackgroundOffload:
    """Not thread-safe. The owner must call `close`."""

    def __init__(self, offload: RelayOffload) -> None:
        self._offload = offload
        self._executor = ThreadPoolExecutor(1, "relay rules")
        self._last_update: Future[None] | None = None
        self._result = OffloadResult()
        self._failure: Exception | None = None

    def set(self, flows: Collection[Flow]) -> None:
        """Queue an update without blocking. It supersedes any update that has not started yet."""
        if self._last_update is not None:
            self._last_update.cancel()
        self._last_update = self._executor.submit(self._load, flows)

    @property
    def result(self) -> OffloadResult:
        """The result of the last finished update. Re-raises any exception from the worker."""
        if self._failure is not None:
            raise self._failure
        return self._result

    def _load(self, flows: Collection[Flow]) -> None:
        started_at = time.monotonic()
        try:
            self._offload.set(flows)
        except Exception as failure:
            self._failure = failure
        self._result = OffloadResult(self._offload.problem, time.monotonic() - started_at)

    def close(self) -> None:
        """Wait for the last update, and stop the worker. Idempotent."""
        self._executor.shutdown()
