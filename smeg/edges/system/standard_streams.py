"""Handles standard streams that are closed or unwritable, or whose log file has been rotated."""

import errno
import os
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from fcntl import F_GETFL, F_SETFL, fcntl
from typing import Any

import click

_STREAMS = (("stdin", "r"), ("stdout", "w"), ("stderr", "w"))
_WRITE_ERRORS = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO, errno.EBADF})


def open_closed_streams() -> None:
    """Connect each closed standard stream to /dev/null.

    Otherwise the next file or socket that is opened would get its file descriptor, and with it the output meant for the
    terminal.
    """
    for name, mode in _STREAMS:
        if getattr(sys, name) is None:
            # `open` returns the lowest free file descriptor, which is that of the closed stream.
            setattr(sys, name, open(os.devnull, mode, encoding="utf-8"))  # noqa: SIM115


def is_output_error(error: BaseException) -> bool:
    """Whether this is a write error without a file name. If nothing has caught it, it is blamed on stdout or stderr."""
    return isinstance(error, OSError) and error.filename is None and error.errno in _WRITE_ERRORS


def drop_unwritten() -> None:
    """Discard output that cannot be written. Otherwise the interpreter would try again at exit, and print an error."""
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except OSError, ValueError:
            with suppress(OSError, ValueError):
                devnull = os.open(os.devnull, os.O_WRONLY)
                os.dup2(devnull, stream.fileno())
                os.close(devnull)


@contextmanager
def exit_on_output_error() -> Iterator[None]:
    """Exit without a traceback if standard output or standard error cannot be written."""
    try:
        yield
    except OSError as error:
        if not is_output_error(error):
            raise
        drop_unwritten()
        sys.exit(f"error: cannot write the output: {error.strerror}")


class OutputFiles:
    """Reopens the files to which standard output and standard error are redirected, after logrotate has moved them.
    The constructor records their paths, and switches both descriptors to append mode."""

    def __init__(self) -> None:
        self._paths: dict[int, str] = {}
        for descriptor in (1, 2):
            with suppress(OSError):
                status, path = os.fstat(descriptor), os.readlink(f"/proc/self/fd/{descriptor}")
                # For a deleted file, the path ends in " (deleted)", so `stat` fails or finds another file.
                if stat.S_ISREG(status.st_mode) and os.path.samestat(status, os.stat(path)):
                    self._paths[descriptor] = path
                    # With logrotate's `copytruncate`, the next line must go to the new end of the file.
                    fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL) | os.O_APPEND)

    def reopen(self) -> None:
        """Switch to the files that now have the old names, and create those that do not exist. If this raises
        `OSError`, the old file stays in use."""
        for descriptor, path in self._paths.items():
            old_status = os.fstat(descriptor)
            try:
                new_descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_NOFOLLOW | os.O_CLOEXEC)
            except FileNotFoundError:
                new_descriptor = _create_like(path, old_status)
            os.dup2(new_descriptor, descriptor)
            os.close(new_descriptor)


def _create_like(path: str, other: os.stat_result) -> int:
    """Create a file with the same owner, group and permissions as `other`."""
    descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    with suppress(PermissionError):
        os.fchown(descriptor, other.st_uid, other.st_gid)
    os.fchmod(descriptor, stat.S_IMODE(other.st_mode))
    return descriptor


class Program(click.Command):
    """A top-level click command that exits without a traceback if its output cannot be written."""

    def main(self, *args: Any, **extra: Any) -> Any:
        open_closed_streams()
        with exit_on_output_error():
            return super().main(*args, **extra)
