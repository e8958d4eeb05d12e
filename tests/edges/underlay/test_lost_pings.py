"""A test of a tunnel survives the loss of its first requests. The link and the clock are fakes."""

from dataclasses import dataclass, field
from math import inf

import pytest

from smeg.edges.underlay import pings

TIMEOUT = 4.0


@dataclass
class Link:
    """Stands in for `Echo` and for the clock. It drops the requests that are sent before `works_from`."""

    works_from: float
    rtt: float
    now: float = 0.0
    sent_at: list[float] = field(default_factory=list)
    socket: object = "open"

    def monotonic(self) -> float:
        return self.now

    def send(self) -> bool:
        self.sent_at.append(self.now)
        return True

    def is_readable(self, _: object, seconds: float) -> bool:
        reply_at = min((at + self.rtt for at in self.sent_at if at >= self.works_from), default=inf)
        self.now = min(self.now + seconds, reply_at)
        return self.now == reply_at

    def poll_reply(self) -> bool:
        return True

    def close(self) -> None:
        pass


def is_answered(link: Link, monkeypatch: pytest.MonkeyPatch) -> bool:
    monkeypatch.setattr(pings, "Echo", lambda *_: link)
    monkeypatch.setattr(pings, "is_readable", link.is_readable)
    monkeypatch.setattr(pings, "time", link)
    return pings.ping_once("fd00::1", TIMEOUT) is not None


def test_a_tunnel_that_begins_to_work_during_the_wait_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    """WireGuard drops its queued packets when a tunnel is restarted at a relay."""
    assert is_answered(Link(works_from=2.5, rtt=0.1), monkeypatch)


def test_a_late_reply_to_the_first_request_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    assert is_answered(Link(works_from=0.0, rtt=3.5), monkeypatch)


def test_a_dead_tunnel_gets_a_request_each_second_until_the_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    link = Link(works_from=inf, rtt=0.1)
    assert not is_answered(link, monkeypatch)
    assert link.sent_at == [0.0, 1.0, 2.0, 3.0]
    assert link.now == TIMEOUT
