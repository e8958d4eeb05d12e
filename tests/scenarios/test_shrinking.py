"""Shrinking: the smaller run fails in the same way as the whole one, needs all of its events, and is found with a
limited number of runs."""

from collections.abc import Callable, Collection
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scenarios.runner.exit_status import FAILED, INVALID, PASSED, UNSUPPORTED
from scenarios.runner.run_record import Run
from scenarios.script.model import Script
from scenarios.script.reading import parse, read
from scenarios.script.writing import write
from scenarios.searching.attempt import Outcome, attempt
from scenarios.searching.reductions import leaves_no_new_fault, without_events, without_group, without_mesh
from scenarios.searching.shrinking import Shrinker, ShrinkResult, header_comment
from tests.helpers.builders import QUICK
from tests.scenarios.running import refuse_several_meshes, scenario
from tests.scenarios.scripts import drawn_scripts

pytestmark = pytest.mark.slow

TEXT = """
hosts: {peers: {count: rest}, clients: {count: 20 %, role: client}, edge: {count: 2}, right: {count: 3}}
meshes: {a: [peers, clients], b: right}
bridges: {edge: [a, b]}
timeline:
  - {at: 5 s, power-off: 2 of peers, as: death}
  - {wait: 40 s, start: of death, as: return}
  - {loss: {share: 5 %, lasts: 30 s}}
  - {wait: 60 s, isolate: peers-1}
  - {wait: 20 s, heal: }
  - {wait: 60 s, pause: {hosts: clients, lasts: 4 s}}
expect:
  always: [no-live-node-pruned, no-loop]
  eventually: [{known-by-all: death, within: 9 s, after: death}, {converged: , within: 20 s, after: heal}]
  at-end: [one-leader]
"""
SCRIPT = parse(TEXT, "made.yaml")


def failing(when: Callable[[Script, int], bool], check: str = "no-live-node-pruned") -> Callable[..., Outcome]:
    """Returns a player that needs no world. `when` says which scripts fail with which seeds."""

    def play(run: Run, enough: Collection[str] = ()) -> Outcome:
        return Outcome({check: "it was"} if when(run.script, run.seed) else {})

    return play


def shrunk(play: Callable[..., Outcome], script: Script = SCRIPT, tries: int = 500) -> ShrinkResult:
    run = Run(script, 50, 3, "simulated")
    return Shrinker(run, play(run), play, tries).shrink()


def verbs(script: Script) -> list[str]:
    return [type(event.action).__name__ for event in script.timeline]


def test_only_the_parts_that_cause_the_failure_are_left() -> None:
    def fails(script: Script, seed: int) -> bool:
        peers = next((group.count for group in script.hosts if group.name == "peers"), 0)
        return "Loss" in verbs(script) and isinstance(peers, int) and peers >= 5

    found = shrunk(failing(lambda script, seed: script is SCRIPT or fails(script, seed)))
    script = found.run.script
    assert verbs(script) == ["Loss"]
    assert [(group.name, group.count) for group in script.hosts] == [("peers", 5)]
    assert list(script.meshes) == ["a"]
    assert [one.text for one in script.expect] == ["no-live-node-pruned"]
    assert found.run.seed == 1, "with another seed it fails, too"
    assert not found.exhausted


def test_an_event_keeps_the_events_that_it_depends_on() -> None:
    found = shrunk(failing(lambda script, seed: "Start" in verbs(script)))
    assert verbs(found.run.script) == ["PowerOff", "Start"]


def test_no_more_runs_are_made_than_are_allowed_and_the_best_so_far_is_given() -> None:
    runs: list[Run] = []

    def play(run: Run, enough: Collection[str] = ()) -> Outcome:
        runs.append(run)
        return Outcome({"no-loop": "it was"})

    found = shrunk(play, tries=7)
    assert (found.runs, len(runs)) == (7, 8), "one before shrinking"
    assert found.exhausted
    assert found.run.nodes < 50


def test_a_smaller_script_with_another_failure_is_not_taken() -> None:
    def play(run: Run, enough: Collection[str] = ()) -> Outcome:
        return Outcome({"no-loop" if len(run.script.timeline) > 3 else "one-leader": "it was"})

    assert len(shrunk(play).run.script.timeline) == 4


def test_of_several_failures_the_first_is_kept_to() -> None:
    """The second check fails in smaller scripts, too, but must not take the place of the first."""

    def play(run: Run, enough: Collection[str] = ()) -> Outcome:
        first = {"no-live-node-pruned": "first"} if "Loss" in verbs(run.script) else {}
        return Outcome({**first, "one-leader": "second"})

    found = shrunk(play)
    assert verbs(found.run.script) == ["Loss"]
    assert next(iter(found.outcome.failures)) == "no-live-node-pruned"
    assert [one.text for one in found.run.script.expect] == ["no-live-node-pruned"]


