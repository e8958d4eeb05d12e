"""The judge of the household's week finds each kind of wrong verdict, and accepts true words."""

from itertools import permutations

import pytest

from tests.household.claims import Finding
from tests.household.judge import Judge, Look
from tests.household.situation import MEMBERS, SERVER_IN_CLOUD, Situation

CLOSED_PORT = Finding("note", "firewall", "packets from server to TCP port 51800 of this host did not arrive", "")


def no_peer(result: str = "no answer", severity: str = "problem") -> Finding:
    return Finding(severity, "no-peer", f"no peer of home answers: server at {SERVER_IN_CLOUD}:51800 ({result})", "")


def not_alive(message: str) -> Finding:
    return Finding("note", "not-alive", message, "")


class Bench:
    def __init__(self) -> None:
        self.situation = Situation.at_first("cloud")
        self.judge = Judge(self.situation)
        self.now = 0
        self.started_at = dict.fromkeys(MEMBERS, -1000)

    def watch(self, seconds: int, silent: str = "", **said: Finding) -> set[tuple[str, str]]:
        """The kinds and machines of the wrong verdicts, while no request from or to `silent` is answered."""
        running, found = self.situation.running, set()
        works = {pair: silent not in pair for pair in permutations(MEMBERS, 2) if pair[0] in running}
        statuses = {member: [said[member]] if member in said else [] for member in running}
        for _ in range(seconds):
            self.now += 1
            look = Look(self.now, works, statuses, {member: self.now - self.started_at[member] for member in running})
            found |= {(wrong.kind, wrong.machine) for wrong in self.judge.see(look)}
        return found

    def doctor(self, machine: str, *findings: Finding) -> list[str]:
        return [wrong.kind for wrong in self.judge.see_doctor(machine, findings, self.now)]


@pytest.fixture
def bench() -> Bench:
    made = Bench()
    assert made.watch(10) == set()
    return made


@pytest.mark.parametrize("finding", [no_peer(), Finding("note", "a-new-code", "anything", "")])
def test_while_all_works_a_finding_is_false_at_once(bench: Bench, finding: Finding) -> None:
    assert bench.watch(1, ada=finding) == {("false word", "ada")}


def test_a_laptop_in_the_hotel_has_30_seconds_to_name_the_cause_and_has_to_keep_naming_it(bench: Bench) -> None:
    bench.situation.places["ada"] = "hotel"
    assert (bench.watch(30, "ada"), bench.judge.is_waiting) == (set(), True)
    assert bench.watch(60, "ada", ada=no_peer()) == set()
    assert (bench.watch(1, "ada"), bench.judge.is_waiting) == ({("no cause", "ada")}, False)


@pytest.mark.parametrize("finding", [no_peer("no route"), no_peer(severity="note"), no_peer()._replace(message="none")])
def test_a_wrong_result_a_mere_note_or_a_problem_without_the_address_is_no_cause(
    bench: Bench, finding: Finding
) -> None:
    bench.situation.places["ada"] = "hotel"
    assert bench.watch(31, "ada", ada=finding) == {("no cause", "ada")}


def test_a_laptop_that_moves_has_30_seconds_again_but_not_when_another_machine_moves(bench: Bench) -> None:
    bench.situation.places["ada"] = "hotel"
    bench.watch(60, "ada", ada=no_peer())
    bench.situation.moves["ada"] += 1
    assert bench.watch(30, "ada") == set()
    bench.situation.moves["bo"] += 1
    assert bench.watch(1, "ada") == {("no cause", "ada")}


def test_a_daemon_that_has_just_started_has_30_seconds_again(bench: Bench) -> None:
    bench.situation.places["ada"] = "hotel"
    bench.watch(60, "ada", ada=no_peer())
    bench.started_at["ada"] = bench.now
    assert bench.watch(29, "ada") == set()
    assert bench.watch(1, "ada") == {("no cause", "ada")}


def test_a_server_that_hears_a_member_again_has_30_seconds_again_to_say_who_is_missing(bench: Bench) -> None:
    bench.situation.absent.update(ada="asleep", bo="asleep", nas="off")
    alone = Finding("note", "alone", "no other member of home answers", "")
    assert bench.watch(60, "server", server=alone) == set()
    assert bench.doctor("server", alone._replace(code="daemon")) == []
    del bench.situation.absent["ada"], bench.situation.absent["bo"]
    others = dict.fromkeys(("ada", "bo"), not_alive("no answer from nas"))
    # Gossip is back before the requests are.
    assert bench.watch(1, "server", **others) == set()
    assert bench.watch(29, "nas", **others) == set()
    assert bench.watch(1, "nas", **others) == {("no cause", "server")}


def test_a_request_that_has_failed_while_an_event_was_brought_about_counts(bench: Bench) -> None:
    bench.judge.see_requests(bench.now, {pair: "ada" not in pair for pair in permutations(MEMBERS, 2)})
    assert bench.watch(5, ada=no_peer()) == set()
    assert bench.watch(1, ada=no_peer()) == {("false word", "ada")}


def test_the_30_seconds_begin_with_the_event_and_not_with_the_first_look(bench: Bench) -> None:
    bench.situation.places["ada"] = "hotel"
    bench.judge.event_happened(bench.now - 9)
    assert bench.watch(20, "ada") == set()
    assert bench.watch(1, "ada") == {("no cause", "ada")}


def test_a_refusal_that_nobody_has_sent_is_false_at_once(bench: Bench) -> None:
    bench.situation.places["ada"] = "hotel"
    assert bench.watch(1, "ada", ada=no_peer("refused")) == {("false word", "ada")}


def test_a_problem_may_outlast_its_cause_by_five_seconds(bench: Bench) -> None:
    bench.watch(3, "ada")
    assert bench.watch(5, ada=no_peer()) == set()
    assert bench.watch(1, ada=no_peer()) == {("false word", "ada")}


def test_nobody_speaks_of_a_sleeping_laptop(bench: Bench) -> None:
    bench.situation.absent["ada"] = "asleep"
    assert bench.watch(60, "ada") == set()
    assert bench.watch(1, "ada", bo=not_alive("no answer from ada")) == {("false word", "bo")}


def test_everybody_names_the_sharing_machine_that_is_cut_off_and_nobody_blames_its_daemon(bench: Bench) -> None:
    bench.situation.is_line_down = True
    bench.situation.places["ada"] = "cafe"
    said = {"nas": no_peer(), "server": not_alive("no answer from nas"), "bo": not_alive("it does not run on nas")}
    assert bench.watch(31, "nas", **said) == {("no cause", "ada"), ("false word", "bo")}


def test_requests_that_the_networks_allow_have_to_work_within_30_seconds_whatever_is_said(bench: Bench) -> None:
    assert bench.watch(30, "ada", ada=no_peer()) == set()
    assert bench.watch(1, "ada", ada=no_peer()) == {("no healing", member) for member in MEMBERS}


def test_doctor_may_not_blame_a_host_and_has_to_name_the_cause_too(bench: Bench) -> None:
    assert bench.doctor("ada") == []
    assert bench.doctor("ada", CLOSED_PORT) == ["false word of doctor"]
    bench.situation.places["ada"] = "hotel"
    bench.watch(15, "ada", ada=no_peer())
    assert bench.doctor("ada", no_peer()._replace(code="daemon")) == []
    assert bench.doctor("ada") == ["no cause in doctor"]
