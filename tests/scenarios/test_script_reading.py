"""Scripts of scenarios: what a person may write, and that any text gives a script or clear mistakes."""

import re
from pathlib import Path
from textwrap import indent
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from scenarios.script.actions import VERBS, Heal, Kill, Loss, Partition, Start
from scenarios.script.expectations import CHECKS, Bounded, Converged, KnownByAll
from scenarios.script.model import Begins, Group, Script, When
from scenarios.script.names import check_hosts
from scenarios.script.reading import parse, read
from scenarios.script.selectors import Everyone, Leader, Named, Of, Part, Rest
from scenarios.script.tables import TOP_LEVEL_KEYS, specs
from smeg.errors import LocalError
from tests.helpers.builders import QUICK
from tests.scenarios.scripts import ALL_KINDS_OF_HOSTS, PAGE, RIGHT, documented_examples, script_with_verb


def test_a_script_is_read_as_it_is_meant() -> None:
    script = parse(RIGHT, "folder/Leader_dies.yaml")
    assert (script.name, script.nodes, script.meshes) == ("leader-dies", 12, {"demo": ("peers", "clients")})
    kill, start, partition, loss, heal = script.timeline
    assert (kill.action, kill.at, kill.name, kill.line) == (Kill((Leader(),)), 5.0, "death", 7)  # type: ignore[arg-type]
    assert (start.action, start.after) == (Start((Of("death"),)), Converged())  # type: ignore[arg-type]
    sides = ((Part(0.3, "peers"), Named("clients-1")), (Rest(),))
    assert (partition.action, partition.wait) == (Partition(sides), 60.0)  # type: ignore[arg-type]
    assert isinstance(loss.action, Loss)
    assert (loss.action.share, loss.action.lasts) == (0.05, 10.0)
    assert heal.action == Heal((Everyone(),))  # type: ignore[arg-type]
    _, known, bare, full = script.expect
    assert (known.when, known.within, known.after) == (When.EVENTUALLY, 4.5, "death")
    assert isinstance(known.check, KnownByAll)
    assert bare.check == Converged()
    assert isinstance(full.check, Converged)
    assert full.check.mesh == "demo"
    assert script.group("clients").begins is Begins.MEMBER


def test_groups_share_the_hosts_of_a_run() -> None:
    script = parse(RIGHT, "it.yaml")
    assert script.counts(50) == {"peers": 40, "clients": 10}
    names = [name for name, _ in script.names(5)]
    assert names == ["peers-1", "peers-2", "peers-3", "peers-4", "clients-1"]
    with pytest.raises(LocalError) as refused:
        script.counts(1)
    assert refused.value.problem.message == "it.yaml:4: hosts: need more than 1 in all"
    assert refused.value.problem.hint == "at least --nodes 2, or `nodes: 2` in the script"


def test_an_expectation_without_an_event_is_allowed_beside_several_events_of_one_verb() -> None:
    text = """
hosts: {peers: {count: rest}}
timeline: [{kill: peers-1}, {after: known-by-all, start: peers-1}, {kill: peers-2}, {start: peers-2, as: back}]
expect: {eventually: [{known-by-all: , within: 9 s}, {known-by-all: back, within: 9 s, after: back}]}
"""
    assert [event.name for event in parse(text, "made.yaml").timeline] == ["kill", "start", "kill", "back"]


def test_hosts_that_are_counted_are_as_many_as_they_are() -> None:
    script = parse("\nhosts: {peers: {count: 3}, others: {count: 2}}", "made.yaml")
    assert script.nodes == 5
    for nodes in (4, 1000):
        with pytest.raises(LocalError, match=r"made\.yaml:2: hosts"):
            check_hosts(script, nodes)
    thirds = parse("hosts: {peers: {count: 33 %}, others: {count: 33 %}, more: {count: 33 %}}", "made.yaml")
    assert sum(thirds.counts(50).values()) == 48
    with pytest.raises(LocalError, match=r"made\.yaml:1: hosts: their counts add up to 25, not 50"):
        check_hosts(parse("hosts: {peers: {count: 50 %}}", "made.yaml"), 50)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "latin-1"])
def test_a_script_is_read_in_the_encoding_that_it_was_saved_in(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "made.yaml"
    path.write_bytes(f"# caf\u00e9\n{RIGHT}".encode(encoding))
    script, text = read(path)
    assert script == parse(f"# \n{RIGHT}", "made.yaml")
    assert text.encode().decode() == text


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("at: 5 s", "at: 5s"),
        ("at: 5 s", "at: 5 seconds"),
        ("at: 5 s", "at: '5\u00a0s'"),
        ("at: 5 s", "at:\u00a05\u00a0s"),
        ("at: 5 s", "at:\t5 s"),
        ("wait: 1 min", "wait: 1m"),
        ("wait: 1 min", "wait: 1 m"),
        ("wait: 1 min", "wait: 0h1m"),
        ("nat: yes", "nat: True"),
        ("nat: yes", "nat: 'yes'"),
        ("nat: yes", "nat: ON"),
        ("nodes: 12", "nodes: '12'"),
        ("nodes: 12", "nodes: 012"),
        ("20 %", "20%"),
        ("20 %", "20\u00a0%"),
        ("kill: leader", "kill: \u201cleader\u201d"),
    ],
)
def test_a_script_means_what_its_clean_form_means(before: str, after: str) -> None:
    assert before in RIGHT
    assert parse(RIGHT.replace(before, after), "made.yaml") == parse(RIGHT, "made.yaml")


