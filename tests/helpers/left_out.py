"""A plugin for pytest: the last lines of a run say which tests this machine could not run, and why."""

from __future__ import annotations

import shutil
from collections import Counter, defaultdict
from pathlib import Path

import pytest

from scenarios.real.installed import path

MAX_NAMED_FILES = 4


def need(*programs: str) -> None:
    """Skip the test if one of these programs is missing."""
    if missing := [program for program in programs if shutil.which(program, path=path()) is None]:
        pytest.skip(f"not installed: {', '.join(missing)}")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--list-left-out", type=Path, metavar="FILE", help="List the skipped tests there. `pytest @FILE` runs them."
    )


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter):
    result = yield
    files: defaultdict[str, Counter[str]] = defaultdict(Counter)
    skipped = terminalreporter.stats.get("skipped", ())
    if listing := terminalreporter.config.getoption("--list-left-out"):
        listing.parent.mkdir(parents=True, exist_ok=True)
        listing.write_text("".join(f"{report.nodeid}\n" for report in skipped))
    for report in skipped:
        _, _, reason = report.longrepr
        files[reason.removeprefix("Skipped: ").partition("\n")[0]][report.nodeid.partition("::")[0]] += 1
    if files:
        terminalreporter.section("left out on this machine", yellow=True)
    for reason, counts in sorted(files.items()):
        named = [file for file, _ in counts.most_common(MAX_NAMED_FILES)]
        more = f" and {len(counts) - len(named)} more files" if len(counts) > len(named) else ""
        terminalreporter.line(f"{reason}\n    {counts.total()} in {', '.join(named)}{more}")
    return result
