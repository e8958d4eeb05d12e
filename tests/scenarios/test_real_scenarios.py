"""Scenarios that run with real daemons in network namespaces, and the parts of this world that need no
namespaces."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from unittest.mock import patch

import pytest
from click.testing import CliRunner
from hypothesis import given
from hypothesis import strategies as st

from scenarios.planned_runs import Run
from scenarios.real import pinger
from scenarios.real.clock_skew import SITECUSTOMIZE
from scenarios.real.control_client import NO_REPLY, ControlClient, Reply
from scenarios.real.hosts import Host, World
from scenarios.real.limits import KernelFeatures, limits, probe_kernel
from scenarios.real.reactor import Reactor
from scenarios.real.testbed import RealTestbed
from scenarios.real.underlay import Link, Links, Underlay
from scenarios.run import main, play
from scenarios.runner.exit_status import INTERRUPTED, UNSUPPORTED
from scenarios.runner.results import RunResult
from scenarios.script.actions import VERBS
from scenarios.script.files import LIBRARY
from scenarios.script.model import Script
from scenarios.script.reading import parse, read
from smeg.errors import Problem
from tests.helpers.nodes import PATIENCE, WorldOfScenario, make_world, wait_for
from tests.scenarios.running import failed
from tests.scenarios.scripts import script_with_verb

ROOT = Path(__file__).parents[2]
ALL = KernelFeatures(
    "kernel", can_drop=True, can_drop_randomly=True, netem=True, can_delay=True, can_duplicate=True, can_nat=True
)
NOTHING = KernelFeatures(
    "userspace",
    can_drop=False,
    can_drop_randomly=False,
    netem=False,
    can_delay=False,
    can_duplicate=False,
    can_nat=False,
)
ONLY_SIMULATED = (
    "a-day-of-jobs", "clocks-disagree", "far-away", "mixed-versions", "return-after-a-week",
    "return-too-late", "slow-bridges", "crowded-peer", "crowded-peers", "late-leader", "always-late",
    "crowded-peer-has-mishaps", "all-short-of-time", "own-dropout", "relay-drops-offloaded",
)  # fmt: skip
"""Scenarios of the library that only the simulated world can run: with hosts a second away, certificates that end
early, a look into the replicas, a share of a core, regions, a faulty kernel, or a version that the daemons do not
run."""
BUSY = 3.0
"""The factor by which a busy machine may miss the times in scripts."""


@pytest.fixture(scope="module")
def able() -> KernelFeatures:
    with make_world() as world:
        world.wireguard()
    return probe_kernel()


def run_with_real_daemons(script: Script, nodes: int, able: KernelFeatures) -> RunResult:
    missing = [limit for limit in limits(script, able) if limit.fatal]
    if missing:
        pytest.skip(f"{missing[0].what}: {missing[0].why}")
    with patch("scenarios.real.testbed.World", WorldOfScenario):
        done, _ = play(Run(script, nodes, 1, "real", BUSY * PATIENCE), quiet=True)
    return done


# Whole runs.


@pytest.mark.long
@pytest.mark.alone
def test_real_daemons_join_leave_die_and_come_back_as_the_script_says(able: KernelFeatures) -> None:
    script = parse("""
hosts:
  peers: {count: rest}
  clients: {count: 1, role: client, nat: yes}
  new: {count: 1, begins: outside}
timeline:
  - {traffic: {hosts: clients, to: peers-1}}
  - {join: new}
  - {power-off: peers-2, after: {known-by-all: join}, as: death}
  - {corrupt-state: of death, after: {known-by-all: death}}
  - {start: of death, as: return}
  - {partition: [new, rest], after: converged}
  - {heal: , after: {unreachable: {hosts: new, to: peers-1}}}
  - {nat-rebind: clients}
  - {kill: new, after: converged}
  - {start: new, after: {known-by-all: kill}, as: restart}
  - {evict: new, after: converged}
  - {pause: {hosts: peers-2, lasts: 2 s}}
  - {leave: clients, after: {reachable: {hosts: [peers, clients], to: [peers, clients]}}, wait: 2 s}
expect:
  always: [no-live-node-pruned]
  eventually:
    - {converged: , within: 20 s}
    - {reachable: {hosts: peers, to: peers}, within: 20 s}
  at-end: [one-leader, same-address, bounded, {no-interface-left: [clients, new]}]
