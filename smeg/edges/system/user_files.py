"""Creates and reads the files that the user names in a command."""

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

from smeg.errors import LocalError
from smeg.util.text_decoding import decode

PRIVATE = 0o600
PUBLIC = 0o644
_MAX_BYTES = 1024 * 1024


@contextmanager
def new_file(path: Path, mode: int, *, for_sudo_user: bool = True) -> Iterator[Callable[[str | bytes], None]]:
    """Create a file with this mode. An existing file is never overwritten, and a symbolic link is never followed.

    Yields a function that writes into it. If the block raises an exception, the file is removed.

    With `for_sudo_user`, a private file belongs to the user who ran `sudo`, if any, who can then copy it elsewhere.

    Raises `LocalError`: `file-exists`, `file-failed`."""
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC, mode)
    except FileExistsError:
        raise LocalError("file-exists", f"{path} already exists", "remove it or choose another name") from None
    except OSError as error:
        raise LocalError("file-failed", f"cannot create {path}: {error.strerror}", "choose another path") from error

    is_under_sudo = os.geteuid() == 0 and os.environ.get("SUDO_UID", "").isdecimal()
    if for_sudo_user and mode == PRIVATE and is_under_sudo:
        with suppress(OSError):  # The file then stays root's.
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


def read_config_text(file: str) -> str:
    """The text of a configuration or rules file; `-` is standard input. Raises `LocalError` (`config-unreadable`)."""
    try:
        with nullcontext(sys.stdin.buffer) if file == "-" else open(file, "rb") as opened:
            data = opened.read(_MAX_BYTES + 1)
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else "not a file name"
        hint = "name an existing file, or create one with `smeg-cli config init --output FILE`"
        raise LocalError("config-unreadable", f"cannot read {file}: {reason}", hint) from None
    if len(data) > _MAX_BYTES:
        raise LocalError("config-unreadable", f"cannot read {file}: it is larger than 1 MiB", "name a smaller file")
    return decode(data)
