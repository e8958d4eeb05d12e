"""Reads and writes the files that `state_files.py` lists, and describes their damage.

Reading changes nothing, so a damaged file stays in place, and every start reports it again. Only `save` and `remove`
end that. They first keep the damaged version as `NAME.damaged-N`.
"""

import os
import re
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

from smeg.edges.disk.files import (
    PRIVATE_FILE,
    append_suffix,
    read_private,
    remove_file,
    staged_file,
    store_errors,
    store_failed,
    write_file,
)
from smeg.edges.disk.state_files import Format, Policy, StateFile
from smeg.errors import LocalError
from smeg.model.storage.damage import Damage, Fault
from smeg.util.replacing import replace

MAX_DAMAGED_COPIES = 5

type Parser[T] = Callable[[bytes], T]
"""Raises `ValueError` for damage, with a reason that contains no secret, and `LocalError` to refuse an intact file."""


def load[T](
    folder: Path, file: StateFile, parse: Parser[T], is_expected: bool = False
) -> tuple[T | None, Damage | None]:
    """The value in a file, or else its damage. A missing file counts as damaged only if it `is_expected`, and a cache
    never does."""
    path = folder / file.name
    try:
        return parse(read_private(path) if file.format is Format.KEY else _read(path)), None
    except FileNotFoundError, NotADirectoryError:
        damage = _damage(path, file, Fault.MISSING, "is missing") if is_expected else None
    except OSError as error:
        damage = unreadable(path, file, error)
    except ValueError as error:
        reason = "it is not text" if isinstance(error, UnicodeError) else error
        damage = invalid(path, file, str(reason))
    except LocalError as error:
        damage = Damage(file.name, Fault.REFUSED, error.problem)

    if file.policy is Policy.CACHE:
        return None, None
    return None, damage


def save(folder: Path, file: StateFile, parse: Parser[object], data: bytes, mode: int = PRIVATE_FILE) -> None:
    """Replace a file atomically. Raises `LocalError`."""
    _keep_if_damaged(folder, file, parse)
    write_file(folder / file.name, data, mode)


def staged(folder: Path, file: StateFile, parse: Parser[object], data: bytes) -> AbstractContextManager[None]:
    """Like `save`, but the file is replaced only after a `with` block has succeeded. See `staged_file`."""
    _keep_if_damaged(folder, file, parse)
    return staged_file(folder / file.name, data, PRIVATE_FILE)


def remove(folder: Path, file: StateFile, parse: Parser[object]) -> None:
    """Remove a file if it exists. Raises `LocalError`."""
    if os.path.lexists(folder / file.name):
        _keep_if_damaged(folder, file, parse)
        remove_file(folder / file.name)


def invalid(path: Path, file: StateFile, reason: str) -> Damage:
    return _damage(path, file, Fault.INVALID, f"is damaged: {reason}")


def unreadable(path: Path, file: StateFile, error: OSError) -> Damage:
    failure = store_failed(f"read {path}", error).problem
    remedy = file.problem.hint(file.remedy, folder=path.parent)
    hint = f"{failure.hint}; smeg-node keeps trying. If the file stays unreadable, {remedy}"
    return Damage(file.name, Fault.UNREADABLE, replace(failure, hint=hint))


def keep_copy(path: Path) -> None:
    """Give a damaged file a second name. That needs no space, and works even if the file is unreadable. Raises
    `LocalError`."""
    with store_errors(f"keep a copy of the damaged {path}"):
        # An earlier attempt to replace the file may have failed, and left a link to it.
        is_kept = any(os.path.samestat(path.lstat(), copy.lstat()) for copy in _copies(path).values())
        if is_kept:
            return
        target = path_for_copy(path)
        try:
            os.link(path, target, follow_symlinks=False)
        except OSError:
            os.rename(path, target)  # It belongs to another user, or the file system has no hard links.


def path_for_copy(path: Path, companion: str = "") -> Path:
    """The path for the next damaged version of a file. This removes the oldest ones beyond the limit, each with the
    file that has the further suffix `companion`. Raises `OSError`."""
    copies = _copies(path)
    newest_first = sorted(copies, reverse=True)
    for number in newest_first[MAX_DAMAGED_COPIES - 1 :]:  # One place stays free for the new copy.
        for suffix in {"", companion}:
            append_suffix(copies[number], suffix).unlink(missing_ok=True)
    return append_suffix(path, f".damaged-{max(copies, default=0) + 1}")


def single_line(data: bytes) -> str:
    """A parser for a file with one line. The newline shows that the file is complete."""
    line, newline, rest = data.decode().partition("\n")
    if not newline or rest.strip():
        raise ValueError("it is not one complete line")
    return line


def _read(path: Path) -> bytes:
    # A pipe without a writer must not block the daemon.
    with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
        return file.read() or b""


def _keep_if_damaged(folder: Path, file: StateFile, parse: Parser[object]) -> None:
    _, damage = load(folder, file, parse)
    if damage is not None and damage.fault is Fault.REFUSED:
        raise damage.error()
    if damage is not None:
        keep_copy(folder / file.name)


def _copies(path: Path) -> dict[int, Path]:
    pattern = re.compile(rf"{re.escape(path.name)}\.damaged-(\d+)")
    matches = filter(None, map(pattern.fullmatch, os.listdir(path.parent)))
    return {int(match[1]): path.with_name(match[0]) for match in matches}


def _damage(path: Path, file: StateFile, fault: Fault, finding: str) -> Damage:
    return Damage(file.name, fault, file.problem.problem(f"{path} {finding}", file.remedy, folder=path.parent))
