"""Lets programs import modules and names from where they were in a release. `moved.txt` lists them.

Python asks the finder last, only for modules that it has found nowhere else. So the list is not read until an old name
is used. `docs/compatibility.md` has the promise, and `tests/released/` tests it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import cache
from importlib import import_module
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType

PACKAGES = ("smeg.", "actors.", "scenarios.")


@cache
def moves() -> dict[str, str]:
    """The present name of each `module` and `module:name`, by its old one."""
    lines = Path(__file__).with_suffix(".txt").read_text().splitlines()
    return dict(line.split() for line in lines if line and not line.startswith("#"))


def departed(module: str) -> Callable[[str], object]:
    """Makes the `__getattr__` of a module from which names have moved away."""

    def find(name: str) -> object:
        # Python itself asks for names such as `__path__`.
        present = None if name.startswith("__") else moves().get(f"{module}:{name}")
        if present is None:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        present_module, present_name = present.split(":")
        return getattr(import_module(present_module), present_name)

    return find


class _Loader(SourceFileLoader):
    """Returns the present module under its old name. It is the same object, so a change to it is seen everywhere."""

    def exec_module(self, module: ModuleType) -> None:
        present = import_module(moves()[self.name])
        vars(present).setdefault("__getattr__", departed(present.__name__))
        sys.modules[self.name] = present


class _Finder:
    @staticmethod
    def find_spec(fullname: str, path: object, target: ModuleType | None = None) -> ModuleSpec | None:
        if not fullname.startswith(PACKAGES) or fullname not in moves():
            return None
        present = find_spec(moves()[fullname])
        if present is None or present.origin is None:
            return None
        return ModuleSpec(fullname, _Loader(fullname, present.origin), origin=present.origin)


def install() -> None:
    """Make the old names of modules importable."""
    if _Finder not in sys.meta_path:
        sys.meta_path.append(_Finder)
