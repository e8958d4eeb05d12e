"""systemd-networkd leaves smegmesh's routing rules alone, so nothing for a shared subnet leaves in clear."""

from collections.abc import Callable

import pytest

from tests.helpers.nodes import wait_for_value
from tests.machines.bed import Bed
from tests.machines.machine import INTERFACE, Machine
from tests.machines.packages import BUILD_PACKAGES, make_install
from tests.machines.traffic import OFFICE, PRINTER, Running, add_printer, boot_with_internet, command
from tests.machines.traffic_program import PORT
from tests.machines.user import install, invitation

SETTINGS = "systemd-analyze cat-config systemd/networkd.conf"
RULES = "ip -4 rule; ip -6 rule"


def wait_for_link(machine: Machine) -> None:
    machine.run(f"/usr/lib/systemd/systemd-networkd-wait-online --interface={INTERFACE}:routable --ipv4")


@pytest.mark.parametrize(
    ("set_up", "removal"),
    [
        pytest.param(install, "dpkg --remove smegmesh", id="package"),
        pytest.param(make_install, "smeg-cli service remove", id="make install"),
    ],
)
def test_a_restart_during_a_flow_to_a_shared_subnet_deletes_no_rule(
    bed: Bed, set_up: Callable[[Machine], object], removal: str
) -> None:
    gate, server = boot_with_internet(bed, gate=(), server=BUILD_PACKAGES)
    settings_before = server.run(SETTINGS)
    add_printer(gate)
    install(gate)
    set_up(server)
    # networkd is not root, and has to read the drop-in despite root's umask.
    server.run(f"umask 077; {invitation(gate)}")
    gate.run(f"smeg-cli share {OFFICE}")
    server.eventually(command(server, "ask", PRINTER))
    assert "until its next start" in server.attempt("smeg-cli doctor").stdout

    leaks = Running(bed.router, "capture", server.hardware_address, PRINTER)
    Running(server, "talk", f",{PRINTER},{PORT}")
    connection = Running(server, "converse", PRINTER)
    rules = server.run(RULES)
    assert "proto 83" in rules

    # The daemon restores a deleted rule at once, so only the kernel's events show a deletion.
    server.run("systemd-run --unit=events --service-type=exec -p StandardOutput=truncate:/run/events ip monitor rule")
    mark = "ip rule add priority {0} table 7; ip rule delete priority {0}; grep '^Deleted {0}:' /run/events"
    server.eventually(mark.format(7001))
    for action in ("systemctl restart systemd-networkd", f"networkctl reconfigure {INTERFACE}"):
        server.run(action)
        wait_for_link(server)
        connection.wait_for_more()
    server.eventually(mark.format(7002))

    assert server.attempt("grep '^Deleted.* proto 83' /run/events").stdout == ""
    wait_for_value("the rules", lambda: server.run(RULES), rules, 10)
    assert leaks.lines() == []
    assert "is not set to remove" in server.attempt("smeg-cli doctor").stdout

    server.run(removal)
    assert server.run(SETTINGS) == settings_before
