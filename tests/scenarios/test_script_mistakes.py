"""Each mistake in a script is reported with its line, and with what was expected."""

import re
from pathlib import Path

import pytest

from scenarios.script.names import check_hosts
from scenarios.script.reading import MAX_TEXT, parse, read
from smeg.errors import LocalError
from tests.scenarios.scripts import RIGHT


def mistakes(text: str) -> list[str]:
    """The message for each mistake, without the file's name."""
    with pytest.raises(LocalError) as refused:
        parse(text, "made.yaml")
    assert refused.value.problem.code == "bad-script"
    assert refused.value.problem.hint
    lines = refused.value.problem.message.split("\n")
    assert all(re.match(r"made\.yaml:[0-9]+: ", line) for line in lines)
    return [line.removeprefix("made.yaml:") for line in lines]


@pytest.mark.parametrize(
    ("before", "after", "message"),
    [
        ("nodes: 12", "nodes: many", "2: nodes: 'many' is not a whole number; expected a whole number"),
        ("nodes: 12", "nodes: 1", "2: nodes: is 1; expected 2 to 20000"),
        ("nodes: 12", "nods: 12", "2: file.nods: is not known; did you mean nodes?"),
        ("count: rest", "count: rst", "4: hosts.peers.count: 'rst' is not a whole number"),
        ("{count: rest}", "{role: peer}", "4: hosts.peers: does not say count"),
        ("  peers:", "  leader:", "4: hosts.leader: means something else; expected another name"),
        ("role: client, nat", "role: peer, nat", "5: hosts.clients: is a peer behind a NAT; expected role: client"),
        ("latency: 80 ms", "latency: 80", "5: hosts.clients.latency: '80' has no unit"),
        ("latency: 80 ms", "latency: 80 mns", "'80 mns' has the unit 'mns'; units are"),
        ("kill: leader", "kil: leader", "8: timeline.kil: is not known; did you mean kill?"),
        ("kill: leader", "kill: leadr", "7: kill: there is no group or host leadr"),
        ("kill: leader", "kill: leader of dmo", "7: kill: there is no mesh dmo; did you mean demo?"),
        ("kill: leader", "kill:", "8: kill: does not say hosts"),
        ("kill: leader", "kill: leader\n    stop: peers", "7: timeline: has stop and kill in one entry"),
        ("after: converged", "after: convergd", "10: after: convergd is not a check; did you mean converged?"),
        ("after: converged", "at: 1 s", "10: start: is at 1 s, after one at 5 s; expected events in order"),
        ("after: converged", "at: 9 s\n    wait: 1 s", "10: start: has `at` and `after` or `wait`"),
        ("of death", "of deth", "10: start: there is no event deth; did you mean death?"),
        ("of death", "rest", "10: start: uses `rest`; expected `rest` only as a side of a partition"),
        ("[rest]", "rest, rest", "`rest` twice"),
        ("[[30 % of peers, clients-1], [rest]]", "[peers]", "12: partition: has 1 sides; expected at least two"),
        ("share: 5 %", "share: 5", "14: loss.share: '5' is no percentage"),
        ("  always:", "  alway:", "17: expect.alway: is not known; did you mean always?"),
        ("      within: 4.5 s\n", "", "19: eventually: has no `within`"),
        ("after: death", "after: birth", "19: known-by-all: there is no event birth"),
        ("[converged, {", "[konverged, {", "konverged is not a check; did you mean converged?"),
        ("mesh: demo", "mash: demo", "22: converged.mash: is not known; did you mean mesh?"),
        ("heal:", "heal: [", "a [ is not closed"),
        ("the leader's host loses its power", '"a\\ud800b"', "1: about: holds U+D800, which nobody can read"),
        ("the leader's host loses its power", '"\\e[31m"', "1: about: holds U+001B, which nobody can read"),
        ("count: rest", "count: rest, speaks: release-3", "speaks: release-3 is no longer supported; expected one of"),
        ("count: rest", "count: rest, advertises: 'fe80::%eth0/64'", "advertises: 'fe80::%eth0/64' has a zone"),
    ],
)  # fmt: skip
def test_a_mistake_is_named_with_its_line_and_what_was_meant(before: str, after: str, message: str) -> None:
    assert before in RIGHT
    found = mistakes(RIGHT.replace(before, after, 1))
    assert any(message in f"{one}" for one in found), found


def test_all_mistakes_are_reported_at_once() -> None:
    text = RIGHT.replace("nodes: 12", "nodes: x").replace("5 %", "5").replace("converged", "konverged")
    assert len(mistakes(text)) >= 5


