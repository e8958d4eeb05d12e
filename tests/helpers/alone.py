"""A plugin for pytest: while a test with the marker `alone` runs, the other workers run nothing.

Each worker holds a lock from the first to the last test of a file, because the daemons of a file run that long. The
lock is exclusive for a file with such a test. These files come last, so they wait only for those that have begun.
"""

import fcntl
import os
from pathlib import Path

import pytest

_LOCK = pytest.StashKey[int]()
_ALONE = pytest.StashKey[set[Path]]()
"""The files with a test that runs alone."""


def pytest_configure(config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):
        # The temporary folders of all workers are in the folder of the run.
        lock = config.stash[_LOCK] = os.open(Path(config.option.basetemp).parent, os.O_RDONLY)
        config.add_cleanup(lambda: os.close(lock))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    files = config.stash[_ALONE] = {item.path for item in items if item.get_closest_marker("alone")}
    items.sort(key=lambda item: item.path in files)


# This wraps the time limit of the test, so that waiting for the lock does not count.
@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None):
    lock = item.config.stash.get(_LOCK, None)
    if lock is None:
        return (yield)
    fcntl.flock(lock, fcntl.LOCK_EX if item.path in item.config.stash[_ALONE] else fcntl.LOCK_SH)
    try:
        return (yield)
    finally:
        if nextitem is None or nextitem.path != item.path:
            fcntl.flock(lock, fcntl.LOCK_UN)
