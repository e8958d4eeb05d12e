"""Verdicts are about the right event, about hosts that exist, and about facts that can be known."""

from collections.abc import Mapping

import pytest

from scenarios.runner.scenario_runner import ScenarioRunner
from scenarios.runner.testbed import DaemonView
from scenarios.script.reading import parse
from scenarios.simulated.testbed import SimulatedTestbed
from smeg.util.replacing import replace
from tests.scenarios.running import HOSTS, failed, run_script, verdict

pytestmark = pytest.mark.slow

# At the end.


class TellsLate(SimulatedTestbed):
    """From 10 s on, one host knows something new for `until` seconds. The timeline is over by then."""

    until = 0.0

    def daemon_view(self, host: str, mesh: str) -> DaemonView | None:
        seen = super().daemon_view(host, mesh)
        news = host == "peers-2" and 10.0 <= self.now < 10.0 + self.until
        return replace(seen, digest="news") if news and seen is not None else seen


@pytest.mark.parametrize(("until", "held"), [(2.0, True), (4.0, False)])
def test_a_check_at_the_end_has_a_short_grace_period(until: float, held: bool) -> None:
    script = parse(
        HOSTS + "timeline: [{at: 0 s, loss: {share: 1 %, lasts: 1 s}}]\nexpect: {at-end: [converged]}\nlasts: 9 s\n",
        "made.yaml",
    )
    stage = TellsLate(script, 8, 1)
    stage.until = until
    done = ScenarioRunner(script, stage, 8, 1).run()
    assert verdict(done, "converged").held == held


# The event that a verdict refers to.


def test_an_expectation_without_an_event_counts_from_the_last_event() -> None:
    done = run_script("""
timeline: [{at: 2 s, power-off: peers-2}, {at: 12 s, start: peers-2}, {at: 20 s, power-off: [peers-3, peers-4]}]
expect: {eventually: [{known-by-all: , within: 1 s}]}
""")
    known = verdict(done, "known-by-all")
    assert not known.held
    assert (known.since, known.at) == pytest.approx((20.0, 21.0))
    assert "has not noticed it for peers-3, peers-4" in known.what


def test_an_impossible_event_does_not_fail_expectations_about_later_ones() -> None:
    done = run_script("""
timeline:
  - {at: 1 s, start: down}
  - {at: 10 s, power-off: peers-2, as: death}
  - {at: 20 s, start: peers-2, as: return}
expect:
  eventually:
    - {known-by-all: death, within: 8 s, after: death}
    - {converged: , within: 8 s, after: return}
""")
    assert failed(done) == ["start: this was impossible: no host matches at this moment"]


def test_an_event_whose_time_is_over_when_its_turn_comes_is_a_failure() -> None:
    done = run_script("""
timeline: [{at: 1 s, power-off: peers-2}, {after: converged, start: peers-2}, {at: 2 s, kill: peers-3}]
""")
    (words,) = failed(done)
    assert words.startswith("kill: this was impossible: its time was 2 s, and the previous event lasted until ")


def test_only_members_can_leave_and_only_others_can_join() -> None:
    hosts = "hosts: {peers: {count: rest}, guests: {count: 2, begins: outside}}\n"
    done = run_script("""
timeline:
  - leave: guests
  - evict: guests-1
  - join: guests-1
  - {at: 9 s, join: guests-1, as: again}
  - {evict: guests, as: both}
""", hosts=hosts)  # fmt: skip
    assert failed(done) == [
        "leave: this was impossible: none of these hosts is a member",
        "evict: this was impossible: none of these hosts is a member",
        "again: this was impossible: all of these hosts are members already",
    ]


def test_a_certificate_expires_with_the_time_and_not_by_jumps_alone() -> None:
    hosts = "hosts: {peers: {count: rest}, guests: {count: 2, certified: 20 s}, late: {count: 1, certified: 400 ms}}\n"
    done = run_script("""
timeline: [{at: 2 s, power-off: guests-1, as: early}, {at: 100 s, power-off: guests-2, as: late}]
expect:
  eventually:
    - {known-by-all: early, within: 10 s, after: early}
    - {converged: , within: 1 s, after: late}
    - {known-by-all: late, within: 1 s, after: late}
  at-end: [{told: {problem: membership-expired, hosts: [guests-2, late]}}]
""", hosts=hosts)  # fmt: skip
    assert failed(done) == [
        "eventually: known-by-all late, within 1 s, after late: after 1.0 s: none of the hosts of this event is in demo"
    ]


def test_the_membership_of_the_founder_does_not_expire() -> None:
    done = run_script("""
timeline: [{at: 2 s, clock: {hosts: everyone, jump: 2 h}}]
expect: {at-end: [converged, one-leader]}
lasts: 90 s
""", nodes=4, hosts="hosts: {peers: {count: 4, certified: 1 h}}\n")  # fmt: skip
    assert failed(done) == []
    assert done.observations.note_counts == {"membership-ending": 3, "membership-expired": 3}