def test_of_two_expectations_of_one_check_the_one_that_failed_is_kept() -> None:
    text = """
hosts: {peers: {count: 5}}
timeline:
  - {at: 2 s, power-off: peers-1, as: one}
  - {wait: 12 s, power-off: peers-2, as: other}
expect:
  eventually:
    - {known-by-all: one, within: 20 s, after: one}
    - {known-by-all: other, within: 1 s, after: other}
"""
    run = Run(parse(text, "made.yaml"), 5, 1, "simulated")
    found = Shrinker(run, attempt(run), attempt, 30).shrink()
    assert [one.after for one in found.run.script.expect] == ["other"]
    assert [event.name for event in found.run.script.timeline] == ["other"]


def test_ctrl_c_returns_the_smallest_script_so_far() -> None:
    runs: list[Run] = []

    def play(run: Run, enough: Collection[str] = ()) -> Outcome:
        runs.append(run)
        if len(runs) > 5:
            raise KeyboardInterrupt
        return Outcome({"no-loop": "it was"})

    found = shrunk(play)
    assert found.interrupted
    assert found.run == runs[4]
    assert "in 5 runs (interrupted)" in header_comment(found, runs[0], Path("small.yaml"))[0]


def test_failures_are_in_the_order_in_which_they_came() -> None:
    text = """
hosts: {peers: {count: 4}}
timeline: [{at: 2 s, power-off: peers-1}]
expect:
  always: [{bounded: {queue: 0}}]
  at-end: [{no-interface-left: peers-2}]
  eventually: [{known-by-all: power-off, within: 1 s}]
"""
    outcome = attempt(Run(parse(text, "made.yaml"), 4, 1, "simulated"))
    assert list(outcome.failures) == ["bounded", "known-by-all", "no-interface-left"]


@QUICK
@given(st.data())
def test_every_smaller_version_of_a_script_is_a_script_itself(data: st.DataObject) -> None:
    script = drawn_scripts()[data.draw(st.integers(0, len(drawn_scripts()) - 1))]
    indexes = data.draw(st.sets(st.integers(0, len(script.timeline) - 1)))
    group = data.draw(st.sampled_from([group.name for group in script.hosts]))
    mesh = data.draw(st.sampled_from(list(script.meshes)))
    for smaller in (without_events(script, indexes), without_group(script, group), without_mesh(script, mesh)):
        if smaller is None or not smaller.timeline:
            continue
        assert len(smaller.timeline) <= len(script.timeline)
        names = {event.name for event in smaller.timeline}
        assert all(one.after in names for one in smaller.expect if one.after)
        if all(any(group in smaller.bridges or _founds(smaller, group, m) for group in groups)
               for m, groups in smaller.meshes.items()):  # fmt: skip
            parse(write(smaller), "smaller.yaml")


def _founds(script: Script, name: str, mesh: str) -> bool:
    group = script.group(name)
    return group.role == "peer" and group.begins.value == "member" and name in script.meshes[mesh]


UNDONE = """
hosts: {peers: {count: 6}, exits: {count: 2, advertises: "::/0"}}
timeline:
  - {at: 2 s, %s, as: fault}
  - {at: 9 s, %s, as: end}
  - {at: 20 s, kill: peers-1}
expect: {eventually: [{converged: , within: 9 s, after: kill}]}
"""


@pytest.mark.parametrize(
    ("fault", "end"),
    [
        ("loss: 50 %", "loss: 0 %"),
        ("loss: {share: 50 %, hosts: peers}", "loss: {share: 0 %, hosts: peers-2}"),
        ("delay: {by: 1 s, hosts: peers-1}", "delay: 0"),
        ("duplicate: 5 %", "duplicate: 0 %"),
        ("reorder: 5 %", "reorder: 0 %"),
        ("withdraw: exits", "advertise: exits-1"),
        ("clock: {hosts: peers-3, jump: 4 h, drift: 1.01}", "clock: {hosts: peers-3, jump: -4 h}"),
        ("pause: 2 of peers", "resume: everyone"),
        ("isolate: peers-1", "heal: "),
        ("partition: [peers, rest]", "heal: "),
        ("block: {hosts: peers-1, to: peers-2}", "heal: "),
        ("loss: {share: 50 %, lasts: 1 s}", "loss: 50 %"),
    ],
)
def test_the_end_of_a_fault_stays_as_long_as_the_fault_does(fault: str, end: str) -> None:
    script = parse(UNDONE % (fault, end), "made.yaml")
    alone, neither = without_events(script, {1}), without_events(script, {0, 1})
    assert alone is not None
    assert neither is not None
    assert leaves_no_new_fault(script, alone) == ("lasts" in fault)
    assert leaves_no_new_fault(script, neither)


