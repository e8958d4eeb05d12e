"""When the host is checked against its plan again."""

from actors.host.check_times import CHECK_EVERY, PAUSE_CAP, TUNNELS_ONLY_CHECK_EVERY, CheckTimes, interval_after
from smeg.util.replacing import replace
from tests.host.hosts import FAR_LAN, HOME, Case
from tests.host.outcomes import outcome


def test_early_checks_do_not_put_off_the_regular_check() -> None:
    times = CheckTimes()
    times.record_check(0.0, 0.0, CHECK_EVERY)
    times.record_check(10.0, 10.0, CHECK_EVERY)
    assert times.next_at == CHECK_EVERY
    times.record_check(CHECK_EVERY, CHECK_EVERY, CHECK_EVERY)
    assert times.next_at == 2 * CHECK_EVERY


def test_changes_by_other_programs_wait_for_the_pause_and_commands_do_not() -> None:
    times = CheckTimes()
    times.record_check(0.0, 0.125, CHECK_EVERY)
    times.check_after_pause(0.25)
    assert times.next_at == 0.125 + PAUSE_CAP
    times.check_by(0.5)
    assert times.next_at == 0.5


def test_a_check_during_which_the_host_stood_still_causes_no_long_pause() -> None:
    times = CheckTimes()
    times.record_check(0.0, 0.125, CHECK_EVERY)
    times.record_check(CHECK_EVERY + 1, 100.0, CHECK_EVERY)
    times.check_after_pause(105.0)
    assert times.next_at == 105.0


def test_the_ipv4_address_of_a_mesh_does_not_make_a_host_check_more_often() -> None:
    plain = outcome(Case())
    assert plain.plan.routes
    assert interval_after(plain, has_rules=False) == TUNNELS_ONLY_CHECK_EVERY
    assert interval_after(plain, has_rules=True) == CHECK_EVERY


def test_a_host_that_uses_a_shared_subnet_checks_often() -> None:
    user = outcome(Case(meshes=(replace(HOME, remote_subnets=(FAR_LAN,)),)))
    assert interval_after(user, has_rules=False) == CHECK_EVERY
