"""Mutation testing: finds out how many small mistakes in the rules of membership the quick tests notice.

    python -m tests.helpers.mutation [--seconds 300] [--seed 1] [--resume] [MODULE ...]

Each mutant is a module with one change: another comparison, a negated condition, a statement left out. The tests of the
module run in a process of their own until one fails. Mutants come in a random order that depends on `--seed`, so a
short run gives a fair sample. `--resume` goes on where the last run ended.
"""

from __future__ import annotations

import ast
import copy
import importlib
import importlib.util
import json
import os
import signal
import sys
import time
from collections.abc import Iterator
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from pathlib import Path
from random import Random
from types import ModuleType

import click

ROOT = Path(__file__).parents[2]
FOLDER = "smeg.membership."
TESTS = {
    "admission": ("membership/admission",),
    "roster": ("membership/roster", "membership/removals", "membership/quarantine"),
    "removals": ("membership/roster", "membership/removals", "membership/quarantine"),
    "chain": ("documents/certificates", "documents/documents", "membership/admission"),
    "replica": ("membership/replica", "membership/removals", "membership/annexes"),
}
"""The test files that are about each module."""
ALL = (
    "membership/admins",
    "membership/document_store",
    "membership/checks",
    "membership/membership",
    "membership/gossip",
)
"""Test files that run after those of the module, for every module."""
TARGET = 85
"""Percent of the mutants that the tests should notice."""
PATIENCE = 120.0
"""Seconds after which a mutant that does not end counts as noticed."""
HYPOTHESIS = ("-p", "_hypothesis_pytestplugin")
KEPT = ROOT / "build" / "mutation.json"

COMPARED = {
    ast.Lt: ast.LtE, ast.LtE: ast.Lt, ast.Gt: ast.GtE, ast.GtE: ast.Gt, ast.Eq: ast.NotEq, ast.NotEq: ast.Eq,
    ast.In: ast.NotIn, ast.NotIn: ast.In, ast.Is: ast.IsNot, ast.IsNot: ast.Is,
}  # fmt: skip
COMPUTED = {ast.Add: ast.Sub, ast.Sub: ast.Add, ast.BitOr: ast.BitAnd, ast.Mult: ast.Add}


def changed(node: ast.AST) -> Iterator[ast.AST]:
    """The mutations of a syntax node."""
    match node:
        case ast.Compare(ops=[op]):
            yield ast.Compare(node.left, [COMPARED[type(op)]()], node.comparators)
        case ast.BoolOp():
            yield ast.BoolOp(ast.Or() if isinstance(node.op, ast.And) else ast.And(), node.values)
        case ast.UnaryOp(op=ast.Not()):
            yield node.operand
        case ast.BinOp(op=op) if type(op) in COMPUTED:
            yield ast.BinOp(node.left, COMPUTED[type(op)](), node.right)
        case ast.Constant(value=bool()):
            yield ast.Constant(not node.value)
        case ast.Constant(value=int()):
            yield ast.Constant(node.value + 1)
        case ast.IfExp():
            yield ast.IfExp(node.test, node.orelse, node.body)
        case ast.If(test=test) | ast.While(test=test) if not isinstance(test, ast.Compare | ast.UnaryOp | ast.BoolOp):
            made = copy.copy(node)
            made.test = ast.UnaryOp(ast.Not(), test)
            yield made
        case ast.Expr(value=ast.Call()) | ast.AugAssign() | ast.Raise() | ast.Continue() | ast.Break():
            yield ast.Pass()


def places(tree: ast.AST) -> Iterator[tuple[ast.AST, str, int | None]]:
    """Every syntax node in a function that may be mutated: its parent, the parent's field, and the index if that is a
    list."""
    for function in ast.walk(tree):
        if isinstance(function, ast.FunctionDef):
            stack: list[ast.AST] = [*function.body]
            roots = [(function, "body", at) for at in range(len(function.body))]
            yield from roots
            while stack:
                parent = stack.pop()
                for name, value in ast.iter_fields(parent):
                    if name in ("annotation", "returns", "msg") or isinstance(parent, ast.Assert | ast.FunctionDef):
                        continue
                    for at, child in enumerate(value if isinstance(value, list) else [value]):
                        if isinstance(child, ast.AST):
                            yield parent, name, at if isinstance(value, list) else None
                            stack.append(child)


