"""Creates new files. Existing files are never overwritten, and symbolic links are never followed."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from smeg.errors import LocalError

PRIVATE, PUBLIC = 0o600, 0o644


@contextmanager
def new_file(path: Path, mode: int) -> Iterator[Callable[[str | bytes], None]]:
    """Create a file with this mode. Yields a function that writes into it. If the block raises an exception, the file
    is removed.

    A private file belongs to the user who has called `sudo`, if there is one, because it is meant to be copied
    elsewhere.

    Raises `LocalError`: `file-exists`, `file-failed`.
    """
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC, mode)
    except FileExistsError:
        raise LocalError("file-exists", f"{path} already exists", "remove it or choose another name") from None
    except OSError as error:
        raise LocalError("file-failed", f"cannot create {path}: {error.strerror}", "choose another path") from error

    if mode == PRIVATE and os.geteuid() == 0 and os.environ.get("SUDO_UID", "").isdecimal():
        with suppress(OSError):
            os.fchown(descriptor, int(os.environ["SUDO_UID"]), -1)

    def write(content: str | bytes) -> None:
        try:
            with open(descriptor, "wb", closefd=False) as file:
                file.write(content.encode() if isinstance(content, str) else content)
            os.fsync(descriptor)
        except OSError as error:
            raise LocalError("file-failed", f"cannot write {path}: {error.strerror}", "choose another path") from error

    try:
        yield write
    except BaseException:
        with suppress(OSError):
            path.unlink()
        raise
    finally:
        os.close(descriptor)
