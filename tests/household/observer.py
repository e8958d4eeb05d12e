"""Finds the truth by real requests between the machines, and asks each machine for `status` and `doctor`."""

import json
import select
import time
from itertools import takewhile
from pathlib import Path
from typing import Any

from tests.helpers.nodes import PATIENCE, ask_daemon
from tests.household.claims import Finding
from tests.household.household import Household
from tests.household.judge import Look
from tests.household.situation import MEMBERS
from tests.random_hosts.agents import Agents
from tests.random_hosts.probes import OPEN, Probe
from tests.soak.expectations import has_worked

_ROUND = 1.0 * PATIENCE
"""Seconds from one look to the next. A request has that long to be answered."""


class Observer:
    def __init__(self, household: Household) -> None:
        self._household = household
        self._agents = Agents(household.hosts.values())
        self._addresses = household.addresses()
        doctor_loop = [str(household.programs / "python"), "-P", str(Path(__file__).with_name("doctor_loop.py"))]
        self._doctors = {member: household.hosts[member].converse(doctor_loop) for member in MEMBERS}
        self._next_look = 0.0

    def requests(self) -> dict[tuple[str, str], bool]:
        """Whether the request of one machine to another is answered."""
        # No outcome is "an answer", so the agents wait for all requests and return all their outcomes.
        outcomes = self._agents.differences(dict.fromkeys(self._probes(), "an answer"), self._addresses, _ROUND)
        return {(probe.client, probe.target): has_worked(probe, outcome) for probe, outcome in outcomes.items()}

    def look(self) -> Look:
        select.select([], [], [], max(0.0, self._next_look - time.monotonic()))
        self._next_look = time.monotonic() + _ROUND
        works = self.requests()
        hosts, running = self._household.hosts, self._household.situation.running
        statuses = {member: ask_daemon(hosts[member], "status") for member in running}
        said = {member: _findings(status) for member, status in statuses.items()}
        return Look(time.monotonic(), works, said, {member: status["uptime"] for member, status in statuses.items()})

    def _probes(self) -> list[Probe]:
        """Each machine that runs asks all members, and the members outside the home also ask the printer."""
        situation = self._household.situation
        clients = [*situation.running, *(["phone"] if situation.is_phone_on else [])]
        outside = [member for member in situation.running if situation.places[member] != "home"]
        return [
            *(Probe(client, member, OPEN, 6, "udp") for client in clients for member in MEMBERS if member != client),
            *(Probe(client, "printer", OPEN, 4, "udp") for client in outside),
        ]

    def doctor(self, member: str) -> list[Finding]:
        """The code of each finding is the name of its check. Another thread may call this."""
        doctor = self._doctors[member]
        doctor.stdin.write(b"\n")
        doctor.stdin.flush()
        answer = json.loads(b"".join(takewhile(bytes.strip, doctor.stdout)))
        gravities = {"wrong": "problem", "warning": "note"}
        return [
            Finding(gravities[row["state"]], row["check"], row["message"], row["hint"])
            for row in answer["checks"]
            if row["state"] in gravities
        ]


def _findings(status: Any) -> list[Finding]:
    return [
        Finding(severity, row["code"], row["message"], row["hint"])
        for severity in ("problem", "note")
        for row in status[f"{severity}s"]
    ]
