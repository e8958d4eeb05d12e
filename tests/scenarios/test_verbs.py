"""The effects of verbs in the simulated world, alone and in combination."""

from collections.abc import Callable

import pytest

from actors.runtime.virtual import WALL_START, VirtualRuntime
from scenarios.runner.mesh_commands import Invitations
from scenarios.runner.results import RunResult
from scenarios.runner.traffic import Traffic
from scenarios.script.reading import parse
from scenarios.simulated.network import Link
from scenarios.simulated.testbed import SimulatedTestbed
from smeg.errors import LocalError
from tests.scenarios.running import failed, run_on_stage

FAR = "hosts: {peers: {count: rest}, far: {count: 1, latency: 100 ms, loss: 20 %}}\n"
NEW = "hosts: {peers: {count: rest}, new: {count: 2, begins: outside}}\n"
PEERS = "hosts: {peers: {count: rest}}\n"


def run(text: str, hosts: str = PEERS) -> tuple[RunResult, SimulatedTestbed]:
    return run_on_stage(text, hosts=hosts)


# Links.


def test_added_delay_and_loss_combine_with_those_of_the_link() -> None:
    link = Link(own_delay=0.1, own_loss=0.2)
    assert (link.delay, link.loss) == (0.1, 0.2)
    link.added_delay, link.added_loss = 0.3, 0.5
    assert link.delay == pytest.approx(0.4)
    assert link.loss == pytest.approx(1 - 0.8 * 0.5)


@pytest.mark.slow
@pytest.mark.parametrize("end", ["{at: 2 s, delay: 0, as: a}, {loss: 0 %, as: b}", "{at: 8 s, heal: }"])
def test_a_link_keeps_its_own_delay_and_loss_when_a_fault_ends(end: str) -> None:
    lasts = ", lasts: 2 s" if "heal" in end else ""
    weather = f"{{at: 1 s, delay: {{by: 10 ms{lasts}}}}}, {{loss: {{share: 1 %{lasts}}}}}"
    _, stage = run(f"timeline: [{weather}, {end}]\n", FAR)
    links = {name: player.station.link for name, player in stage.hosts.items() if player.station.link is not None}
    assert links == {"far-1": Link(own_delay=0.1, own_loss=0.2)}


@pytest.mark.slow
def test_a_host_that_is_isolated_in_one_direction_and_then_in_the_other_is_cut_off() -> None:
    isolated = "timeline: [{isolate: peers-2}, {at: 1 s, isolate: {hosts: peers-2, receiving: yes}, as: deaf}]\n"
    _, stage = run(isolated + "lasts: 40 s\n")
    seen = {name: stage.daemon_view(name, "demo") for name in stage.hosts}
    thought = {name: one.silent for name, one in seen.items() if one is not None}
    others = frozenset(thought) - {"peers-2"}
    assert thought["peers-2"] == others
    assert all(thought[name] == {"peers-2"} for name in others)


@pytest.mark.slow
def test_a_link_that_flaps_is_down_and_up_in_turn_and_up_in_the_end() -> None:
    done, stage = run("timeline: [{at: 1 s, flap: {hosts: peers-2, lasts: 4 s, down: 2 s, up: 1 s}}]\nlasts: 0\n")
    assert [(round(at), is_up) for at, _, is_up in done.series.acts] == [(1, False), (3, True), (4, False), (5, True)]
    assert stage.hosts["peers-2"].station.link is None


# Clocks.


@pytest.mark.slow
def test_short_jumps_of_a_clock_add_up() -> None:
    _, stage = run("timeline: [{clock: {hosts: peers-2, jump: 400 ms}}, {clock: {hosts: peers-2, jump: 400 ms}}]\n")
    runtime = stage.world.runtime
    stage.run(0.5 - runtime.time % 1)
    runtimes = [stage.hosts[name].runtime for name in ("peers-1", "peers-2")]
    assert [host.wall() - WALL_START for host in runtimes] == [int(runtime.time), int(runtime.time) + 1]


# Traffic.


def test_an_outage_lasts_from_the_first_packet_that_is_lost_to_the_first_that_is_answered() -> None:
    runtime = VirtualRuntime(1)

    def send(sender: str, to: str, answered: Callable[[], None]) -> None:
        if not 2 <= runtime.time <= 5:
            answered()

    traffic = Traffic(send, lambda wait, then: runtime.at(runtime.time + wait, then), lambda: runtime.time)
    traffic.begin("test", [("one", "other")], 1.0)
    runtime.run(9.0)
    assert traffic.longest_outage() == (4.0, "one had no answer from other for 4.0 s from 2.0 s on")


