"""When a silent DNS server of an office becomes a note. `tests/daemons/test_office_names.py` has a real server."""

import dns.message
import pytest

from actors.dns.query_routing import ThisHost, route_query
from actors.dns.split_dns_health import MONITOR_SECONDS, SplitDnsHealth
from smeg import messages as m
from smeg.model.settings.dns_records import DnsRecord, DnsServer, SplitDnsOptions
from smeg.util.schedule import Schedule
from tests.dns.named_meshes import HOME
from tests.dns.office import GATE, WEB, snapshots, zone_with

DOMAIN = DnsRecord("office.lan.", GATE.key, True, SplitDnsOptions(5353, DnsServer(WEB.key)))
NOTE = "the DNS server gate:5353 of office.lan in home does not answer this host"


class Watched:
    """The first server has left a query unanswered at the time 0."""

    def __init__(self) -> None:
        self.zone, self.silence = zone_with(DOMAIN, accepted=("office.lan",)), SplitDnsHealth()
        self.now = self.tests = 0
        choice = route_query(dns.message.make_query("nas.office.lan", "A").to_wire(), ThisHost(self.zone))
        self.silence.query_unanswered(choice, DOMAIN.servers[0], 0.0)

    def notes_after(self, seconds: int, is_silent: bool = True) -> list[str]:
        for _ in range(seconds):
            for suspect in self.silence.take_due_probes(Schedule(self.now)):
                self.tests += 1
                self.silence.record_probe(suspect, is_silent)
            self.now += 1
        return [each.message for each in self.silence.problems()]


def test_a_server_is_noted_when_it_stays_silent_and_until_it_answers() -> None:
    watched = Watched()
    assert [watched.notes_after(20), watched.notes_after(10), watched.notes_after(5, False)] == [[], [NOTE], []]


def test_one_unanswered_query_costs_one_test_if_the_server_works() -> None:
    watched = Watched()
    assert (watched.notes_after(1, False), watched.notes_after(60), watched.tests) == ([], [], 1)


def test_the_tests_and_the_note_end_when_nobody_uses_the_domain() -> None:
    watched = Watched()
    assert watched.notes_after(int(MONITOR_SECONDS) + 1) == []
    tests = watched.tests
    assert (watched.notes_after(60), watched.tests) == ([], tests)


@pytest.mark.parametrize("event", ["dead", "slept", "replaced"])
def test_earlier_silence_no_longer_counts(event: str) -> None:
    watched = Watched()
    assert watched.notes_after(30) == [NOTE]
    if event == "dead":
        watched.zone.update(m.LivenessChanged(HOME.id, None, frozenset({GATE.key})))
    elif event == "replaced":
        watched.zone.update(snapshots(DnsRecord("office.lan.", GATE.key, True))[-1])
    else:
        watched.silence.reset()
    assert watched.notes_after(0) == watched.notes_after(60) == []
