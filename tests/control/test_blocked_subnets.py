"""`status` says as data which shared subnets the firewall blocks."""

from smeg import messages as m
from smeg.problems.blocked_subnets import BlockedSubnets
from smeg.problems.routes import CONTAINERS_BLOCKED
from tests.control.fed_dashboard import NOW, FedDashboard


def test_blocked_subnets_are_listed_while_the_problem_lasts() -> None:
    fed = FedDashboard()
    subnets = ["172.17.0.0/16", "fd00:17::/64"]
    fed.feed(m.ProblemsChanged("", "exit", (BlockedSubnets(CONTAINERS_BLOCKED.code, "dropped", "", tuple(subnets)),)))
    assert fed.dashboard.status(None, NOW)["blocked_subnets"] == subnets
    fed.feed(m.ProblemsChanged("", "exit", ()))
    assert fed.dashboard.status(None, NOW)["blocked_subnets"] == []
