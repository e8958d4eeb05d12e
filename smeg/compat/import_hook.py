"""Installs an import hook that resolves the old names of moved modules, names and attributes (`smeg/moved.txt`).

A moved module is aliased in `sys.modules`. A module from which names have moved gets a `__getattr__` (PEP 562). A class
with renamed attributes gets forwarding descriptors. `docs/guides/upgrade.md` has the compatibility promise, and
`tests/released/` tests it. Plain re-exports would take some 800 stub modules, and would cause import cycles.

Only the documented modules are such re-exports, for type checkers. A line `module:*` forwards their other names.
"""

from __future__ import annotations

import re
import sys
from bisect import bisect_left
from collections.abc import Sequence
from functools import partial
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from operator import attrgetter
from pathlib import Path
from types import ModuleType
from typing import Any

# Every program loads this module when it starts, so each section is sorted for binary search and parsed on demand.
# The file has three sections. Each has a heading, and then lines of the form `OLD PRESENT`.
_MOVED_FILE = Path(__file__).parents[1] / "moved.txt"
_SECTIONS = re.split(r"\n# (?=Names |Attributes )", _MOVED_FILE.read_text())
_MODULES, _NAMES, _ATTRIBUTES = (sorted(section.strip().split("\n")[1:]) for section in _SECTIONS)
_REMOVED_PACKAGES = ("actors.node_parts", "actors.parts", "scenarios.playing", "smeg.former", "smeg.local.own")
"""Packages whose modules have all moved. They are imported as empty packages."""


def _lines_starting_with(section: list[str], prefix: str) -> list[str]:
    start = end = bisect_left(section, prefix)
    while end < len(section) and section[end].startswith(prefix):
        end += 1
    return section[start:end]


def _present_name(section: list[str], old: str) -> str | None:
    lines = _lines_starting_with(section, f"{old} ")
    return lines[0].split()[1] if lines else None


def present_names() -> dict[str, str]:
    """The present name of each `module`, `module:name` and `module:Class.attribute`, by its old one."""
    return dict(line.split() for line in _MODULES + _NAMES + _ATTRIBUTES if not line.startswith("#"))


def _find_old_name(module: str, name: str) -> object:
    if present := _present_name(_NAMES, f"{module}:{name}"):
        return _find(present)
    if source := _present_name(_NAMES, f"{module}:*"):
        return _find(f"{source}:{name}")
    raise AttributeError(f"module {module!r} has no attribute {name!r}")


def _find(present: str) -> Any:
    module, name = present.split(":")
    return attrgetter(name)(import_module(module))


class _OldAttribute:
    """A descriptor that forwards to another attribute of the same object, or to a callable at `module:name`."""

    def __init__(self, present: str) -> None:
        self._present = present

    def __get__(self, instance: object, owner: type) -> object:
        if ":" in self._present:
            return _find(self._present).__get__(instance, owner)
        return getattr(owner if instance is None else instance, self._present)

    def __set__(self, instance: object, value: object) -> None:
        if ":" not in self._present:
            setattr(instance, self._present, value)
        elif isinstance(found := _find(self._present), property):
            found.__set__(instance, value)
        else:
            raise AttributeError(f"{self._present} cannot be replaced")


class _OldNamesLoader(SourceFileLoader):
    """Loads a module as usual, and adds the names that it had in a release."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        vars(module)["__getattr__"] = partial(_find_old_name, self.name)
        for line in _lines_starting_with(_ATTRIBUTES, f"{self.name}:"):
            old, present = line.split()
            class_name, attribute = old.partition(":")[2].split(".")
            setattr(getattr(module, class_name), attribute, _OldAttribute(present))


class _MovedModuleLoader(SourceFileLoader):
    """Returns the present module under its old name. It is the same object, so a change to it is seen everywhere."""

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[self.name] = import_module(_present_name(_MODULES, self.name) or self.name)


def _refuse_to_shadow(name: str, path: Sequence[str] | None) -> None:
    """Raise `ImportError` if a real file has this old name, because the alias would hide it."""
    package = name.rpartition(".")[0]
    if _present_name(_MODULES, package):
        return  # The whole package has moved, so `path` is another package's.
    real = PathFinder.find_spec(name, path)
    if real and real.origin:
        remedy = "rename the file, or delete it if an earlier version has left it"
        raise ImportError(f"{real.origin} has the name of a module that has moved (smeg/moved.txt): {remedy}")


class _Finder:
    """An entry of `sys.meta_path`. It returns None for the modules that Python's own finders should load."""

    @staticmethod
    def find_spec(fullname: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if not fullname.startswith(("smeg", "actors", "scenarios")):
            return None

        # An old name becomes an alias of the present module, or an empty package.
        moved_to = _present_name(_MODULES, fullname)
        if moved_to or fullname in _REMOVED_PACKAGES:
            _refuse_to_shadow(fullname, path)
        if moved_to:
            present = find_spec(moved_to)
            if present and present.origin:
                return ModuleSpec(fullname, _MovedModuleLoader(fullname, present.origin), origin=present.origin)
        if fullname in _REMOVED_PACKAGES:
            return ModuleSpec(fullname, None, is_package=True)

        # A present module needs a special loader only if it has lost names or attributes.
        old_names = _lines_starting_with(_ATTRIBUTES, f"{fullname}:") or _lines_starting_with(_NAMES, f"{fullname}:")
        if not old_names:
            return None
        spec = PathFinder.find_spec(fullname, path)
        if spec is None or not spec.origin:
            return None
        spec.loader = _OldNamesLoader(fullname, spec.origin)
        return spec


# This module is loaded before the hook is installed, so it has to resolve its own old names.
__getattr__ = partial(_find_old_name, __name__)


def install() -> None:
    if _Finder not in sys.meta_path:
        sys.meta_path.insert(0, _Finder)
