"""Records every public module, name, class member and signature, and finds those that today's code has broken.

A path is `module`, `module:name` or `module:Class.member`. It is resolved at run time, so it may lead through
`smeg/moved.txt`. This works with release 7 and later ones.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from functools import cache
from importlib import import_module
from inspect import getsource, isclass, signature
from pathlib import PurePath
from typing import Any

import click

import smeg
from smeg.compat.import_hook import present_names
from smeg.gossip_versions import VERSION
from tests.released.comparing import accepts_all_calls
from tests.released.describing import click_commands, modules
from tests.released.reachable import is_ours, parameters

Signature = tuple[list[str], dict[str, str]] | None
"""The result of `describing.arguments`, and the literal defaults by parameter. None if only the name counts."""
_IMPLICIT = frozenset({"__init__", "__post_init__", "__slots__", "__repr__"})
"""Special members that callers do not name. The constructor is the signature of the class."""
_PROTOCOL = "protocol", str(VERSION)
"""This default means the newest version, whatever its number."""


def record(earlier: Iterable[str] = ()) -> dict[str, Signature]:
    """All paths of the running code, and those of `earlier` releases that it still has. An old name has no signature
    of its own, and is listed only under the present name of its module."""
    own = {path for module, _ in modules() if not module.endswith("__main__") for path in paths_in(module)}
    moved, found = present_names(), {}
    old = (f"{moved.get(module, module)}:{name}" for module, name in (path.split(":") for path in earlier))
    for path in sorted(each for each in {*own, *moved, *old} if not each.endswith("*")):
        with suppress(ModuleNotFoundError, AttributeError):
            described = describe(path)
            found[path] = described if path in own else None
    return found


def paths_in(module: str) -> Iterator[str]:
    yield module
    for name in {*_bound_in(_tree(module)), *getattr(import_module(module), "__all__", ())}:
        if not name.startswith("_"):
            yield f"{module}:{name}"
            if isclass(value := getattr(sys.modules[module], name, None)) and value.__module__ == module:
                yield from (f"{module}:{name}.{member}" for member in _members(value) if _is_public(member))


def _resolve(path: str) -> Any:
    module, _, names = path.partition(":")
    value = import_module(module)
    for name in filter(None, names.split(".")):
        # An attribute of instances has no value in the class.
        value = getattr(value, name, None) if isclass(value) and name in _members(value) else getattr(value, name)
    return value


def _is_constructed_by_click(value: object) -> bool:
    """Such a class inherits its signature, which depends on the installed version of click."""
    return isclass(value) and getattr(value.__init__, "__module__", "").startswith("click.")


def describe(path: str) -> Signature:
    """Raises `ModuleNotFoundError` or `AttributeError` if the path is gone."""
    value = _resolve(path)
    # Since Python 3.13, a `cached_property` has the module of its function.
    module = getattr(value, "__module__", None) if callable(value) else None
    if not is_ours(module or "") or (found := parameters(value)) is None:
        return None
    defaults = {name: _literal(each.default) for name, each in signature(value).parameters.items()}
    return found, {name: text for name, text in defaults.items() if text is not None and (name, text) != _PROTOCOL}


def breaks(recorded: Mapping[str, Signature]) -> dict[str, str]:
    """Each broken path with the reason. The members of a class that is gone are omitted."""
    found: dict[str, str] = {}
    for path, before in sorted(recorded.items()):
        try:
            today = describe(path)
        except (ModuleNotFoundError, AttributeError):
            if found.get(path.rpartition(".")[0]) != "gone":
                found[path] = "gone"
            continue
        if before is None or _is_constructed_by_click(_resolve(path)):
            continue
        if today is None or not accepts_all_calls(today[0], before[0]):
            found[path] = f"took {before[0]}, and takes {today and today[0]}"
        elif changed := dict(before[1].items() - today[1].items()):
            found[path] = f"had the defaults {changed}"
    return found


def option_defaults() -> dict[str, str | None]:
    """The literal default of each option and argument of all programs."""
    found = {}
    for path, typed in click_commands():
        for one in typed:
            default = one.to_info_dict()["default"]
            if isinstance(one, click.Option) or default is not None:
                # Versions of click differ in the default of a flag that is off.
                found |= {f"{path} {name}": _literal(None if default is False else default) for name in one.opts}
    return found


def _literal(value: object) -> str | None:
    if isinstance(value, Enum):
        return value.name
    if isinstance(value, tuple | frozenset):
        items = [_literal(item) for item in value]
        return None if None in items else f"({', '.join(items if isinstance(value, tuple) else sorted(items))})"
    if isinstance(value, PurePath):
        return None if value.is_relative_to(PurePath(smeg.__file__).parents[1]) else str(value)
    return repr(value) if isinstance(value, str | bytes | int | float | None) and value != smeg.__version__ else None


def _is_public(member: str) -> bool:
    return not member.startswith("_") or (member.endswith("__") and member not in _IMPLICIT)


@cache
def _members(cls: type) -> set[str]:
    ours = [base for base in cls.__mro__ if is_ours(base.__module__)]
    declared = {name for base in ours for name in (*vars(base), *getattr(base, "__annotations__", ()))}
    return {name for name in declared if name[0] != "_"}.union(*map(own_attributes, filter(_source, ours)))


@cache
def own_attributes(cls: type) -> set[str]:
    """The attributes that a class defines or assigns to `self`. Reads the source, since the hook overwrites them."""
    if (source := _source(cls)) is None:
        return set(vars(cls))
    found = set(_bound_in(source))
    for inner in ast.walk(source):
        match inner:
            case ast.Attribute(ast.Name("self"), name, ast.Store()):
                found.add(name)
    return found


def _source(cls: type) -> ast.ClassDef | None:
    lines = _tree(cls.__module__).body if is_ours(cls.__module__) else ()
    return next((line for line in lines if isinstance(line, ast.ClassDef) and line.name == cls.__name__), None)


@cache
def _tree(module: str) -> ast.Module:
    return ast.parse(getsource(import_module(module)))


def _bound_in(scope: ast.AST) -> Iterator[str]:
    """The names that a module or a class defines, or re-exports with `as`."""
    for node in ast.iter_child_nodes(scope):
        match node:
            case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name) | ast.Name(name, ast.Store()):
                yield name
            case ast.alias(name, asname) if name == asname:
                yield name
            case _ if not isinstance(node, ast.comprehension | ast.For):
                yield from _bound_in(node)
