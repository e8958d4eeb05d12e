"""Checks all people regularly, and writes the report that `smeg-sso status` shows."""

import asyncio
import logging
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event

import msgspec
from msgspec import Struct

from smeg.edges.disk.files import PRIVATE_FILE, write_file
from smeg.errors import LocalError, Problem, SmegError
from smeg.sso.accounts import Accounts
from smeg.sso.coverage import FAILED, PersonRow, person_rows
from smeg.sso.people import Person
from smeg.sso.policy import Policy
from smeg.sso.verdicts import Answer, Judge, Verdict

_REPORT = "report.json"
_RETRY_SECONDS = 60
"""The delay after a round that could not begin, for example because the daemon was still starting."""
_PARALLEL_CHECKS = 4
_log = logging.getLogger(__name__)


class Report(Struct):
    checked: int
    """When the round ended, in seconds since 1970."""
    interval: int = _RETRY_SECONDS
    people: list[PersonRow] = []
    problems: list[Problem] = []
    failed: list[str] = []
    """The ids of the people whose check has ended with an error."""

    @contextmanager
    def collecting(self) -> Iterator[None]:
        """Record an error, so that one person cannot stop the round."""
        try:
            yield
        except SmegError as error:
            self.problems.append(error.problem)


class Checks:
    """Runs the rounds of checks. Each refreshes all tokens, judges the answers together, and updates the leases."""

    def __init__(self, accounts: Accounts, folder: Path) -> None:
        self._accounts = accounts
        self._file = folder / _REPORT
        self._stopping = Event()
        self._judge = Judge(time.time())

    async def repeat(self) -> None:
        """When this is cancelled, the running checks still finish, because each may have a new refresh token."""
        with ThreadPoolExecutor(1) as thread:
            try:
                while True:
                    report = await asyncio.wrap_future(thread.submit(self.check_all))
                    await asyncio.sleep(report.interval)
            finally:
                self._stopping.set()

    def check_all(self) -> Report:
        report = Report(0)
        with report.collecting():
            policy = self._accounts.policy()
            report.interval = min(report.interval, policy.check_interval)
            self._check_people(policy, report)
            report.interval = policy.check_interval
            self._accounts.make_room(policy)

        report.checked = int(time.time())
        report.problems = list(dict.fromkeys(report.problems))
        for problem in report.problems:
            _log.warning("%a", str(problem))
        try:
            write_file(self._file, msgspec.json.encode(report), PRIVATE_FILE)
        except LocalError as error:
            _log.warning("%s", error)
        return report

    def _check_people(self, policy: Policy, report: Report) -> None:
        accounts = self._accounts
        machines = self._accounts.leases.by_owner()
        answers: list[Answer] = []
        people: dict[str, Person] = {}

        def ask(id_: str) -> None:
            if self._stopping.is_set():
                return
            with report.collecting():
                if answer := accounts.ask(id_, policy, id_ in machines):
                    answers.append(answer)

        self._judge.begin(time.time(), policy.check_interval)
        with ThreadPoolExecutor(_PARALLEL_CHECKS) as pool:
            list(pool.map(ask, accounts.people.ids()))
        if self._stopping.is_set():
            return  # A part of the answers cannot be judged.

        verdicts = self._judge.judge(answers, time.time())
        for answer in answers:
            with report.collecting():
                accounts.record(answer, verdicts[answer.person.id])

        # Refusals come before the extensions, which may take long.
        for id_ in sorted(verdicts, key=lambda id_: verdicts[id_] is Verdict.CONFIRMED):
            if self._stopping.is_set():
                break
            with report.collecting():
                if person := accounts.apply(id_, verdicts[id_], policy, machines.get(id_, ())):
                    people[id_] = person

        errors = {each.person.id: each.error for each in answers if each.error}
        failed = errors.keys() | (verdicts.keys() - people)
        before = [each.person for each in answers]
        after = [people.get(each.id, each) for each in before]
        if any(old.is_shortened != new.is_shortened for old, new in zip(before, after, strict=True)):
            machines = accounts.leases.by_owner()

        rows = person_rows(after, machines, failed, policy, time.time())
        report.people = [row for row in rows if row.id in verdicts]
        report.problems += (errors[row.id] for row in rows if row.state == FAILED and row.id in errors)
        report.failed = sorted(failed)


def read_report(folder: Path) -> Report:
    try:
        return msgspec.json.decode((folder / _REPORT).read_bytes(), type=Report)
    except (OSError, ValueError) as error:
        raise LocalError("no-report", f"cannot read the last check: {error}", "see the service's log") from error