@pytest.mark.parametrize(
    ("extra", "message"),
    [
        ("meshes: {a: [peers], b: [clients]}", "meshes.b: has no peer that is a member from the start"),
        ("meshes: {a: [peers, guests]}", "meshes.a: there is no group guests"),
        ("meshes: {a: [peers]}\nbridges: {peers: [a]}", "bridges.peers: is in 1 meshes; expected at least two"),
        ("meshes: {a: [peers], b: [peers]}\nbridges: {clients: [a, b]}", "bridges.clients: is a client"),
        ("meshes: {a: [peers]}\nbridges: {peers: [a, c]}", "bridges.peers: there is no mesh c"),
        ("settings: {heartBeatIntervall: 1 s}", "did you mean heartBeatInterval?"),
        ("settings: {suspectAfter: 0}", "settings.suspectAfter: is 0 s; expected 0.1 s to 1 h"),
        ("timeline: [{join: a}]", "join: needs hosts outside the mesh"),
        ("timeline: [{heal: peers-1}]", "heal: always heals all hosts; expected `heal:` without hosts"),
        ("expect: {at-end: [{served-by: peers}]}", "served-by: has no service to connect to"),
        ("timeline: [{withdraw: peers}]", "withdraw: needs hosts that advertise something"),
        ("timeline: [{kill: peer of peers-1}]", "kill: there is no client peers-1; did you mean clients-1?"),
        (
            "timeline: [{at: 5 s, kill: peers-1}, {wait: 60 s, start: down}, {at: 10 s, kill: peers-2}]",
            "kill: is at 10 s, after one at 65 s; expected events in order",
        ),
        (
            "timeline: [{kill: peers-1}, {kill: peers-2}, {start: of kill}]",
            "4: start: kill may be any of the events in lines 4, 4; expected a name for the right one, by `as`",
        ),
        ("timeline: [{kill: peers-1}, {kill: peers-2}]\nexpect: {at-end: [{known-by-all: kill}]}", "kill may be any"),
        (
            "timeline: [{kill: peers-1}, {kill: peers-2}]\n"
            "expect: {eventually: [{converged: , within: 5 s, after: kill}]}",
            "5: converged: kill may be any",
        ),
        (
            "timeline:\n  - {kill: peers-1, as: end}\n  - {stop: peers-2, as: end}",
            "6: as end: is used twice, first in line 5; expected another name for each event",
        ),
        (
            "timeline: [{isolate: {hosts: peers-1, receiving: yes}}]\nexpect: {at-end: [known-by-all]}",
            "known-by-all: hosts that receive nothing may be thought dead or alive",
        ),
        (
            "timeline: [{isolate: {hosts: peers-1, receiving: yes}}, {after: known-by-all, heal: }]",
            "known-by-all: hosts that receive nothing",
        ),
        ("timeline: [{kill: peers-1}]\nexpect: {at-end: [{outage: 1 s}]}", "outage: has no packets to count"),
        ("expect: {at-end: [{latency: 1 s}]}", "latency: has no packets to count"),
        ("expect: {at-end: [{relayed-by: {hosts: peers, peers: peers}}]}", "relayed-by: needs clients"),
        (
            "timeline: [{traffic: {hosts: peers, to: peers}}]\nexpect: {eventually: [{packet-loss: 5 %, within: 9 s}]}",
            "packet-loss: needs 10 s of traffic after the event; expected a longer `within`",
        ),
        ("meshes: {}", "4: meshes: has no mesh; expected at least one"),
        (
            "timeline: [{traffic: {hosts: peers, to: clients}}]\nexpect: {eventually: [{outage: 5 s, within: 9 s}]}",
            "5: outage: would always hold at once; expected this check under `always` or `at-end`",
        ),
        (
            "timeline: [{after: no-loop, kill: leader}]",
            "4: after: no-loop cannot begin to hold: it holds until it fails; expected a check",
        ),
        ("meshes: {a: [peers]}", "3: hosts.clients: is in no mesh; expected one that has it, or `begins: outside`"),
        ("timeline: [{flap: {hosts: peers-1, lasts: 9 s, down: 0, up: 0}}]", "flap: is down 0 s and up 0 s, for 9 s"),
        ("timeline: [{flap: {hosts: peers-1, lasts: 30 d, down: 50 ms, up: 50 ms}}]", "at most 100000 times"),
        ("timeline: [{flap: {hosts: peers-1, lasts: 0}}]", "flap: is down 2 s and up 5 s, for 0 s"),
        ("timeline: [{traffic: {hosts: peers, to: clients, each: 0}}]", "traffic: has 0 s between two packets"),
        ("timeline: [{kill: of me, as: me}]", "4: kill: there is no event me; expected one that comes before it"),
        (
            "timeline: [{disk-full: peers-1}]\nexpect: {at-end: [known-by-all]}",
            "5: known-by-all: after disk-full no host is gone, back or new; expected an event after which",
        ),
        (
            "timeline: [{loss: 5 %}, {after: known-by-all, loss: 0 %}]",
            "known-by-all: after loss no host is gone, back or new",
        ),
        (
            "timeline: [{roam: clients}]\nexpect: {at-end: [known-by-all]}",
            "known-by-all: after roam no host is gone, back or new",
        ),
        (
            "meshes: {a: [peers], b: [peers, clients]}\nbridges: {peers: [a, b]}\n"
            "timeline: [{leave: {hosts: peers-2, mesh: b}}]\nexpect: {at-end: [known-by-all]}",
            "7: known-by-all: is about a, and leave about b; expected `mesh: b`",
        ),
        (
            "lasts: 5 s\nexpect: {always: [{bounded: {rate: 10}}]}",
            "5: bounded: counts messages over 10 s, but the run may last only 5 s; expected a longer `lasts`",
        ),
        (
            "expect: {at-end: [{shares-within: {factor: 0.5, hosts: peers, to: clients, over: peers}}]}",
            "shares-within: has the factor 0.5; expected at least 1",
        ),
        ("expect: {always: [no-loop: 5]}", "no-loop: has a single value after it; expected nothing"),
        ("expect: {eventually: [{converged: , within: 5 s}]}", "has no event to count from"),
    ],
)
def test_mistakes_that_involve_several_lines_are_found(extra: str, message: str) -> None:
    text = f"hosts:\n  peers: {{count: rest}}\n  clients: {{count: 2, role: client}}\n{extra}\n"
    assert any(message in one for one in mistakes(text)), mistakes(text)