def test_a_partition_with_all_on_one_side_cannot_be() -> None:
    done = run_script("timeline: [{partition: [down, rest]}]\nexpect: {at-end: [converged]}\n")
    assert failed(done) == ["partition: this was impossible: all hosts are on one side now"]


@pytest.mark.parametrize("fault", ["pause: {", "loss: {share: 100 %, "])
def test_a_fault_that_began_later_goes_on_when_an_earlier_one_ends(fault: str) -> None:
    done = run_script(f"""
timeline:
  - {{at: 2 s, {fault}hosts: [peers-2, peers-4], lasts: 10 s}}, as: first}}
  - {{at: 7 s, {fault}hosts: peers-2}}}}
expect: {{at-end: [{{reachable: {{hosts: peers-1, to: peers-4}}}}, {{reachable: {{hosts: peers-1, to: peers-2}}}}]}}
lasts: 40 s
""")
    assert [one.held for one in done.verdicts] == [True, False]


@pytest.mark.parametrize(
    ("event", "later", "why"),
    [
        ("power-off: peers-2", "start: peers-2", "peers-2 came back"),
        ("pause: {hosts: peers-2, lasts: 300 ms}", "start: peers-3", "peers-2 came back"),
        ("partition: [peers-2, rest]", "heal: ", "it is healed"),
        ("isolate: peers-2", "heal: ", "it is healed"),
        ("restart: {hosts: peers-2, away: 20 s}", "power-off: peers-2", "peers-2 went again"),
    ],
)
def test_known_by_all_fails_for_an_event_that_was_undone_too_soon(event: str, later: str, why: str) -> None:
    done = run_script(f"""
timeline: [{{at: 2 s, {event}, as: first}}, {{wait: 100 ms, {later}, as: later}}]
expect: {{eventually: [{{known-by-all: first, within: 10 s, after: first}}]}}
lasts: 15 s
""")
    (words,) = failed(done)
    assert words.endswith(why)


# Verdicts while links are cut.


def test_an_isolated_host_is_expected_to_be_thought_dead_after_a_while() -> None:
    done = run_script("""
timeline: [{at: 5 s, isolate: leader, as: mute}, {at: 20 s, start: [peers-1, down], as: later}, {at: 40 s, heal: }]
expect:
  eventually:
    - {known-by-all: mute, within: 20 s, after: mute}
    - {converged: , within: 20 s, after: mute}
    - {one-leader: , within: 20 s, after: mute}
    - {known-by-all: mute, within: 1 s, after: later}
    - {converged: {hosts: everyone}, within: 1 s, after: later}
""")
    assert failed(done) == []
    assert all(one.at > 6.0 for one in done.verdicts), "nobody can know it in the same moment"


@pytest.mark.parametrize(
    "fault", ["isolate: {hosts: peers-2, receiving: yes}", "flap: {hosts: peers-2, lasts: 25 s, down: 25 s}"]
)
def test_any_state_is_accepted_for_a_host_that_receives_nothing_or_flaps(fault: str) -> None:
    done = run_script(f"""
timeline: [{{at: 5 s, {fault}}}, {{at: 15 s, power-off: peers-3, as: death}}, {{at: 45 s, heal: }}]
expect:
  eventually:
    - {{known-by-all: death, within: 10 s, after: death}}
    - {{converged: , within: 10 s, after: death}}
""")
    assert failed(done) == []


def test_checks_always_hold_in_a_mesh_without_events() -> None:
    done = run_script("expect: {always: [one-leader, converged, same-address, {reachable: everyone}, no-loop]}\n")
    assert failed(done) == []
    assert len(done.verdicts) == 5


# Checks that are about no host.


def test_a_check_about_nobody_does_not_hold() -> None:
    done = run_script("""
timeline: [{power-off: everyone}]
expect:
  at-end:
    - converged
    - one-leader
    - known-by-all: power-off
    - same-address: everyone
    - no-interface-left: running
    - unreachable: {hosts: running, to: everyone}
    - told: {problem: second-daemon, hosts: running}
    - leads-through: {hosts: everyone, prefix: "2001:db8::/32", over: peers-1}
lasts: 1 s
""")
    assert [one.held for one in done.verdicts] == [False] * 8, failed(done)


def test_same_address_fails_for_hosts_that_have_left() -> None:
    done = run_script("""
timeline: [{leave: peers-2}, {evict: peers-3}]
expect: {at-end: [{same-address: [peers-2, peers-3]}, {same-address: everyone}]}
""")
    assert failed(done) == [
        "at-end: same-address peers-2, peers-3: none of these hosts is up, a member, and had an address"
    ]  # fmt: skip


