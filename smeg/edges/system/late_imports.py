"""Lets the daemon import modules lazily without mixing two versions of smegmesh.

An upgrade replaces the files of a running daemon. After `refuse_replaced_files`, importing a module whose file has
changed since then fails, and the daemon keeps running with the code that it has.
"""

import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib.machinery import ModuleSpec
from types import ModuleType

from smeg.errors import LocalError


class _ReplacedFileGuard:
    """A meta path finder that checks the other finders' result, and returns it so that the search is not repeated."""

    def __init__(self, packages: Sequence[str]) -> None:
        self._packages = packages
        folders = [folder for package in packages for folder in sys.modules[package].__path__]
        self._stamps = {_stamp(file) for folder in folders for file in _source_files(folder)}

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname.partition(".")[0] not in self._packages:
            return None
        for finder in sys.meta_path:
            if isinstance(finder, _ReplacedFileGuard):
                continue
            spec = finder.find_spec(fullname, path, target)
            if spec:
                if spec.origin is not None and _stamp(spec.origin) not in self._stamps:
                    raise ImportError(f"{spec.origin} has changed", name=fullname)
                return spec
        return None


def _source_files(folder: str) -> Iterator[str]:
    for path, folders, names in os.walk(folder):
        folders[:] = (name for name in folders if name != "__pycache__")
        yield from (f"{path}/{name}" for name in names if name.endswith(".py"))


def _stamp(file: str) -> int:
    """A hash, because the values themselves would take 0.4 MiB for all files."""
    status = os.stat(file)
    return hash((file, status.st_ino, status.st_size, status.st_mtime_ns))


def refuse_replaced_files(*packages: str) -> None:
    """From now on, importing a module of these loaded packages raises `ImportError` if its file has changed since."""
    sys.meta_path.insert(0, _ReplacedFileGuard(packages))


@contextmanager
def late_imports() -> Iterator[None]:
    """Turn the failure of an import in this block into a `LocalError` that asks for a restart."""
    try:
        yield
    except (ImportError, SyntaxError, OSError) as error:
        message = f"smeg-node cannot load the code for this, probably because it was upgraded while it ran: {error}"
        raise LocalError("restart-needed", message, "run `smeg-cli service restart`") from error
