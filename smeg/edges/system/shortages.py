"""Tells a temporary shortage of descriptors or memory from a feature that this host lacks.

A caller that does without a missing feature must not draw that conclusion from a shortage, because it would never ask
again. So a shortage stays an exception. In the daemon, `status` shows it, and the actor is restarted with a backoff.
"""

import errno
from collections.abc import Iterator
from contextlib import contextmanager

SHORTAGES = (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS)


@contextmanager
def suppress_unless_shortage() -> Iterator[None]:
    """Like `suppress(OSError)`."""
    try:
        yield
    except OSError as error:
        if error.errno in SHORTAGES:
            raise