def test_a_member_that_has_no_address_any_more_has_not_the_same(monkeypatch: pytest.MonkeyPatch) -> None:
    members = SimulatedTestbed.members

    def forgotten(stage: SimulatedTestbed, host: str, mesh: str) -> Mapping[str, str]:
        return {} if host == "peers-3" and stage.now > 5.0 else members(stage, host, mesh)

    monkeypatch.setattr(SimulatedTestbed, "members", forgotten)
    done = run_script("timeline: [{at: 2 s, restart: peers-2}]\nexpect: {at-end: [same-address]}\n")
    (words,) = failed(done)
    assert words.endswith("in demo and now has none")
    assert "peers-3 had" in words


def test_known_by_all_is_checked_in_the_mesh_of_the_event() -> None:
    hosts = "hosts: {home: {count: 3}, office: {count: 3}, edge: {count: 1}}\n"
    done = run_script("""
meshes: {home: [home], office: [office]}
bridges: {edge: [home, office]}
timeline: [{at: 2 s, kill: office-2}]
expect:
  eventually:
    - {known-by-all: kill, within: 8 s}
    - {known-by-all: {event: kill, mesh: office}, within: 8 s}
""", nodes=7, hosts=hosts)  # fmt: skip
    (words,) = failed(done)
    assert words.endswith("none of the hosts of this event is in home")


def test_one_leader_fails_while_the_leader_is_no_member() -> None:
    done = run_script("""
timeline: [{at: 2 s, leave: leader}]
expect: {eventually: [{one-leader: , within: 0}, {one-leader: , within: 5 s}]}
""")
    (words,) = failed(done)
    assert "all follow " in words, "nobody has heard yet that it has left"


def test_a_member_that_begins_off_has_an_address_from_the_start() -> None:
    hosts = "hosts: {peers: {count: rest}, sleepers: {count: 1, begins: off}, guests: {count: 1, begins: outside}}\n"
    done = run_script("""
timeline: [{start: sleepers}]
expect: {at-end: [{same-address: sleepers}, {same-address: guests}]}
""", hosts=hosts)  # fmt: skip
    assert [one.held for one in done.verdicts] == [True, False], "guests have none"


def test_traffic_to_nobody_cannot_be() -> None:
    done = run_script("""
timeline: [{power-off: clients}, {traffic: {hosts: peers, to: 1 of clients}}]
expect: {at-end: [{outage: 1 s}]}
lasts: 1 s
""")
    assert failed(done) == ["traffic: this was impossible: there is no host now that could receive packets"]


# Messages, and the ways that packets take.


def test_served_by_fails_if_another_provider_answers() -> None:
    script = "timeline: [{serve: peers-2}]\nexpect: {at-end: [{served-by: peers-2}, {served-by: peers-3}]}\n"
    (failure,) = failed(run_script(script))
    assert "served-by peers-3" in failure
    assert "is served by peers-2" in failure


def test_leads_through_fails_if_packets_do_not_arrive() -> None:
    hosts = 'hosts: {peers: {count: 3}, exits: {count: 2, advertises: "2001:db8::/32"}}\n'
    done = run_script("""
timeline: [{power-off: exits, at: 2 s}]
expect:
  always: [{leads-through: {hosts: peers, prefix: "2001:db8::/32", over: exits}}]
  eventually: [{leads-through: {hosts: peers, prefix: "2001:db8::/32", over: exits}, within: 100 ms}]
""", nodes=5, hosts=hosts)  # fmt: skip
    always, lost = done.verdicts
    assert not always.held
    assert always.at >= 2.0
    assert "lost between peers-1 and exits-" in lost.what


def test_a_host_that_starts_later_is_checked_from_then_on() -> None:
    hosts = "hosts: {peers: {count: 3}, late: {count: 2, begins: off}}\n"
    done = run_script("""
timeline: [{at: 2 s, heal: , as: before}, {at: 6 s, start: late}, {at: 30 s, partition: [late, rest]}]
expect:
  always: [{reachable: {hosts: everyone, to: running}}]
  eventually: [{reachable: {hosts: peers, to: late}, within: 20 s, after: before}]
""", nodes=5, hosts=hosts)  # fmt: skip
    always, eventually = done.verdicts
    assert not always.held, "though all who ran at first reach each other"
    assert eventually.held, eventually.what


def test_random_hosts_of_a_check_are_drawn_only_once() -> None:
    done = run_script("""
timeline: [{at: 2 s, partition: [4 of peers, rest]}]
expect:
  eventually:
    - {reachable: {hosts: 2 of peers, to: everyone}, within: 10 s}
    - {reachable: {hosts: peers-1, to: 1 of peers}, within: 10 s}
    - {reachable: {hosts: peers-1, to: 1 of peers}, within: 10 s}
    - {reachable: {hosts: peers-1, to: 1 of peers}, within: 10 s}
""", nodes=8, hosts="hosts: {peers: {count: 8}}\n")  # fmt: skip
    assert not any(0.0 < one.at - one.since < 10.0 and one.held for one in done.verdicts), "nobody is drawn again"
    assert 0 < len(failed(done)) < 4


