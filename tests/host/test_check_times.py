"""When the host is checked against its plan again."""

from actors.host.check_times import CHECK_EVERY, PAUSE_CAP, CheckTimes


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
