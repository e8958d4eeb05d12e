"""Creates and reads the files that the user names. Each may be a wrong one, such as a disk image or `/dev/zero`."""

import errno
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

from smeg.errors import LocalError
from smeg.util.text_decoding import decode

PRIVATE = 0o600
PUBLIC = 0o644
MIB = 1024 * 1024
MAX_TEXT_BYTES = MIB
"""The limit for files that people write, such as the configuration, access rules and policies."""
HEADER_BYTES = 256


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


def read_limited(file: str | Path, limit: int, check_header: Callable[[bytes], None] | None = None) -> bytes:
    """The whole content of a file or a pipe that has at most `limit` bytes. The string `-` is standard input.

    `check_header` gets the first `HEADER_BYTES`, and may raise to refuse a file of another format before the rest is
    read. Raises `OSError`, whose `strerror` is the reason, also for a file that is too large."""
    size_text = f"{limit // MIB} MiB" if limit % MIB == 0 else f"{limit} bytes"
    too_large = OSError(errno.EFBIG, f"it is larger than {size_text}")
    with nullcontext(sys.stdin.buffer) if file == "-" else open(file, "rb") as opened:
        data = bytearray(opened.read(HEADER_BYTES))
        if check_header is not None:
            check_header(bytes(data))
        if file != "-" and os.fstat(opened.fileno()).st_size > limit:
            raise too_large
        # A pipe or a device has no size. After a short read, another one would make a terminal wait for more input.
        has_more = len(data) == HEADER_BYTES
        while has_more and len(data) <= limit:
            chunk = opened.read(MIB)
            data += chunk
            has_more = len(chunk) == MIB
    if len(data) > limit:
        raise too_large
    return bytes(data)


def read_config_text(file: str) -> str:
    """The text of a configuration or rules file; `-` is standard input. Raises `LocalError` (`config-unreadable`)."""
    try:
        return decode(read_limited(file, MAX_TEXT_BYTES))
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else "not a file name"
        hint = unreadable_config_hint(error, "create one with `smeg-cli config init --output FILE`")
        raise LocalError("config-unreadable", f"cannot read {file}: {reason}", hint) from None


def unreadable_config_hint(error: Exception, how_to_create: str) -> str:
    is_too_large = isinstance(error, OSError) and error.errno == errno.EFBIG
    return "name a smaller file" if is_too_large else f"name an existing file, or {how_to_create}"