lasts: 1 s
""", "made.yaml")  # fmt: skip
    done = run_with_real_daemons(script, 4, able)
    assert failed(done) == []
    assert all(volume > 0 for _, volume in done.sent.values())
    assert any(gone for _, _, _, gone, _ in done.observations.changes)


@pytest.mark.long
def test_a_run_that_is_interrupted_leaves_nothing(able: KernelFeatures, tmp_path: Path) -> None:
    script = tmp_path / "long.yaml"
    script.write_text("hosts: {peers: {count: rest}}\ntimeline: [{at: 100 s, power-off: peers-1}]\n")
    argv = [sys.executable, "-m", "scenarios.run", "run", str(script), "--world", "real", "--nodes", "2"]
    mark = f"SMEG_TEST_MARK={os.getpid()}"
    environment = {**os.environ, **dict([mark.split("=")])}
    with subprocess.Popen(argv, cwd=ROOT, env=environment, stderr=subprocess.PIPE, start_new_session=True) as running:
        assert running.stderr is not None
        while b"at rest" not in running.stderr.readline():
            assert running.poll() is None
        assert len(marked(mark)) > 5, "daemons, pingers, and what holds namespaces"
        running.send_signal(signal.SIGINT)
        assert running.wait(30 * PATIENCE) == INTERRUPTED
    wait_for("all processes are gone", lambda: not marked(mark), 10)


def marked(mark: str) -> list[int]:
    """The processes with this string in their environment."""
    found = []
    for folder in Path("/proc").iterdir():
        if folder.name.isdigit():
            try:
                if mark.encode() in (folder / "environ").read_bytes().split(b"\0"):
                    found.append(int(folder.name))
            except OSError:
                continue
    return found


def rtts(host: Host, to: Host, count: int = 5) -> list[float]:
    """The round-trip times of all answered pings in milliseconds. Duplicate answers are included."""
    done = host.run(["ping", "-n", f"-c{count}", "-i0.1", f"-W{PATIENCE:g}", str(to.address(4))], check=False)
    return [float(found) for found in re.findall(r"time=([0-9.]+) ms", done.stdout)]


@pytest.mark.long
@pytest.mark.alone
def test_links_are_cut_slowed_and_lossy_as_they_are_set(able: KernelFeatures) -> None:
    if not (able.can_drop and able.can_drop_randomly and able.can_delay and able.can_duplicate):
        pytest.skip(f"not all of it can be done here: {able}")
    with World() as world:
        one, two, three = (world.host(name) for name in ("one", "two", "three"))
        underlay = Underlay(world, [one, two, three], able.netem, can_delay=True)
        links = underlay.links

        def apply(**changes: object) -> None:
            for name, value in changes.items():
                setattr(links, name, value)
            underlay.apply()

        apply()
        assert len(rtts(one, two)) == 5
        links.by_name[two.link].delays["own"] = 0.15
        apply()
        assert min(rtts(one, two)) >= 295, "both ways"
        assert min(rtts(one, three)) < 290
        links.by_name[two.link].delays["own"] = 0.0
        apply(sides=(frozenset([one.link]), frozenset([two.link, three.link])))
        assert rtts(one, two, 1) == []
        assert len(rtts(two, three)) == 5
        apply(sides=())
        links.by_name[two.link].mute = True
        apply()
        assert rtts(one, two, 1) == []
        links.by_name[two.link].mute = False
        links.by_name[two.link].losses["fault"] = 1.0
        apply()
        assert rtts(one, two, 1) == []
        links.by_name[two.link].losses["fault"] = 0.0
        apply(duplicate=1.0)
        assert len(rtts(one, two)) > 5
        apply(duplicate=0.0)
        underlay.cut(two.link, "down")
        assert rtts(one, two, 1) == []
        underlay.cut(two.link, "up")
        assert rtts(one, two)


# Problems that are reported before a run.


def test_missing_abilities_of_the_machine_are_reported_and_nothing_is_started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("scenarios.run.probe_kernel", lambda: NOTHING)
    monkeypatch.setattr(RealTestbed, "set_up", lambda self, observer: pytest.fail("it was started"))
    done = CliRunner().invoke(main, ["run", "bad-weather", "--world", "real"])
    assert done.exit_code == UNSUPPORTED
    assert "bad-weather.yaml:7: not in the real world: reorder (this kernel has no netem" in done.stderr
    assert "duplicate" in done.stderr
    assert "loss" in done.stderr


@pytest.mark.slow_variations
@pytest.mark.parametrize("path", sorted(LIBRARY.glob("*.yaml")), ids=lambda path: path.stem)
def test_only_the_listed_scenarios_are_impossible_with_real_daemons(path: Path) -> None:
    script, _ = read(path)
    impossible = [limit.what for limit in limits(script, ALL) if limit.fatal]
    assert bool(impossible) == (path.stem in ONLY_SIMULATED), impossible
    assert script.counts(12)


def test_a_latency_that_is_too_high_for_real_daemons_is_reported() -> None:
    """Hosts can only be a second away if their messages are simulated."""
    script, _ = read(LIBRARY / "slow-bridges.yaml")
    (far,) = (limit for limit in limits(script, ALL) if limit.fatal)
    assert (far.line, far.what) == (script.group("slow").line, "hosts.slow: latency 1.2 s")
    script = parse("hosts: {peers: {count: rest}}\ntimeline: [{delay: 300 ms}, {delay: 2 s}]\n", "made.yaml")
    assert [limit.what for limit in limits(script, ALL) if limit.fatal] == ["delay"]


@pytest.mark.slow_variations
@pytest.mark.parametrize("word", [word for word in VERBS if word not in ("throttle", "drop-offloaded")])
def test_only_verbs_for_links_need_more_of_the_kernel_than_namespaces(word: str) -> None:
    script = parse(script_with_verb(word), word)
    impossible = {limit.what for limit in limits(script, NOTHING) if limit.fatal} - {"hosts.clients: nat"}
    assert impossible == ({word} if VERBS[word].needs else set())
    if word in ("partition", "isolate", "block", "loss", "delay", "duplicate", "reorder"):
        assert impossible


# The parts of the real world.

LINKS = st.builds(
    Link,
    mute=st.booleans(),
    deaf=st.booleans(),
    without_udp=st.booleans(),
    losses=st.dictionaries(st.sampled_from(["own", "fault"]), st.floats(0, 1)),
    delays=st.dictionaries(st.sampled_from(["own", "fault"]), st.floats(0, 5)),
)


@given(st.lists(LINKS, min_size=3, max_size=3), st.booleans())
def test_filter_rules_name_exactly_the_hosts_that_are_cut_off(links: list[Link], split: bool) -> None:
    names = ["host1", "host2", "host3"]
    made = Links(dict(zip(names, links, strict=True)))
    if split:
        made.sides = (frozenset(names[:1]), frozenset(names[1:]))
    rules = made.rules().splitlines()
    for name, link in made.by_name.items():
        assert (f'    iifname "{name}" drop' in rules) == link.mute
        assert (f'    oifname "{name}" drop' in rules) == link.deaf
    assert sum("!=" in rule for rule in rules) == (2 if split else 0)
    assert 0 <= links[0].loss <= 1


def test_netem_delays_in_both_directions_and_does_the_rest_in_one() -> None:
    links = Links({"host1": Link(delays={"own": 0.3, "fault": 0.2}), "host2": Link()}, reordered=0.1, duplicate=0.05)
    assert links.from_host("host1") == ["delay", "500ms"]
    assert links.towards_host("host1") == ["delay", "500ms", "20ms", "duplicate", "5%"]
    assert links.from_host("host2") == []
    assert links.towards_host("host2") == ["delay", "20ms", "reorder", "90%", "duplicate", "5%"]


@given(st.binary(max_size=200))
def test_a_pinger_reads_whatever_arrives(message: bytes) -> None:
    pinger.read(message, 7)


@given(st.integers(0, 2**63), st.integers(0, 65535))
def test_a_pinger_knows_its_own_echoes_and_errors_about_them(number: int, identifier: int) -> None:
    sent = pinger.echo(identifier, number)
    answer = bytes([pinger.REPLY]) + sent[1:]
    assert pinger.read(answer, identifier) == (number, "reply")
    assert pinger.read(answer, identifier ^ 1) is None
    assert pinger.read(sent, identifier) is None
    exceeded = bytes([pinger.EXCEEDED]) + bytes(7) + bytes(40) + sent
    assert pinger.read(exceeded, identifier) == (number, "exceeded")


def test_wrong_clocks_mislead_a_whole_process_and_the_monotonic_one_never_jumps(tmp_path: Path) -> None:
    file = tmp_path / "clock"
    file.write_text("0 1")
    (tmp_path / "sitecustomize.py").write_text(SITECUSTOMIZE.format(path=str(file)))
    program = f"""
