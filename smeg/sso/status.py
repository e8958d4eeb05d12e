"""Prints the people and the warnings of `smeg-sso status`, and collects its problems."""

import time

import click

from smeg.cli.output import local_time, show_table
from smeg.cli.program import report
from smeg.client.sign_on_client import SignOnClient
from smeg.commands.declaration import Ask
from smeg.errors import Problem
from smeg.sso.checks import Report, read_report
from smeg.sso.coverage import person_rows, unchecked_problems
from smeg.sso.device_pool import DevicePool
from smeg.sso.leases import Leases
from smeg.sso.people import People, Person
from smeg.sso.policy import Policy, misspelling_problems, read_policy
from smeg.sso.settings import Folders, Settings
from smeg.sso.setup import find_problems, find_warnings


def show_status(ask: Ask, settings: Settings, folders: Folders) -> list[Problem]:
    found = Report(0, problems=list(find_problems(ask, settings)))
    last = Report(0)
    with found.collecting():
        last = read_report(folders.state)
        click.echo(f"last check: {local_time(last.checked)}")
        found.problems += (each for each in last.problems if each.code != "bad-policy")  # The file is read below.
        if time.time() > last.checked + 2 * max(last.interval, 60):
            found.problems.append(
                Problem("check-overdue", "the next check is overdue", "see `systemctl status smeg-sso`")
            )
    with found.collecting():
        policy = read_policy(folders.policy)
        found.problems += misspelling_problems(folders.policy, policy)
        with found.collecting():
            _show_people(
                Leases(ask, settings.mesh, time.time), People(folders.people, read_only=True), policy, last, found
            )
        for warning in find_warnings(ask, settings, folders):
            report("warning", warning)
        found.problems += DevicePool(ask, settings.mesh, policy).problems()
    with found.collecting():
        SignOnClient(settings.url).check()
    return found.problems


def _show_people(leases: Leases, store: People, policy: Policy, last: Report, found: Report) -> None:
    """The last report lacks those who have signed in since, so this reads the people's files."""
    people: list[Person] = []
    for id_ in store.ids():
        with found.collecting():
            people += filter(None, [store.get(id_)])
    failed = set(last.failed).difference(each.id for each in people if each.signed_in > last.checked)
    if rows := person_rows(people, leases.by_owner(), failed, policy, time.time()):
        show_table(
            ("NAME", "STATE", "ID", "ADDRESS"), sorted((row.name, row.state, row.id, row.address) for row in rows)
        )
    found.problems += unchecked_problems(rows)
    if people and all(policy.refuses(each.claims) for each in people):
        report("warning", "the policy refuses everybody who has signed in; check its groups and groupsClaim")
