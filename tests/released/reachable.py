"""Describes what a program reaches through the Python API: the names in the documented modules, and the attributes of
the objects that it gets, each with its parameters. This works with all releases, and with today's program.

Each thing is known by the path that leads to it, such as `smeg.keys:sign` or `host.backend.read`. So the class of an
object may be renamed or moved. `[]` stands for an item of a collection, and `()` for the constructor of an object.
"""

from __future__ import annotations

import ast
import dis
from collections.abc import Collection, Iterator, Mapping
from dataclasses import is_dataclass
from enum import Enum
from importlib import import_module
from inspect import getsource, isclass, isfunction, isroutine
from typing import Any

from smeg.config import defaults, parse
from smeg.errors import LocalError
from smeg.tokens import read_token
from tests.released.describing import arguments, defined
from tests.released.examples import EXAMPLES, promised

PACKAGES = ("smeg", "actors", "scenarios")
CONFIGURATION = """
publicEndpoint: 192.0.2.7
importRoutes: 2001:db8::/32
postUp: /bin/true
meshes: {office: {acceptDefaults: true}}
"""
"""A configuration in which each kind of list has an item."""
DEPTH_OF_VALUES = 4
DEPTH_OF_SIMULATOR = 2
"""The most attributes in a path. Longer paths in the simulator lead into the actors of a daemon."""
Entries = Iterator[tuple[str, list[str] | None]]
"""Paths, each with its parameters as `describing.arguments` gives them, or with None if only the name counts."""


def of_modules() -> Entries:
    """The names that the documented modules define or import from smegmesh. Only the name counts of an import that no
    example shows."""
    shown = set(promised())
    for module in sorted({module for module, _ in shown}):
        lines = ast.parse(getsource(import_module(module))).body
        own = {name for line in lines for name in defined(line)} | {name for place, name in shown if place == module}
        own |= set(getattr(import_module(module), "__all__", ()))
        imports = [line for line in lines if isinstance(line, ast.ImportFrom) and is_ours(str(line.module))]
        for name in sorted(own | {alias.asname or alias.name for line in imports for alias in line.names}):
            if not name.startswith("_"):
                yield from of_name(module, name) if name in own else [(f"{module}:{name}", None)]


def of_name(module: str, name: str) -> Entries:
    """A name in a module, and the attributes of a class. Nothing if the module lacks the name."""
    if hasattr(import_module(module), name):
        value = getattr(import_module(module), name)
        yield f"{module}:{name}", parameters(value)
        if isclass(value) and is_ours(value.__module__):
            yield from ((f"{module}:{name}.{part}", parameters(inner)) for part, inner in attributes(value))


def of_results() -> Entries:
    """The objects that the documented functions and classes return."""
    simulated, played = {}, {}
    exec(EXAMPLES["The simulated world"], simulated)
    exec(EXAMPLES["Scenario scripts"], played)
    values = {
        "config": parse(CONFIGURATION, "-", defaults("host", True, {})),
        "error": LocalError("code", "message"),
        "token": read_token(simulated["first"].ask("invite", mesh="home")["token"]),
        "script": played["script"],
        "done": played["done"],
    }
    for path, value in values.items():
        yield from of_object(path, value, DEPTH_OF_VALUES, with_constructors=True)
    for path, value in {"world": simulated["world"], "host": simulated["first"]}.items():
        yield from of_object(path, value, DEPTH_OF_SIMULATOR, with_constructors=False)


def of_object(path: str, value: object, depth: int, with_constructors: bool) -> Entries:
    if depth == 0 or isclass(value) or isinstance(value, Enum):
        return
    if is_ours(type(value).__module__):
        if with_constructors and (is_dataclass(value) or hasattr(value, "__struct_fields__")):
            yield f"{path}()", parameters(type(value))
        for name, inner in attributes(value):
            yield f"{path}.{name}", parameters(inner)
            yield from of_object(f"{path}.{name}", inner, depth - 1, with_constructors)
    elif isinstance(value, Collection) and not isinstance(value, str | bytes) and value:
        first = next(iter(value.values() if isinstance(value, Mapping) else value))
        yield from of_object(f"{path}[]", first, depth, with_constructors)


def attributes(value: object) -> Iterator[tuple[str, Any]]:
    """The public attributes of an object or a class, except those that it inherits from other packages."""
    kind = value if isclass(value) else type(value)
    names = {*dir(value), *getattr(kind, "__dataclass_fields__", ())}
    if isclass(value) and isfunction(value.__init__):
        names |= {step.argval for step in dis.get_instructions(value.__init__) if step.opname == "STORE_ATTR"}
    inherited = {name for base in kind.__mro__ if not is_ours(base.__module__) for name in dir(base)}
    return ((name, getattr(value, name, None)) for name in sorted(names - inherited) if not name.startswith("_"))


def parameters(value: object) -> list[str] | None:
    if not (isroutine(value) or (isclass(value) and is_ours(value.__module__) and not issubclass(value, Enum))):
        return None
    try:
        return arguments(value)
    except ValueError:
        # Python does not know the parameters of some built-in methods.
        return None


def is_ours(module: str) -> bool:
    return module.partition(".")[0] in PACKAGES
