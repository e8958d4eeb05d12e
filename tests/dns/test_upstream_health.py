"""The DNS servers are blamed only if they also fail at a query that they have resolved before."""

import dns.message

from actors.dns.upstream_health import UpstreamHealth
from smeg.util.schedule import Schedule

GOOD, BAD = "www.example.org.", "broken.example.org."


def lasting_seconds(asked, is_resolved, is_refused=False):
    """`asked` has the name that a user asks for in each second. Returns the seconds with a lasting silence."""
    silence, found = UpstreamHealth(), []
    for now in range(120):
        of_user = [dns.message.make_query(asked[now], "A")] if now in asked else []
        for query in (*of_user, *silence.take_due_probes(Schedule(now))):
            silence.record(query, is_resolved(str(query.question[0].name), now), now, now, is_refused)
        found += [now] if silence.is_down else []
    return found


def test_a_broken_domain_is_not_the_fault_of_the_servers():
    assert lasting_seconds({0: GOOD} | dict.fromkeys(range(1, 100), BAD), lambda name, _: name == GOOD) == []


def test_servers_that_refuse_the_root_zone_are_blamed_only_if_many_names_fail():
    assert lasting_seconds(dict.fromkeys(range(100), BAD), lambda name, _: name == GOOD, is_refused=True) == []
    assert lasting_seconds({now: f"{now}.example.org." for now in range(100)}, lambda *_: False, is_refused=True)
    assert lasting_seconds(dict.fromkeys(range(100), BAD), lambda *_: False), "silent servers are blamed at once"


def test_a_short_failure_does_not_count():
    assert lasting_seconds(dict.fromkeys(range(100), GOOD), lambda _, now: not 20 < now < 29) == []


def test_a_failure_lasts_until_the_servers_work_again_although_no_user_asks():
    assert lasting_seconds(dict.fromkeys(range(3), GOOD), lambda name, now: name == GOOD and now > 99) == [
        *range(13, 103)
    ]
