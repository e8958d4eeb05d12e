"""Replies to the commands that change the host's setup, such as `share` and `exit use`.

The setting has already been saved. The reply waits until the setting is in effect, or a problem prevents that.
"""

from collections.abc import Iterator
from ipaddress import IPv4Network, IPv6Network
from typing import NamedTuple

from actors.host.meshes import HostMeshes
from actors.host.outcome import Outcome
from smeg import messages as m
from smeg.commands.catalogue import find
from smeg.commands.exits import EXIT_OFFER, EXIT_USE
from smeg.commands.shares import SHARE
from smeg.errors import Problem
from smeg.model.addressing.ipv4 import mapped
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.local_shares import read_network
from smeg.problems.host import HOST_NOT_SET_UP
from smeg.util.schedule import Schedule

ROUTE_TIMEOUT = 2.0
"""Seconds for which `exit use` and `share` wait for the routing table."""
OFFER_TIMEOUT = 7.0
"""Seconds for which `exit offer` waits until the exit node's setup has been checked."""
_STILL_BUSY = HOST_NOT_SET_UP.problem("the setting is saved, but this host is not set up for it yet", "pending")


class _Result(NamedTuple):
    """The reply to send `timeout` seconds after the command's arrival, unless a later check has a better result."""

    problem: Problem | None
    timeout: float = 0.0


_SUCCESS = _Result(problem=None)
_SUCCESS_AFTER_WAITING = _Result(problem=None, timeout=ROUTE_TIMEOUT)


class PendingCommands:
    """Holds each command until the host's setup has succeeded or failed, or its timeout has passed."""

    def __init__(self, meshes: HostMeshes) -> None:
        self._meshes = meshes
        self.waiting: list[tuple[m.Request, float]] = []
        """The commands that have no reply yet, and when they came."""

    def act(self, outcome: Outcome, schedule: Schedule) -> Iterator[m.Reply]:
        """`outcome` is the result of setting the host up, and has to be newer than all waiting commands."""
        for request, since in list(self.waiting):
            problem, timeout = self._result(request, outcome)
            if schedule.is_due(since + timeout):
                self.waiting.remove((request, since))
                yield m.Reply(request.request_id, None if problem else request.result, problem)

    def _result(self, request: m.Request, outcome: Outcome) -> _Result:
        command = find(request.command, request.arguments)
        if command is EXIT_USE:
            if problem := next(outcome.exit_problems(), None):
                return _Result(problem)
            return _SUCCESS_AFTER_WAITING if self._meshes.awaits_exit() else _SUCCESS
        if command is SHARE:
            network = read_network(str(request.arguments["network"]))
            return self._result_of_offer(mapped(network) if isinstance(network, IPv4Network) else network, outcome)
        if command is EXIT_OFFER and request.arguments["offer"]:
            return self._result_of_offer(DEFAULT_ROUTE, outcome)
        return _SUCCESS

    def _result_of_offer(self, offer: IPv6Network, outcome: Outcome) -> _Result:
        """An offer succeeds if it works in at least one mesh. That of an exit node is `DEFAULT_ROUTE`."""
        if offer not in self._meshes.settings.routes.offers or not outcome.layout.meshes:
            return _SUCCESS
        result_per_mesh = [failures.get(offer) for report, failures in outcome.offers if offer in report.checked]
        if result_per_mesh:
            return _SUCCESS if None in result_per_mesh else _Result(result_per_mesh[0])
        # A subnet that the certificate forbids, or that has no route, is never checked. The CLI detects that itself.
        return _Result(_STILL_BUSY, OFFER_TIMEOUT) if offer == DEFAULT_ROUTE else _SUCCESS_AFTER_WAITING
