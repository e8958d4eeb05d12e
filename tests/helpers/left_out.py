"""A plugin for pytest: the last lines of a run say which tests this machine could not run, and why."""

import shutil
import socket
import subprocess
from collections import Counter, defaultdict
from pathlib import Path

import pytest

from scenarios.real.installed import path

MAX_NAMED_FILES = 4


def need(*programs: str) -> None:
    """Skip the test if one of these programs is missing."""
    if missing := [program for program in programs if shutil.which(program, path=path()) is None]:
        pytest.skip(f"not installed: {', '.join(missing)}")


def need_address(address: str) -> None:
    """Skip the test if this machine lacks that address. Many containers have no `::1`."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
            probe.bind((address, 0))
    except OSError:
        pytest.skip(f"this machine has no address {address}")


def need_namespaces(*options: str) -> None:
    """Skip the test if `unshare` fails with these options, as it does in most containers, even for root."""
    need("unshare")
    if subprocess.run(["unshare", *options, "true"], check=False, capture_output=True).returncode:
        pytest.skip(f"not permitted: unshare {' '.join(options)}")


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
