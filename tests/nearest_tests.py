"""Lists the tests that `make check` runs for the changed files."""

import re
import subprocess
from collections.abc import Iterable
from pathlib import Path, PurePath

ROOT = Path(__file__).parents[1]
TESTED_ELSEWHERE = {"crdt": ("membership",), "client": ("cli", "api", "remote"), "messages": ("actors",)}
"""The test folders for those folders of `smeg/` that have no namesake."""


def folders_for(file: PurePath) -> tuple[str, ...]:
    match file.parts:
        case ("smeg" | "tests", folder, _, *_):
            return TESTED_ELSEWHERE.get(folder, (folder,))
        case ("actors", folder, _, *_):
            return (folder, "actors")
        case ("actors" | "scenarios" as folder, *_):
            return (folder,)
    return ()


def nearest_tests(changed: Iterable[str]) -> list[str]:
    """The folders that are named after the changed code, the tests that import it, and those about all code."""
    files = list(map(PurePath, changed))
    folders = {ROOT / "tests" / folder for file in files for folder in folders_for(file)}
    modules = {".".join(file.with_suffix("").parts) for file in files if file.suffix == ".py"}
    found = {*ROOT.glob("tests/test_*.py"), ROOT / "tests/released/test_interfaces.py"}
    for test in ROOT.glob("tests/*/**/test_*.py"):
        if folder := next(filter(test.is_relative_to, folders), None):
            found.add(folder)
        elif modules & _imports_of(test):
            found.add(test)
    return sorted(str(path.relative_to(ROOT)) for path in found if not path.is_relative_to(ROOT / "tests/machines"))


def _imports_of(test: Path) -> set[str]:
    lines = re.findall(r"^from (\S+) import (.*)", test.read_text(), re.MULTILINE)
    return {each for module, names in lines for name in names.split(", ") for each in (module, f"{module}.{name}")}


def _git(*arguments: str) -> list[str]:
    return subprocess.run(["git", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()


if __name__ == "__main__":
    uncommitted = _git("diff", "--name-only", "HEAD") + _git("ls-files", "--others", "--exclude-standard")
    print(*nearest_tests(uncommitted or _git("diff", "--name-only", "HEAD~1")))
