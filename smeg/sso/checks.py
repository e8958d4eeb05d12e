"""Checks all people regularly, and writes the report that `smeg-sso status` shows."""

from __future__ import annotations

import asyncio
import logging
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

import msgspec
from msgspec import Struct

from smeg.edges.disk.files import PRIVATE_FILE, write_file
from smeg.errors import LocalError, Problem, SmegError
from smeg.sso.accounts import Accounts, is_accepted
from smeg.sso.people import Person
from smeg.sso.policy import Policy

_REPORT = "report.json"
_RETRY_SECONDS = 60
"""The delay after a round that could not begin, for example because the daemon was still starting."""
_PARALLEL_CHECKS = 4
_log = logging.getLogger(__name__)


class PersonRow(Struct, frozen=True):
    id: str
    name: str
    state: str


class Report(Struct):
    checked: int
    """When the round ended, in seconds since 1970."""
    interval: int = _RETRY_SECONDS
    people: list[PersonRow] = []
    problems: list[Problem] = []


class Checks:
    def __init__(self, accounts: Accounts, folder: Path) -> None:
        self._accounts = accounts
        self._file = folder / _REPORT
        self._stopping = Event()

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
        try:
            policy = self._accounts.policy()
            report.interval = min(report.interval, policy.check_interval)
            names = self._accounts.leases.owner_names()
            with ThreadPoolExecutor(_PARALLEL_CHECKS) as pool:
                ids = self._accounts.people.ids()
                list(pool.map(lambda id_: self._check(id_, names.get(id_) or id_, policy, report), ids))
            report.interval = policy.check_interval
            self._accounts.make_room(policy)
        except SmegError as error:
            report.problems.append(error.problem)
        report.checked, report.problems = int(time.time()), list(dict.fromkeys(report.problems))
        for problem in report.problems:
            _log.warning("%a", str(problem))
        try:
            write_file(self._file, msgspec.json.encode(report), PRIVATE_FILE)
        except LocalError as error:
            _log.warning("%s", error)
        return report

    def _check(self, id_: str, name: str, policy: Policy, report: Report) -> None:
        try:
            if not self._stopping.is_set() and (person := self._accounts.check(id_, policy)):
                report.people.append(PersonRow(id_, person.name, _state(person, policy)))
        except SmegError as error:
            report.people.append(PersonRow(id_, name, "the check has failed"))
            report.problems.append(error.problem)


def _state(person: Person, policy: Policy) -> str:
    if not is_accepted(person, policy):
        return "refused by the policy" if person.has_session else "has to sign in again"
    return "accepted" if person.refresh_token else "not checked, because the provider sent no refresh token"


def read_report(folder: Path) -> Report:
    try:
        return msgspec.json.decode((folder / _REPORT).read_bytes(), type=Report)
    except (OSError, ValueError) as error:
        raise LocalError("no-report", f"cannot read the last check: {error}", "see the service's log") from error
