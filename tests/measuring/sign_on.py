"""Measures a round of the sign-on service's checks, for some people and for ten times as many.

Each person has one member of a simulated mesh. The provider runs in this process, and answers over HTTP.
"""

# mypy: allow-untyped-calls

import time
import warnings
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest
import requests

from scenarios.simulated.population import populate
from scenarios.simulated.simulation import World
from smeg.commands.declaration import Call


def measure(size: int) -> Iterator[tuple[str, str]]:
    few, many = _round_seconds(size // 10), _round_seconds(size)
    yield f"a round for {size // 10} and for {size} people", f"{few:.2f} s and {many:.2f} s; ratio {many / few:.1f}"


def _round_seconds(size: int) -> float:
    # The service's packages are optional, and the other parts do without them.
    from smeg.sso import accounts, checks, leases, people, policy, provider, settings
    from tests.sso.provider import MockProvider, adapt_to_authlib

    world = World(1, size + 1)
    world.runtime.tracing = False
    admin, *machines = world.hosts
    populate(world, world.hosts, clients=machines)
    admin.start()
    world.run(120)

    def ask(call: Call[Any], /) -> Any:
        arguments: dict[str, Any] = {**call.arguments}
        return admin.ask(call.name, **arguments)

    with TemporaryDirectory() as name, pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        stack.enter_context(warnings.catch_warnings(action="ignore"))  # The provider uses deprecated parts of Authlib.
        adapt_to_authlib(patch)
        patch.setenv("no_proxy", "*")
        mock, folder, rules = (
            MockProvider("https://localhost/callback", stack),
            Path(name),
            policy.Policy(frozenset({"staff"})),
        )
        client = mock.client["client_id"], mock.client["client_secret"]
        service = accounts.Accounts(
            provider.Provider(settings.Settings("https://localhost", "demo", "", mock.issuer, *client, 0)),
            people.People(folder / "people"),
            leases.Leases(ask, "demo", admin.runtime.wall),
            lambda: rules,
            admin.runtime.wall,
        )
        ids = []
        for machine in machines:
            mock.set(machine.name, groups=["staff"])
            url = service.provider.authorization_url(attempt := provider.Attempt())
            back = requests.post(url, {"sub": machine.name}, allow_redirects=False, timeout=30).headers["Location"]
            ids.append(service.sign_in(parse_qs(urlsplit(back).query)["code"][0], attempt).id)
        for machine, id_ in zip(machines, ids, strict=True):
            admin.ask("grant", mesh="demo", node=machine.name, tags=[id_], lasts=rules.lease)
        rounds, seconds = checks.Checks(service, folder), []
        for _ in range(3):
            start, report = time.monotonic(), rounds.check_all()
            seconds.append(time.monotonic() - start)
            assert [row.state for row in report.people] == ["accepted"] * size, report.problems
        return median(seconds)
