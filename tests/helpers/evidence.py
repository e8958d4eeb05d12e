"""A plugin for pytest: the report of a failed test shows the state of its daemons, and names a folder that has more.

A *source* of evidence is something that runs daemons, such as a world. It is queried when a test fails. A source that
the test has made itself is gone by then, so it is queried while the failure closes it.
"""

import re
import shlex
import shutil
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import NamedTuple

import pytest

from tests.helpers.seeds import SEED

FOLDER = "build/failures"
MAX_FOLDER_NAME = 200
REPEAT = pytest.StashKey[str]()
"""The command that runs a test again, with `{test}` in place of the test's id."""


class Exhibit(NamedTuple):
    host: str
    title: str
    text: str
    shown_lines: int
    """The report has so many of the last lines. The kept folder has all."""


Source = Callable[[], Iterable[Exhibit]]
_sources: list[Source] = []
_of_closed_sources: list[Exhibit] = []


def opened(source: Source) -> None:
    _sources.append(source)


def closing(source: Source, *, is_judged_later: bool = False) -> None:
    """Call this before the daemons of a source are ended. A second call does nothing."""
    if source in _sources:
        _sources.remove(source)
        if is_judged_later or isinstance(sys.exception(), Exception | pytest.fail.Exception):
            _of_closed_sources.extend(source())


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item):
    report = yield
    exhibits = _of_closed_sources.copy()
    _of_closed_sources.clear()
    if report.failed and (exhibits := exhibits + [exhibit for source in _sources for exhibit in source()]):
        report.sections += [*_by_host(exhibits), ("evidence", _keep(item, report, exhibits))]
    return report


def _by_host(exhibits: list[Exhibit]) -> list[tuple[str, str]]:
    texts: defaultdict[str, str] = defaultdict(str)
    for host, title, text, shown_lines in exhibits:
        if shown_lines and (lines := text.strip("\n").splitlines()):
            part = f" (the last {shown_lines} of {len(lines)} lines)" if len(lines) > shown_lines else ""
            texts[host] += f"{title}{part}:\n" + "".join(f"  {line}".rstrip() + "\n" for line in lines[-shown_lines:])
    return [(f"host {host}", text) for host, text in texts.items()]


def _keep(item: pytest.Item, report: pytest.TestReport, exhibits: list[Exhibit]) -> str:
    """Write the failure and all exhibits to a folder. Returns the last lines of the report."""
    name = re.sub(r"[^\w.]+", "-", item.nodeid.removeprefix("tests/"))[:MAX_FOLDER_NAME].strip("-")
    folder = item.config.rootpath / FOLDER / (name if report.when == "call" else f"{name}-{report.when}")
    if folder.exists():
        shutil.rmtree(folder)
    for host, title, text, _ in exhibits:
        (folder / host).mkdir(parents=True, exist_ok=True)
        with (folder / host / title.replace(" ", "-")).open("a") as file:
            file.write(text)
    (folder / "failure").write_text(report.longreprtext)
    command = item.config.stash.get(REPEAT, ".venv/bin/python -m pytest {test}").format(test=shlex.quote(item.nodeid))
    return f"kept in: {folder}\nseed: {SEED}\nrepeat: SMEG_SEED={SEED} {command}"
