"""The groups of the control socket exist before the first start, so commands that need them restart no daemon."""

import pytest

from tests.machines.bed import Bed
from tests.machines.installations import DAEMON
from tests.machines.machine import Machine
from tests.machines.user import install

ALLOW, WEB = "smeg-cli service allow ada", "smeg-cli web"
ADA_LOOKS = "setpriv --reuid=ada --regid=ada --init-groups env HOME=/home/ada smeg-cli members"


def restarts(machine: Machine, command: str) -> bool:
    """Whether the command restarts the daemon. It has to say so."""
    before, said = machine.run(DAEMON), machine.run(command)
    has_restarted = machine.run(DAEMON) != before
    assert ("restarting smeg-node" in said) == has_restarted, said
    return has_restarted


@pytest.mark.parametrize("creator", ["package", "smeg-cli"])
def test_a_new_installation_needs_no_restart(bed: Bed, creator: str) -> None:
    (one,) = bed.boot("one")
    install(one)
    if creator == "package":
        one.run("systemctl start smeg-node")
    else:
        one.run("userdel smeg-api; groupdel smegmesh")  # No other way of installing creates them.
    one.run("useradd ada; smeg-cli up --no-invite")
    assert not restarts(one, WEB)
    assert not restarts(one, ALLOW)
    one.run(ADA_LOOKS)


def test_a_daemon_that_is_older_than_a_group_is_restarted_once(bed: Bed) -> None:
    (one,) = bed.boot("one")
    install(one)
    one.run("useradd ada; smeg-cli up --no-invite")
    one.run("userdel smeg-api; systemctl restart smeg-node")
    assert [restarts(one, command) for command in (ALLOW, WEB, WEB)] == [False, True, False]
    one.run("groupdel smegmesh; systemctl restart smeg-node; groupadd smegmesh")
    assert [restarts(one, command) for command in (WEB, ALLOW, ALLOW)] == [False, True, False]
    one.run(ADA_LOOKS)

    one.write("/etc/smegmesh/node.yaml", "controlGroup: games\n")
    one.run("usermod --append --groups games smeg-api; smeg-cli service restart")
    assert not restarts(one, WEB)