import time
from pathlib import Path
from time import monotonic
from scenarios.real import clock_skew
clock_skew.POLL_INTERVAL = 0.0
true_wall = lambda: time.clock_gettime(time.CLOCK_REALTIME)
true_monotonic = lambda: time.clock_gettime(time.CLOCK_MONOTONIC)
file = Path({str(file)!r})
assert abs(time.time() - true_wall()) < 60
before = monotonic()
file.with_suffix(".new").write_text("-3600 50")
file.with_suffix(".new").rename(file)
now = monotonic()
began = true_monotonic()
assert before <= now < before + 500, (before, now)
assert abs(time.time() - true_wall() + 3600) < 60
while true_monotonic() < began + 0.1:
    assert now <= monotonic()
assert monotonic() - now > 4.9
assert monotonic() - 1 < time.monotonic_ns() / 1e9 < monotonic() + 1
"""
    subprocess.run([sys.executable, "-c", program], check=True, cwd=ROOT, env={"PYTHONPATH": str(tmp_path)}, timeout=60)


def test_each_request_to_a_daemon_that_does_not_answer_times_out(tmp_path: Path) -> None:
    reactor, answers = Reactor(), list[Reply]()
    console = ControlClient(reactor, tmp_path / "nobody.sock", 0.05)
    console.ask(answers.append, "status")
    console.ask(answers.append, "members", mesh="demo")
    assert reactor.run(20, lambda: len(answers) == 2)
    assert [one.code for one in answers if isinstance(one, Problem)] == [NO_REPLY, NO_REPLY]
    assert not console.busy
    reactor.close()