def test_no_group_has_the_name_of_a_host_and_none_is_left_out_because_there_are_many() -> None:
    assert mistakes("hosts: {a: {count: rest}, a-1: {count: 4}}") == [
        "1: hosts.a-1: is a host of another group, too; expected another name"
    ]
    parse("hosts: {a: {count: 3}, a-4: {count: 4}}", "made.yaml")
    many = ", ".join(f"g{number}: {{count: 1}}" for number in range(101))
    text = f"hosts: {{{many}}}\ntimeline: [{{kill: g100}}]\n"
    assert mistakes(text) == ["1: hosts: has 101 groups; expected at most 100"]


def test_a_within_that_is_wrong_is_one_mistake() -> None:
    text = "hosts: {peers: {count: 3}}\ntimeline: [{kill: leader}]\nexpect: {eventually: [{converged: , within: 5}]}"
    (mistake,) = mistakes(text)
    assert mistake.startswith("3: within: '5' has no unit")


def test_hosts_that_are_not_there_in_a_run_of_this_size_are_named_with_their_lines() -> None:
    text = """
hosts: {peers: {count: rest}, laptops: {count: 2, role: client}}
timeline: [{kill: [peers-6, peers-7]}]
expect: {at-end: [{same-address: peers-48}]}
"""
    script = parse(text, "made.yaml")
    check_hosts(script, 50)
    with pytest.raises(LocalError) as refused:
        check_hosts(script, 8)
    assert refused.value.problem.message.split("\n") == [
        "made.yaml:3: there is no peers-7 among 6 peers of 8 hosts",
        "made.yaml:4: there is no peers-48 among 6 peers of 8 hosts",
    ]


def test_invalid_utf_8_is_reported_with_its_line(tmp_path: Path) -> None:
    path = tmp_path / "old.yaml"
    path.write_bytes("hosts: {peers: {count: 3}}\nabout: caf\u00e9\n".encode("latin-1"))
    with pytest.raises(LocalError, match=r"old\.yaml:2: about: is not saved as UTF-8"):
        read(path)


def test_a_file_that_is_none_is_refused(tmp_path: Path) -> None:
    with pytest.raises(LocalError) as refused:
        read(tmp_path / "nothing.yaml")
    assert refused.value.problem.code == "script-unreadable"
    assert mistakes("") == ["1: file: is empty; expected a mapping with at least hosts and timeline or expect"]
    assert "is a list" in mistakes("- a")[0]
    assert f"at most {MAX_TEXT}" in mistakes("a" * (MAX_TEXT + 1))[0]


def test_one_mistake_causes_only_one_message() -> None:
    text = """
hosts:
  peers: {count: rest, rol: peer}
  guests: {count: 2, begins: outside, nat: perhaps}
meshes: {demo: peers}
timeline:
  - {join: guests, mesh: demo}
  - {restart: {hosts: peers-1, awy: 3 s}, as: again}
  - {kill: leeder}
  - {kil: leader, wait: 5, as: death}
  - {stpo: guests}
  - {start: of stop}
expect:
  eventually:
    - {known-by-all: again, within: 5 s, after: again}
    - {known-by-all: death, within: 5 s, after: death}
"""
    with pytest.raises(LocalError) as refused:
        parse(text, "made.yaml")
    mistakes = [line.split(":", 2)[2].strip() for line in refused.value.problem.message.splitlines()]
    assert [line.split(";")[0] for line in mistakes] == [
        "hosts.peers.rol: is not known",
        "hosts.guests.nat: 'perhaps' is neither true nor false",
        "timeline.mesh: is not known",
        "restart.awy: is not known",
        "kill: there is no group or host leeder",
        "timeline.kil: is not known",
        "wait: '5' has no unit (5s, 5m, 5h or 5d)",
        "timeline.stpo: is not known",
    ]
    assert mistakes[4].endswith("did you mean leader?")


def test_a_missing_scenario_is_reported_with_the_most_similar_one() -> None:
    with pytest.raises(LocalError) as refused:
        read(Path("leader-dys"))
    assert refused.value.problem.hint == "did you mean leader-dies?"
