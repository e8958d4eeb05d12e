"""Sends the company's requests during and after a fault, and says what does not work yet.

A forbidden request that arrives fails the test at once. A request that a command has just forbidden may still arrive
until the mesh has healed for the first time, because the command takes a moment to reach all members.
"""

import time

import pytest

from tests.helpers.nodes import PATIENCE, Node, wait_for
from tests.random_hosts.agents import Agents
from tests.random_hosts.model import NOTHING
from tests.random_hosts.network import Addresses
from tests.random_hosts.probes import Probe
from tests.soak.company import MESH, Company
from tests.soak.expectations import expectations, has_arrived, has_bypassed_exits, has_worked

HEALING = 40.0
"""Seconds that healing takes at most on an idle machine."""
_ROUND = 2.0 * PATIENCE
"""Seconds for which one round of requests waits for answers."""
_BETWEEN_ROUNDS = 3.0


class Observer:
    def __init__(self, company: Company) -> None:
        self._company = company
        self._agents = Agents(company.network.hosts.values(), fills_packets=True)
        self._addresses: Addresses = {}
        self._refused: set[Probe] = set()
        """The requests that were forbidden when the mesh last healed, and have been ever since."""

    def watch(self, seconds: float) -> None:
        """Let a fault last this long. Meanwhile allowed requests may fail, but forbidden ones must not arrive."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self._failing_requests()
            time.sleep(max(0, min(_BETWEEN_ROUNDS, end - time.monotonic())))

    def wait_until_healed(self) -> float:
        """Wait until requests, names and every `status` are right at the same time. Returns the seconds."""
        failures: list[str] = []

        def is_healed() -> bool:
            failures[:] = self._failures()
            return not failures

        try:
            seconds = wait_for("the mesh heals", is_healed, HEALING)
        except pytest.fail.Exception as failure:
            raise AssertionError("\n".join([str(failure.msg), *failures, *self._complaints()])) from None
        self._refused = {probe for probe, is_allowed in expectations(self._company).items() if not is_allowed}
        return seconds

    def _failures(self) -> list[str]:
        """The failures that the first failing check finds. The later checks cost more, and would fail as well."""
        addresses = self._company.addresses()
        if addresses is None:
            return ["a member is not active, or has no IPv4 address"]
        self._addresses = addresses
        if failures := self._failing_requests():
            return failures
        if failures := self._complaints() or self._wrong_hosts_files() or self._wrong_dns_answers():
            time.sleep(1)
        return failures

    def _failing_requests(self) -> list[str]:
        """Send each request once."""
        allowed = expectations(self._company)
        self._refused -= {probe for probe, is_allowed in allowed.items() if is_allowed}
        # No outcome is "an answer", so the agents wait for the allowed requests and return all their outcomes.
        wanted = {probe: "an answer" if is_allowed else NOTHING for probe, is_allowed in allowed.items()}
        outcomes = self._agents.differences(wanted, self._addresses, _ROUND)
        leaks = [
            f"{probe}: {outcome}"
            for probe, outcome in outcomes.items()
            if (probe in self._refused and has_arrived(outcome)) or has_bypassed_exits(probe, outcome)
        ]
        assert not leaks, "\n".join(["forbidden requests have arrived:", *leaks])
        return [
            f"{probe}: expected: {wanted[probe]}; found: {outcome}"
            for probe, outcome in sorted(outcomes.items())
            if not (allowed[probe] and has_worked(probe, outcome))
        ]

    def _complaints(self) -> list[str]:
        """The problems in each `status`, and the members that a daemon does not take for alive."""
        found = []
        for machine, node in self._company.nodes.items():
            status = node.call("status")
            found += [f"status on {machine}: {row['code']}: {row['message']}" for row in status["problems"]]
            states = node.states(MESH) if status["meshes"] else {}
            not_alive = [name for name in self._company.names.values() if states.get(name) != "alive"]
            found += [f"members on {machine}: {name} is {states.get(name, 'missing')}" for name in not_alive]
        return found

    def _wrong_hosts_files(self) -> list[str]:
        return [
            f"hosts file on {machine}: {name} does not lead to {self._addresses[f'{other}.mesh', 6]}"
            for machine, node in self._company.nodes.items()
            for entries in [_hosts_entries(node)]
            for other, name in self._company.names.items()
            if (self._addresses[f"{other}.mesh", 6], _long(name)) not in entries
        ]

    def _wrong_dns_answers(self) -> list[str]:
        """`bo` asks its own daemon, and the phone asks its peer."""
        found = []
        for asker, other in (("bo", "ada"), ("phone", "cy")):
            name, address = _long(self._company.names[other]), self._addresses[f"{other}.mesh", 6]
            answer = self._company.network.hosts[asker].run(["getent", "hosts", name], check=False, timeout=120).stdout
            if address not in answer.split():
                found.append(f"DNS on {asker}: {name} leads to {answer.strip() or 'nothing'}, not to {address}")
        return found


def _long(name: str) -> str:
    return f"{name}.{MESH}.smeg"


def _hosts_entries(node: Node) -> set[tuple[str, str]]:
    lines = [line.split() for line in (node.host.folder / "hosts").read_text().splitlines()]
    return {(words[0], name) for words in lines for name in words[1:]}