def test_leads_through_works_for_a_prefix_of_one_address() -> None:
    hosts = 'hosts: {peers: {count: 3}, exits: {count: 1, advertises: "2001:db8::1/128"}}\n'
    expected = 'expect: {at-end: [{leads-through: {hosts: peers, prefix: "2001:db8::1/128", over: exits}}]}\n'
    assert failed(run_script(expected, nodes=4, hosts=hosts)) == []


def test_packets_that_are_cut_off_count_for_no_bridge() -> None:
    hosts = "hosts: {left: {count: 3}, right: {count: 3}, edge: {count: 2}}\n"
    done = run_script("""
meshes: {a: [left], b: [right]}
bridges: {edge: [a, b]}
timeline: [{at: 2 s, partition: [left, rest]}]
expect: {eventually: [{shares-within: {factor: 2, hosts: left, to: right, over: edge}, within: 100 ms}]}
""", nodes=8, hosts=hosts)  # fmt: skip
    (words,) = failed(done)
    assert words.endswith("no packet passes any of them")


def test_the_highest_rate_of_the_run_counts_at_the_end() -> None:
    done = run_script("""
timeline: [{at: 15 s, kill: 4 of peers}, {wait: 15 s, start: of kill}, {wait: 1 min, resume: everyone}]
expect: {always: [{bounded: {rate: 7}}], at-end: [{bounded: {rate: 7}}, {bounded: {rate: 100}}]}
""", hosts="hosts: {peers: {count: 6}}\n", nodes=6)  # fmt: skip
    assert [one.held for one in done.verdicts] == [False, False, True]


def test_the_queues_of_daemons_that_are_gone_count_too() -> None:
    done = run_script("timeline: [{at: 5 s, power-off: everyone}]\nexpect: {at-end: [{bounded: {queue: 0}}]}\n")
    (words,) = failed(done)
    assert words.endswith("messages waited for one actor")


def test_where_all_messages_are_lost_no_packet_arrives_and_nobody_need_be_thought_alive() -> None:
    done = run_script("""
timeline:
  - traffic: {hosts: peers-1, to: peers-2}
  - at: 5 s
    loss: {share: 100 %, hosts: peers-2, lasts: 30 s}
  - at: 20 s
    stop: peers-3
expect:
  always: [no-live-node-pruned]
  eventually: [{unreachable: {hosts: peers-1, to: peers-2}, within: 0}, {converged: , within: 10 s}]
  at-end: [{outage: 20 s}, {reachable: {hosts: peers-1, to: peers-2}}, converged]
lasts: 30 s
""")
    (words,) = failed(done)
    assert words.startswith("at-end: outage 20 s: peers-1 had no answer from peers-2 for ")


def test_an_outage_that_is_not_over_counts_though_no_packet_is_due() -> None:
    done = run_script("""
timeline: [{power-off: peers-2}, {at: 2 s, traffic: {hosts: peers-1, to: peers-2, each: 1 h}}]
expect: {at-end: [{outage: 5 s}]}
""")
    assert failed(done) == ["at-end: outage 5 s: peers-1 had no answer from peers-2 for 10.0 s from 2.0 s on"]


# Hosts that stand still.


@pytest.mark.parametrize(("start", "last", "becomes"), [("", "stop", "daemon down"), ("start: peers-2", "start", "up")])
def test_a_paused_host_stops_or_starts_only_when_it_is_resumed(start: str, last: str, becomes: str) -> None:
    done = run_script(f"""
timeline:
  - {{at: 2 s, pause: peers-2}}
  - {{at: 4 s, stop: peers-2}}
{f"  - {{at: 6 s, {start}}}" if start else ""}
  - {{at: 30 s, resume: peers-2}}
expect: {{eventually: [{{converged: , within: 15 s, after: {last}}}, {{converged: , within: 40 s, after: resume}}]}}
""")
    assert failed(done) == []
    assert done.series.after["peers-2"].state == becomes


def test_a_share_of_the_members_is_enough_if_the_script_says_so() -> None:
    """One of the five survivors gets every message three seconds late."""
    done = run_script("""
timeline: [{delay: {hosts: clients-1, by: 3 s}}, {kill: peers-2}]
expect:
  eventually:
    - {known-by-all: {at-least: 80 %}, within: 2 s}
    - {known-by-all: {at-least: 81 %}, within: 2 s}
lasts: 0
""")
    assert [one.held for one in done.verdicts] == [True, False]
