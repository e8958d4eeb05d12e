"""`make test-all`: runs one suite after another, skips those that have passed on the same code, and prints a table."""

import json
import re
import subprocess
import sys
import time
from collections.abc import Sequence
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

import click

ROOT = Path(__file__).parent.parent
RESULTS = Path("build/test-all")
NARROWING = ("MAKEFLAGS", "ONLY", "SMOKE", "COUNT", "TESTS", "NODES", "PAUSE", "ARGS", "PYTEST_FLAGS")
"""The variables that could leave out a part of a suite. No suite inherits them."""
MACHINES = (":!tests/machines",)
PAGES = (":!docs", ":!*.md")


class Suite(NamedTuple):
    name: str
    make_arguments: tuple[str, ...]
    unread: tuple[str, ...] = ()
    """The files that cannot change the suite's result, as pathspecs of git that exclude them."""


SUITES = (
    Suite("lint", ("lint",)),
    Suite("test", ("test",)),
    Suite("slow", ("test-slow",), MACHINES),
    Suite("long", ("test-long",), MACHINES),
    Suite("hosts", ("test-hosts",), MACHINES + PAGES),
    Suite("kernel", ("test-kernel",), PAGES),
    Suite("machines", ("test-machines",)),
    Suite("arm", ("test-arm",), PAGES),
    Suite("versions", ("test-versions",), MACHINES),
    Suite("lowest", ("test-versions", "LOWEST=1"), MACHINES),
    Suite("scenarios", ("scenarios",), (":!tests", *PAGES)),
    Suite("soak", ("soak", "MINUTES=30"), MACHINES + PAGES),
)


class Result(NamedTuple):
    code: str
    """A digest of the files that the suite may read."""
    commit: str
    passed: bool
    seconds: float
    last_line: str


def summarise(output: str) -> str:
    """The last line of a suite's output. `make scenarios` runs two commands, so their counts are added."""
    if counts := re.findall(r"^(\d+) held, (\d+) failed$", output, re.MULTILINE):
        held, failed = (sum(map(int, column)) for column in zip(*counts, strict=True))
        return f"{held} held, {failed} failed"
    return output.strip().rpartition("\n")[2].strip("= ")


class Checkout:
    def __init__(self, root: Path) -> None:
        self._root = root

    def _git(self, *arguments: str) -> str:
        return subprocess.run(["git", *arguments], cwd=self._root, stdout=subprocess.PIPE, text=True, check=True).stdout

    def code(self, suite: Suite) -> str:
        digest = sha256()
        listed = self._git("ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *suite.unread)
        for name in sorted(listed.split("\0")):
            if (self._root / name).is_file():
                digest.update(name.encode() + sha256((self._root / name).read_bytes()).digest())
        return digest.hexdigest()

    def _file(self, suite: Suite, suffix: str) -> Path:
        return self._root / RESULTS / f"{suite.name}{suffix}"

    def result(self, suite: Suite) -> Result | None:
        """The result of the suite's last run, if that run had the present code."""
        file = self._file(suite, ".json")
        result = Result(**json.loads(file.read_text())) if file.exists() else None
        return result if result is not None and result.code == self.code(suite) else None

    def run(self, suite: Suite) -> None:
        code, began, log = self.code(suite), time.monotonic(), self._file(suite, ".log")
        commit = self._git("describe", "--always", "--exclude=*", "--dirty=+edits").strip()
        log.parent.mkdir(parents=True, exist_ok=True)
        argv = [
            "env",
            *(f"--unset={name}" for name in NARROWING),
            "make",
            "--no-print-directory",
            *suite.make_arguments,
        ]
        with log.open("wb") as output:
            done = subprocess.run(argv, cwd=self._root, stdout=output, stderr=subprocess.STDOUT, check=False)
        summary = summarise(log.read_text(errors="replace"))
        result = Result(code, commit, done.returncode == 0, time.monotonic() - began, summary)
        self._file(suite, ".json").write_text(json.dumps(result._asdict()))


def row(suite: Suite, result: Result | None) -> str:
    command = f"make {' '.join(suite.make_arguments)}"
    if result is None:
        return f"{command:<29}not run on this code"
    verdict, details = ("passed", result.last_line) if result.passed else ("FAILED", f"see {RESULTS / suite.name}.log")
    return f"{command:<29}{verdict}  {result.commit}  {result.seconds / 60:3.0f} min  {details}"


def run_all(checkout: Checkout, suites: Sequence[Suite], chosen: Sequence[Suite]) -> bool:
    """Runs the chosen suites, and prints the table of all suites. Returns whether the chosen suites have passed."""

    def has_passed(suite: Suite) -> bool:
        return (result := checkout.result(suite)) is not None and result.passed

    for suite in chosen:
        if not has_passed(suite):
            click.echo(f"Running make {' '.join(suite.make_arguments)}; its output goes to {RESULTS / suite.name}.log")
            checkout.run(suite)
    click.echo("\n".join(["", *(row(suite, checkout.result(suite)) for suite in suites)]))
    return all(map(has_passed, chosen))


@click.command()
@click.argument("only", nargs=-1, type=click.Choice([suite.name for suite in SUITES]))
def main(only: tuple[str, ...]) -> None:
    """Run all suites, or ONLY these."""
    chosen = [suite for suite in SUITES if suite.name in only or not only]
    sys.exit(0 if run_all(Checkout(ROOT), SUITES, chosen) else 1)


if __name__ == "__main__":
    main()
