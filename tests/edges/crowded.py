"""Gives this process as many descriptors as a peer with a thousand clients has, or none at all."""

import os
import resource
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from smeg.edges.system.own_process import raise_open_file_limit

SELECT_LIMIT = 1024
"""select(2) knows only the descriptors below this number."""


@contextmanager
def crowded() -> Iterator[None]:
    """Within the block, each new descriptor is too high for select(2)."""
    with ExitStack() as stack:
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE))
        raise_open_file_limit()
        for _ in range(SELECT_LIMIT):
            stack.callback(os.close, os.open(os.devnull, os.O_RDONLY))
        yield


@contextmanager
def without_descriptors() -> Iterator[None]:
    """Within the block, whatever needs a new descriptor fails with EMFILE."""
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