@pytest.mark.parametrize(
    ("fault", "end"),
    [
        ("loss: 50 %", "loss: 20 %"),
        ("loss: {share: 50 %, hosts: peers-1}", "loss: {share: 0 %, hosts: peers-2}"),
        ("delay: {by: 1 s, hosts: peers}", "delay: {by: 0, hosts: exits-1}"),
        ("clock: {hosts: peers-3, jump: 4 h}", "clock: {hosts: peers-3, jump: 1 h}"),
    ],
)
def test_an_event_that_ends_no_fault_can_be_removed(fault: str, end: str) -> None:
    script = parse(UNDONE % (fault, end), "made.yaml")
    alone = without_events(script, {1})
    assert alone is not None
    assert leaves_no_new_fault(script, alone)


def test_events_after_a_removed_one_keep_their_times() -> None:
    text = """
hosts: {peers: {count: 3}}
timeline: [{at: 4 s, kill: leader}, {wait: 20 s, delay: 0}, {wait: 10 s, loss: 0 %}, {at: 50 s, heal: }]
"""
    left = without_events(parse(text, "made.yaml"), {0, 1})
    assert left is not None
    assert [begins for begins, _ in left.schedule()] == [34.0, 50.0]


# The command.


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "made.yaml"
    path.write_text("""
hosts: {peers: {count: rest}, clients: {count: 3, role: client}}
timeline: [{at: 5 s, loss: {share: 1 %, lasts: 2 s}}, {at: 9 s, power-off: 2 of peers}, {wait: 9 s, start: down}]
expect: {eventually: [{known-by-all: power-off, within: 1 s, after: power-off}], at-end: [one-leader]}
""")
    return path


@pytest.mark.long
def test_a_script_or_a_record_becomes_a_small_script_that_fails_by_itself(tmp_path: Path, file: Path) -> None:
    small, again = tmp_path / "small.yaml", tmp_path / "again.yaml"
    done = scenario("shrink", str(file), "--nodes", "8", "--tries", "40", "--out", str(small))
    assert done.exit_code == PASSED, done.output
    assert f"{small}: 2 hosts, 1 events, seed" in done.stdout
    assert "Shrunk from 8 hosts, 3 events, seed 1" in small.read_text()
    _, text = read(small)
    seed = text.split("--seed ")[1].split()[0]
    assert scenario("run", str(small), "--seed", seed, "--quiet").exit_code == FAILED
    assert scenario("run", str(file), "--nodes", "8", "--report", str(tmp_path), "--quiet").exit_code == FAILED
    (record,) = tmp_path.glob("made-*.json")
    assert scenario("shrink", str(record), "--tries", "5", "--out", str(again)).exit_code == PASSED
    assert len(read(again)[0].timeline) < 3


def test_a_smaller_script_does_not_take_the_place_of_the_one_that_is_shrunk(tmp_path: Path, file: Path) -> None:
    before = file.read_text()
    refused = scenario("shrink", str(file), "--nodes", "8", "--out", str(tmp_path / "." / "made.yaml"))
    assert refused.exit_code == INVALID
    assert "made.yaml is the script itself" in refused.stderr
    assert file.read_text() == before


def test_an_unwritable_output_or_an_unplayable_script_is_refused_before_the_search(
    tmp_path: Path, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "none").touch()
    refused = scenario("shrink", str(file), "--nodes", "12", "--out", str(tmp_path / "none" / "small.yaml"))
    assert refused.exit_code == INVALID
    assert "cannot write" in refused.stderr
    assert "runs:" not in refused.stderr
    refuse_several_meshes(monkeypatch)
    file.write_text(f"meshes: {{one: [peers, clients], two: peers}}\n{file.read_text()}")
    beyond = scenario("shrink", str(file), "--nodes", "12", "--out", str(tmp_path / "small.yaml"))
    assert beyond.exit_code == UNSUPPORTED
    assert sorted(path.name for path in tmp_path.iterdir()) == ["made.yaml", "none"], "nothing is left of the try"


def test_a_script_that_does_not_fail_is_not_shrunk(tmp_path: Path, file: Path) -> None:
    file.write_text("hosts: {peers: {count: 3}}\nexpect: {at-end: [one-leader]}\nlasts: 1 s\n")
    refused = scenario("shrink", str(file), "--seeds", "2", "--out", str(tmp_path / "small.yaml"))
    assert refused.exit_code == INVALID
    assert "everything holds with seed 2" in refused.stderr
    assert "hint: name a seed with which it fails" in refused.stderr
