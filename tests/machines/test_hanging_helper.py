"""A root helper that hangs is reported, and does no harm to the next daemon."""

import pytest

from tests.machines.machine import Machine
from tests.machines.processes import DAEMON, HELPER
from tests.machines.watching import no_ping_lost


def has_ended(machine: Machine, pid: str) -> bool:
    return not machine.succeeds(f"grep -s '^State:.[^Z]' /proc/{pid}/status")


def test_status_reports_a_stopped_helper_until_it_goes_on(pair: list[Machine]) -> None:
    one = pair[0]
    processes = one.run(f"echo {DAEMON} {HELPER}")
    one.run(f"kill -STOP {HELPER}; smeg-cli put-alias wiki")
    one.eventually("smeg-cli --json status | grep helper-failed", 60)
    one.run(f"kill -CONT {HELPER}")
    one.eventually("grep wiki /etc/hosts && smeg-cli status")
    assert one.run(f"echo {DAEMON} {HELPER}") == processes


@pytest.mark.parametrize(
    ("hang", "end_daemon"),
    [
        ("kill -STOP {}", "smeg-cli service restart"),
        (
            "cd /sys/fs/cgroup; mkdir frozen; echo {} >frozen/cgroup.procs; echo 1 >frozen/cgroup.freeze",
            f"kill -9 {DAEMON}",
        ),
    ],
    ids=["stopped-and-restarted", "frozen-and-crashed"],
)
def test_the_next_daemon_ends_a_helper_that_hangs(pair: list[Machine], hang: str, end_daemon: str) -> None:
    one, two = pair
    daemon, helper = one.run(f"echo {DAEMON} {HELPER}").split()
    with no_ping_lost(two, one):
        one.run(f"{hang.format(helper)}; {end_daemon}")
        one.eventually(f"test ! -e /proc/{daemon}; smeg-cli members")
    assert has_ended(one, helper)


def test_a_starting_daemon_ends_no_other_process(pair: list[Machine]) -> None:
    one = pair[0]
    helper = one.run(f"echo {HELPER}").strip()
    one.run("mkdir /srv/other; ln -s /usr/bin/python3 /srv/smeg-root; ln -s /usr/bin/sleep /srv/other/smeg-root")
    start = "systemd-run --service-type=exec"
    one.run(f"{start} --unit=of-user --uid=smeg-node /srv/smeg-root -c 'import signal; signal.pause()'")
    one.run(f"{start} --unit=of-root /srv/other/smeg-root infinity")
    try:
        assert len(one.run(f"echo {HELPER}").split()) == 3
        assert "already uses" in one.attempt("smeg-node").stdout
        assert one.run("systemctl is-active of-user of-root").split() == ["active", "active"]
        assert not has_ended(one, helper)
    finally:
        one.run("systemctl stop of-user of-root")