def test_memory_is_a_size() -> None:
    for written, meant in {"100": 100, "100 MiB": 100, "1G": 1024, "50 MB": 48}.items():
        script = parse(
            f"hosts: {{peers: {{count: 3}}}}\nexpect: {{always: [bounded: {{memory: {written}}}]}}", "made.yaml"
        )
        assert script.expect[0].check == Bounded(memory=meant)  # type: ignore[arg-type]


# Arbitrary input.

WORDS = [*TOP_LEVEL_KEYS, *VERBS, *CHECKS, "at", "after", "wait", "as", "within", "always", "eventually",
         "at-end", "everyone",
         "leader", "next 3", "30 %", "3 of peers", "peer of peers-1", "bridge between a and b", "rest", "peers", "5 s",
         "of kill", "", "0", "1e9", "-1", "yes", *(spec.key for spec in specs(Group)),
         *(spec.key for kind in (*VERBS.values(), *CHECKS.values()) for spec in specs(kind))]  # fmt: skip
leaves = st.one_of(st.sampled_from(WORDS), st.text(max_size=8), st.integers(), st.none(), st.floats(), st.booleans())
trees = st.recursive(
    leaves,
    lambda inner: st.one_of(
        st.lists(inner, max_size=4), st.dictionaries(st.sampled_from(WORDS), inner, max_size=4)
    ),
    max_leaves=20,
)  # fmt: skip


def is_read_or_refused(text: str) -> Script | None:
    try:
        return parse(text, "made.yaml")
    except LocalError as error:
        problem = error.problem
    assert problem.code == "bad-script"
    for line in problem.message.split("\n"):
        number = re.match(r"made\.yaml:([0-9]+): ", line)
        assert number is not None, line
        assert 1 <= int(number[1]) <= max(1, len(re.split("\r\n|[\r\n\x85\u2028\u2029]", text)))
    return None


@QUICK
@given(st.text())
def test_any_text_gives_a_script_or_clear_mistakes(text: str) -> None:
    is_read_or_refused(text)


@QUICK
@given(st.dictionaries(st.sampled_from([*TOP_LEVEL_KEYS]), trees))
def test_any_yaml_gives_a_script_or_clear_mistakes(tree: dict[str, Any]) -> None:
    is_read_or_refused(yaml.safe_dump(tree, allow_unicode=True))
    is_read_or_refused(yaml.safe_dump({"hosts": {"peers": {"count": 3}}, **tree}))


@QUICK
@given(st.lists(st.dictionaries(st.sampled_from(WORDS), trees, max_size=3), max_size=3),
       st.dictionaries(st.sampled_from(["always", "eventually", "at-end"]), trees))  # fmt: skip
def test_any_timeline_and_expectations_do(timeline: list[Any], expect: dict[str, Any]) -> None:
    tree = {"hosts": {"peers": {"count": 3}}, "timeline": timeline, "expect": expect}
    script = is_read_or_refused(yaml.safe_dump(tree))
    if script is not None:
        assert len(script.timeline) == len(timeline)


@QUICK
@given(st.data())
def test_a_script_in_which_something_was_struck_out_does(data: st.DataObject) -> None:
    start = data.draw(st.integers(0, len(RIGHT)))
    end = data.draw(st.integers(start, min(len(RIGHT), start + 20)))
    is_read_or_refused(RIGHT[:start] + data.draw(st.text(max_size=5)) + RIGHT[end:])


def test_a_reference_to_itself_is_a_mistake() -> None:
    assert is_read_or_refused("hosts: &a\n  peers: *a\ntimeline: &b [*b]\nexpect: &c {always: *c}\n") is None


# The page in the documentation.


def test_the_page_has_every_verb_and_every_check_with_examples_that_are_right() -> None:
    named = documented_examples()
    assert named.keys() >= VERBS.keys() | CHECKS.keys()
    crash = "timeline:\n  - {kill: peers-1, as: crash}\n  - traffic: {hosts: peers, to: clients}\n"
    crash += "  - serve: peers\n"
    for word in VERBS:
        parse(script_with_verb(word), word)
    for word in CHECKS:
        parse(f"{ALL_KINDS_OF_HOSTS}{crash}expect:\n  at-end:\n    - {named[word]}\n", word)


def test_the_page_names_every_key() -> None:
    """The message about a wrong script says that this page lists every word."""
    keys = {spec.key for kind in (Group, *VERBS.values(), *CHECKS.values()) for spec in specs(kind)}
    assert keys - set(re.findall(r"([a-z-]+):", PAGE.read_text())) == set()


def test_the_page_shows_the_defaults_of_a_group() -> None:
    (keys,) = re.findall(r"^```yaml\n(count: 10 .*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL)
    shown = parse(f"nodes: 10\nhosts:\n  peers:\n{indent(keys, '    ')}", "shown")
    assert shown.group("peers") == parse("nodes: 10\nhosts: {peers: {count: 10}}", "plain").group("peers")
