"""A command that changes the host is answered when the host follows it, or with the problem that prevents that."""

import pytest

from actors.host.meshes import HostMeshes
from actors.host.outcome import ApplyResult, Outcome
from actors.host.replies import OFFER_TIMEOUT, ROUTE_TIMEOUT, PendingCommands
from smeg import messages as m
from smeg.model.host_setup.host_plan import HostSettings
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.local_shares import LocalShares
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from smeg.model.routes.shares import Share
from smeg.problems.nftables import NftError
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.host.hosts import HOME, LAN, Case
from tests.host.outcomes import NO_NFT

OFFERING = Case(ExitOverride(offer=True), LocalShares((Share(LAN, "oslo"),)))
USING = HostSettings(RoutePolicy(general=MeshPolicy(accept_defaults=True)), ExitOverride(use=True))
DONE = {"changed": True}
SHARE = m.Request(1, "share", {"network": str(LAN)}, DONE)
OFFER = m.Request(1, "exit", {"offer": True}, DONE)
USE = m.Request(1, "exit", {"use": True}, DONE)


def answer(request: m.Request, case: Case, settings: HostSettings | None = None, table_error: NftError | None = None):
    """The time of the reply to a request that came at 0, and its result or the code of its problem."""
    layout, plan = case.planned()
    outcome = Outcome(layout, plan, ApplyResult(table_error, sysctls={**case.facts.sysctls, **plan.sysctls}))
    replies = PendingCommands(HostMeshes(settings or case.settings, had_kill_switch=False))
    replies.waiting.append((request, 0.0))
    schedule = Schedule(0.0)
    (reply,) = list(replies.act(outcome, schedule)) or replies.act(outcome, schedule := Schedule(schedule.deadline))
    assert not replies.waiting
    return schedule.now, reply.result or reply.problem.code


@pytest.mark.parametrize("offer", [SHARE, OFFER])
def test_an_offer_that_was_checked_is_answered_at_once(offer: m.Request) -> None:
    assert answer(offer, OFFERING) == (0.0, DONE)
    assert answer(offer, OFFERING, table_error=NO_NFT) == (0.0, "exit-untranslated")


def test_an_exit_that_is_never_set_up_does_not_count_as_done() -> None:
    without_dns = replace(OFFERING, meshes=(replace(HOME, answers_dns=False),))
    assert answer(OFFER, without_dns) == (OFFER_TIMEOUT, "host-not-set-up")


def test_exit_use_waits_for_an_exit_unless_traffic_can_bypass_it() -> None:
    using = Case(USING.exit)
    assert answer(USE, using, USING) == (ROUTE_TIMEOUT, DONE)
    assert answer(USE, using, USING, table_error=NO_NFT) == (0.0, "exit-open")
