"""The kinds of damage that a worn card or a power failure does to a file."""

import ctypes
import random
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

_CONTENTS = {
    "empty": lambda data: b"",
    "truncated": lambda data: data[: len(data) // 2],
    "zeroed": lambda data: bytes(len(data)),
    "garbage": lambda data: random.Random(1).randbytes(max(len(data), 8)),
    "wrong shape": lambda data: b'{"x":1}\n',
}
DAMAGES = ("missing", *_CONTENTS, "unreadable")
_CAPABILITY_VERSION_3 = 0x20080522
_DAC_OVERRIDE_AND_READ_SEARCH = 0b110


def damage(path: Path, how: str) -> None:
    """Root can still read an `unreadable` file, except inside `without_root_access`."""
    if how == "missing":
        path.unlink()
    elif how == "unreadable":
        path.chmod(0)
    else:
        path.write_bytes(_CONTENTS[how](path.read_bytes()))


@contextmanager
def without_root_access() -> Iterator[None]:
    """File modes apply to this thread, even if it is root's."""
    libc = ctypes.CDLL(None)
    header, sets = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION_3, 0), (ctypes.c_uint32 * 6)()
    assert libc.capget(header, sets) == 0
    effective = sets[0]
    sets[0] &= ~_DAC_OVERRIDE_AND_READ_SEARCH
    assert libc.capset(header, sets) == 0
    try:
        yield
    finally:
        sets[0] = effective
        assert libc.capset(header, sets) == 0