@pytest.mark.slow
def test_no_outage_lasts_on_while_nothing_is_sent() -> None:
    done, _ = run("""
timeline:
  - {at: 1 s, traffic: {hosts: peers-2, to: peers-3, lasts: 5 s}, as: first}
  - {at: 5 s, partition: [peers-2, rest]}
  - {at: 10 s, heal: }
  - {at: 60 s, traffic: {hosts: peers-2, to: peers-3, lasts: 5 s}, as: second}
expect: {at-end: [{outage: 2 s}]}
""")
    assert failed(done) == []


# Joining.


@pytest.mark.slow
def test_a_join_right_after_an_invite_uses_that_invitation() -> None:
    done, stage = run("timeline: [{invite: 1}, {join: new}]\nexpect: {at-end: [converged]}\nlasts: 5 s\n", NEW)
    assert len(failed(done)) == 1
    assert [name for name in ("new-1", "new-2") if stage.is_member("peers-1", "demo", name)] in (["new-1"], ["new-2"])
    assert done.observations.note_counts.get("token-used")
    done, _ = run("timeline: [{invite: 2}, {join: new}]\nexpect: {eventually: [{converged: , within: 5 s}]}\n", NEW)
    assert failed(done) == []


def test_an_invitation_is_waited_for_and_of_several_the_last_counts() -> None:
    invitations, used = Invitations(), list[object]()
    assert not invitations.use("mesh", used.append)
    invitations.requested("mesh")
    invitations.requested("mesh")
    assert invitations.use("mesh", used.append)
    invitations.answered("mesh", "one")
    assert used == []
    invitations.answered("mesh", "two")
    assert used == ["two"]
    assert invitations.use("mesh", used.append)
    assert used == ["two", "two"]


def test_after_a_refused_invitation_the_previous_one_is_used() -> None:
    invitations, used = Invitations(), list[object]()
    for mesh in ("old", "new"):
        invitations.requested(mesh)
    invitations.answered("old", "before")
    invitations.requested("old")
    for mesh in ("old", "new"):
        assert invitations.use(mesh, used.append)
        invitations.answered(mesh, None)
    assert used == ["before"]


# Recovery.


@pytest.mark.slow
def test_a_recovery_undoes_only_what_follows_its_event_and_later_events_use_the_new_admin() -> None:
    done, stage = run("""
timeline:
  - {evict: peers-3, as: rightful}
  - {at: 15 s, evict: peers-4, as: theft}
  - {join: new-1, as: intrusion}
  - {wait: 2 s, recover: {hosts: peers, since: theft}, as: several}
  - {recover: {hosts: peers-2, since: theft}}
  - {wait: 2 s, join: new-2}
expect: {eventually: [{converged: , within: 30 s}]}
lasts: 0
""", NEW)  # fmt: skip
    assert failed(done) == ["several: this was impossible: only one host can recover, not 4"]
    assert stage.members("peers-2", "demo").keys() == {"peers-2", "peers-4", "new-2"}


def test_rules_that_allow_nothing_have_no_exceptions() -> None:
    with pytest.raises(LocalError, match="allows nothing"):
        parse(f"{PEERS}timeline: [{{rules: {{allow: no, only: peers-1}}}}]\n", "made.yaml")


# Copies.


@pytest.mark.slow
def test_a_host_is_no_copy_of_itself_nor_of_nobody() -> None:
    done, _ = run("""
timeline:
  - {copy-state: {hosts: peers-2, of: down}, as: nobody}
  - {copy-state: {hosts: peers-2, of: peers-2}, as: itself}
  - {copy-state: {hosts: peers-2, of: peers-3}, as: running}
lasts: 0
""")
    assert failed(done) == [
        "nobody: this was impossible: no host has a state to copy at this moment",
        "itself: this was impossible: peers-2 would be a copy of itself",
        "running: this was impossible: the daemon of peers-2 is up: stop it before its state is replaced",
    ]


# NATs.


@pytest.mark.slow
def test_nat_rebind_needs_hosts_behind_a_nat() -> None:
    hosts = (
        "hosts: {peers: {count: rest}, clients: {count: 1, role: client}, phones: {count: 1, role: client, nat: yes}}\n"
    )
    for whom in ("clients", "clients-1", "[clients, peers-2]", "50 % of peers"):
        with pytest.raises(LocalError, match="needs hosts behind a NAT"):
            parse(f"{hosts}timeline: [{{nat-rebind: {whom}}}]\n", "made.yaml")
    done, _ = run("timeline: [{nat-rebind: phones}, {nat-rebind: role client, as: all}]\n", hosts)
    assert failed(done) == ["all: this was impossible: clients-1: not behind a NAT"]
