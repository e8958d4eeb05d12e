"""A mesh comes back by itself after its machines were switched off or killed."""

from collections.abc import Callable

import pytest

from tests.machines.bed import switch_on
from tests.machines.machine import Machine
from tests.machines.user import mesh_name, wait_until_all_reach_each_other


def addresses(machines: list[Machine]) -> list[str]:
    return [machines[0].run(f"getent hosts {mesh_name(machine)}").split()[0] for machine in machines]


def assert_healthy_boot(machine: Machine) -> None:
    assert machine.run("systemctl is-system-running || systemctl --failed") == "running\n"
    log = machine.run("journalctl --sync; journalctl --boot --unit=smeg-node --output=cat")
    assert "Started" in log
    assert [line for line in log.splitlines() if "gets no answer" in line] == []


def test_the_first_machine_reboots(pair: list[Machine]) -> None:
    before = addresses(pair)
    pair[0].reboot()
    wait_until_all_reach_each_other(*pair)
    assert addresses(pair) == before
    for machine in pair:
        assert_healthy_boot(machine)


@pytest.mark.parametrize("end", [Machine.shut_down, Machine.pull_plug], ids=lambda end: end.__name__)
def test_all_machines_end_at_once_and_boot_again(pair: list[Machine], end: Callable[[Machine], None]) -> None:
    before = addresses(pair)
    for machine in pair:
        end(machine)
    for machine in pair:
        machine.wait_until_off()
    switch_on(*pair)
    wait_until_all_reach_each_other(*pair)
    assert addresses(pair) == before
    for machine in pair:
        assert_healthy_boot(machine)


def test_systemd_starts_a_killed_daemon_again(pair: list[Machine]) -> None:
    one = pair[0]
    pid = int(one.run("systemctl show --property=MainPID --value smeg-node"))
    one.run(f"kill -KILL {pid}")
    one.eventually(f"test ! -e /proc/{pid}; systemctl is-active smeg-node; smeg-cli members")
    wait_until_all_reach_each_other(*pair)