def mutants(module: str) -> list[tuple[int, str, str]]:
    """All mutants of a module: the line, a description of the change, and the whole source."""
    source = (ROOT / (FOLDER + module).replace(".", "/")).with_suffix(".py").read_text()
    tree, found = ast.parse(source), {}
    for parent, name, at in places(tree):
        before = getattr(parent, name)
        node = before if at is None else before[at]
        for instead in changed(node):
            value = instead if at is None else [*before[:at], instead, *before[at + 1 :]]
            setattr(parent, name, value)
            text = ast.unparse(ast.fix_missing_locations(tree))
            setattr(parent, name, before)
            said = f"{ast.unparse(node).splitlines()[0]} → {ast.unparse(instead).splitlines()[0]}"
            found[text] = getattr(node, "lineno", 0), said, text
    return list(found.values())


class Mutated(MetaPathFinder, Loader):
    """An import hook that loads one module from the given source."""

    def __init__(self, name: str, source: str) -> None:
        self.name, self.source = name, source

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        return importlib.util.spec_from_loader(name, self) if name == self.name else None

    def exec_module(self, module: ModuleType) -> None:
        exec(compile(self.source, self.name, "exec"), vars(module))


def prepare() -> None:
    """Import modules that no mutant changes. Every mutant runs in a fork of this process, so they are loaded only
    once."""
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    for name in (
        "pytest",
        "hypothesis.strategies",
        "smeg.documents.tokens",
        "smeg.documents.verifier",
        "smeg.model.membership.members",
    ):
        importlib.import_module(name)


def noticed(module: str, source: str, patience: float) -> bool:
    """Whether a test fails with this source, or the tests do not end within `patience` seconds."""
    import pytest

    child = os.fork()
    if child == 0:
        null = os.open(os.devnull, os.O_WRONLY)
        os.dup2(null, 1)
        os.dup2(null, 2)
        os.setpgid(0, 0)
        sys.meta_path.insert(0, Mutated(FOLDER + module, source))
        names = dict.fromkeys((*TESTS[module], *ALL))
        files = [
            str(ROOT / "tests" / folder / f"test_{name}.py") for folder, name in (each.split("/") for each in names)
        ]
        options = ["-x", "-q", "-p", "no:cacheprovider", "-p", "pytest_timeout", *HYPOTHESIS]
        os._exit(int(pytest.main([*options, *files])))
    until = time.monotonic() + patience
    while time.monotonic() < until:
        ended, status = os.waitpid(child, os.WNOHANG)
        if ended:
            return status != 0
        time.sleep(0.05)
    os.killpg(child, signal.SIGKILL)
    os.waitpid(child, 0)
    return True


@click.command()
@click.argument("modules", nargs=-1, type=click.Choice(tuple(TESTS)))
@click.option("--seconds", default=300.0, show_default=True, help="When to stop.")
@click.option("--seed", default=1, show_default=True)
@click.option("--resume", is_flag=True, help="Go on after what was found before.")
def main(modules: tuple[str, ...], seconds: float, seed: int, resume: bool) -> None:
    """Mutate the rules of membership, and see what the tests notice."""
    until = time.monotonic() + seconds
    prepare()
    known: dict[str, bool] = json.loads(KEPT.read_text()) if resume and KEPT.exists() else {}
    everything = [(module, *mutant) for module in modules or TESTS for mutant in mutants(module)]
    Random(seed).shuffle(everything)
    for module in modules or TESTS:
        original = (ROOT / (FOLDER + module).replace(".", "/")).with_suffix(".py").read_text()
        if not known and noticed(module, original, 10 * PATIENCE):
            raise click.ClickException(f"the tests of {module} fail as it is")
    names = []
    for module, line, said, source in everything:
        name = f"{module}.py:{line}: {said}"
        names.append(name)
        if name not in known and time.monotonic() < until:
            known[name] = noticed(module, source, PATIENCE)
            KEPT.parent.mkdir(exist_ok=True)
            KEPT.write_text(json.dumps(known, indent=1, ensure_ascii=False))
    tried = [name for name in names if name in known]
    for name in sorted(name for name in tried if not known[name]):
        click.echo(f"not noticed: {name}")
    share = 100 * sum(known[name] for name in tried) / max(1, len(tried))
    click.echo(
        f"{share:.0f} % of {len(tried)} mutants were noticed, of {len(names)} that there are; target: {TARGET} %"
    )
    sys.exit(share < TARGET)


if __name__ == "__main__":
    main()
