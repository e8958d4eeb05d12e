"""Preshared keys: both ends of a tunnel in use agree on one, and lost, repeated or late messages cost no packet."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.paths.preshared_keys import RENEW_AFTER
from smeg import messages as m
from tests.helpers.variations import long_cases
from tests.paths.key_exchange_bench import MESH, REJECT, Couple

SOON = 15.0
"""Seconds within which two members that exchange packets have agreed on a key."""


@pytest.mark.slow
@pytest.mark.parametrize("client", [False, *long_cases(True)])
def test_a_tunnel_in_use_has_a_key_within_seconds_and_another_after_an_hour(client: bool) -> None:
    couple = Couple(client=client)
    couple.run(SOON)
    first = couple.common()
    assert first is not None
    couple.run(RENEW_AFTER + REJECT)
    second = couple.common()
    assert second is not None
    assert second != first
    assert couple.lost == 0
    assert sum(end.messages for end in couple.ends) == 8


def test_a_key_waits_while_peers_lag_but_is_in_time_for_the_second_handshake() -> None:
    couple = Couple(client=True)
    for end in couple.ends:
        end.send(m.PeerLagChanged(MESH.id, 30))
    couple.run(55.0)
    assert [end.messages for end in couple.ends] == [0, 0]
    couple.run(SOON)
    assert couple.common() is not None


@pytest.mark.slow
def test_an_idle_tunnel_costs_no_message() -> None:
    couple = Couple()
    couple.talks = False
    couple.run(RENEW_AFTER + REJECT)
    assert [end.messages for end in couple.ends] == [0, 0]


@pytest.mark.slow
@given(
    seed=st.integers(0, 2**32),
    client=st.booleans(),
    loss=st.sampled_from([0.0, 0.1]),
    repetition=st.sampled_from([0.0, 0.5]),
    delay=st.sampled_from([0.02, 1.5]),
    restarts=st.lists(st.tuples(st.floats(0.0, 100.0), st.integers(0, 1)), max_size=4),
    outage=st.floats(0.0, 30.0),
)
def test_messages_that_are_lost_repeated_or_late_and_daemons_that_restart_cost_no_packet(
    seed: int,
    client: bool,
    loss: float,
    repetition: float,
    delay: float,
    restarts: list[tuple[float, int]],
    outage: float,
) -> None:
    couple = Couple(seed, client)
    couple.loss, couple.repetition, couple.delay = loss, repetition, delay
    for after, which in restarts:
        couple.run(after)
        couple.ends[which].start()
    couple.loss = 1.0
    couple.run(outage)
    couple.loss = 0.0
    couple.run(REJECT + SOON)
    assert couple.common() is not None
    assert couple.lost == 0


@pytest.mark.slow_variations
@pytest.mark.parametrize("which", [0, 1])
@pytest.mark.parametrize("messages", [1, 2, 3, 4])
def test_a_daemon_that_restarts_during_a_key_exchange_keeps_its_session(which: int, messages: int) -> None:
    couple = Couple()
    while len(couple.sent) < messages:
        assert couple.now < SOON
        couple.run(0.001)
    couple.ends[which].start()
    couple.run(REJECT + SOON)
    assert couple.common() is not None
    assert [end.tunnel_restarts for end in couple.ends] == [0, 0]


@pytest.mark.slow
@given(
    seed=st.integers(0, 2**32),
    client=st.booleans(),
    reboots=st.lists(st.tuples(st.floats(0.1, 200.0), st.integers(0, 1)), min_size=1, max_size=3),
)
def test_a_host_that_has_lost_its_key_is_reached_again_within_seconds_and_gets_another(
    seed: int, client: bool, reboots: list[tuple[float, int]]
) -> None:
    couple = Couple(seed, client)
    for after, which in reboots:
        couple.run(after)
        couple.ends[which].reboot()
        couple.lost = 0
        couple.run(SOON)
        assert couple.lost <= 5
        couple.run(SOON)
        assert couple.common() is not None


@pytest.mark.parametrize("which", [0, 1])
@pytest.mark.parametrize("client", [False, True])
@pytest.mark.parametrize("reboots", [False, True])
def test_a_returning_member_is_reached_at_once_with_or_without_its_key(which: int, client: bool, reboots: bool) -> None:
    couple = Couple(client=client)
    couple.run(SOON)
    here, there = couple.ends[which], couple.ends[1 - which]
    here.prune_other()
    couple.run(SOON)
    if reboots:
        there.reboot()
    here.learn_alive()
    couple.lost = 0
    couple.run(SOON)
    assert couple.lost <= 1
    assert couple.common() is not None


@pytest.mark.parametrize("which", [0, 1])
@pytest.mark.parametrize("interface_takes", [0.0, 0.2])
def test_a_member_whose_daemon_was_down_in_a_reboot_has_the_same_key_as_the_other_end_at_once(
    which: int, interface_takes: float
) -> None:
    couple = Couple()
    couple.run(SOON)
    here, there = couple.ends[which], couple.ends[1 - which]
    here.learn_daemon_down()
    couple.run(SOON)
    there.reboot(interface_takes)
    here.learn_alive()
    couple.run(interface_takes + 0.2)
    assert here.key == there.key


@pytest.mark.parametrize("which", [0, 1])
def test_a_member_whose_daemon_was_only_restarted_is_never_without_a_key(which: int) -> None:
    couple = Couple()
    couple.run(SOON)
    here, there = couple.ends[which], couple.ends[1 - which]
    here.learn_daemon_down()
    couple.run(SOON)
    there.start(0.2)
    here.learn_alive()
    for _ in range(200):
        couple.run(0.01)
        assert None not in (here.key, there.key)
    couple.run(SOON)
    assert couple.lost == 0


@pytest.mark.parametrize("which", [0, 1])
def test_a_host_that_has_lost_its_key_is_reached_again_through_a_relay(which: int) -> None:
    couple = Couple()
    couple.is_relayed = True
    couple.run(SOON)
    couple.ends[which].reboot()
    couple.run(SOON)
    couple.lost = 0
    couple.run(SOON)
    assert couple.lost == 0
    assert couple.common() is not None


@pytest.mark.slow
@pytest.mark.parametrize("off", [0, 1])
def test_a_pair_goes_on_without_a_key_where_one_end_wants_none_and_both_know_why(off: int) -> None:
    couple = Couple(able=(off != 0, off != 1))
    couple.run(10 * SOON)
    messages = sum(end.messages for end in couple.ends)
    couple.run(RENEW_AFTER / 2)
    assert couple.common() is None
    assert couple.lost == 0
    assert sum(end.messages for end in couple.ends) <= messages + 4
    here, there = couple.ends[off], couple.ends[1 - off]
    assert here.key_report.no_key_reason is m.NoKeyReason.OFF
    assert there.key_report.tunnels[here.node.key].no_key_reason is m.NoKeyReason.OFF_THERE


@pytest.mark.parametrize("which", [0, 1])
def test_turning_keys_off_at_one_end_removes_them_at_both(which: int) -> None:
    couple = Couple()
    couple.run(SOON)
    assert couple.common() is not None
    couple.ends[which].preshared = False
    couple.ends[which].start()
    couple.run(SOON)
    assert couple.common() is None
    couple.run(REJECT)
    assert couple.lost == 0


def test_messages_that_somebody_sends_again_change_nothing() -> None:
    couple = Couple()
    couple.run(2 * SOON)
    key = couple.common()
    for to, message in list(couple.sent):
        to.send(message)
    couple.run(2 * SOON)
    assert couple.common() == key
