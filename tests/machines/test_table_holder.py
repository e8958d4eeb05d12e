"""The holder of the tables outlives a killed daemon under systemd, and is never left behind."""

import signal

from actors.host.edges.table_holder import parse_copy_name
from smeg import __version__
from smeg.model.host_setup.nft_text import TABLE
from tests.helpers.nodes import wait_for, wait_for_value
from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.machine import Machine
from tests.machines.newer_version import running_version
from tests.machines.processes import DAEMON
from tests.machines.traffic import Running, boot_with_internet, capture, command, wait_until_seen_as, ways_out
from tests.machines.user import form_mesh, mesh_addresses
from tests.released.installation import PREFIX
from tests.released.kept import NEWEST, VERSIONS
from tests.released.programs import commit_of

NO_RESTART = "/etc/systemd/system/smeg-node.service.d/test.conf"
BOTH = sorted([TABLE, "smeg-home"])


def holders(machine: Machine) -> list[str]:
    return machine.run("grep -ls 'table_holder[.]py' /proc/[0-9]*/cmdline | cut -d / -f 3").split()


def copies(machine: Machine) -> list[str]:
    return sorted(table for table, _ in map(parse_copy_name, machine.run("nft list tables").split()) if table)


def wait_until_only_the_daemon_has_a_holder(machine: Machine) -> None:
    def are_children() -> list[bool]:
        children = machine.run(f"cat /proc/{DAEMON}/task/*/children || true").split()
        return [each in children for each in holders(machine)]

    wait_for_value("whether each holder is the daemon's child", are_children, [True], 20)
    wait_for_value("the held copies", lambda: copies(machine), BOTH, 20)
    assert "tables-not-held" not in machine.attempt("smeg-cli --json status").stdout


def stop_and_flush(machine: Machine, how: signal.Signals) -> None:
    machine.run(f"kill -{how.value} {DAEMON}")
    wait_for("the daemon has ended", lambda: machine.run(f"echo {DAEMON}").strip() == "0", 20)
    machine.run("nft flush ruleset")
    assert copies(machine) == BOTH


def test_a_flush_without_the_daemon_opens_nothing_and_no_holder_is_left_behind(bed: Bed) -> None:
    released, newer = packages.tar(commit=commit_of(NEWEST)), packages.tar()
    paris, laptop = machines = boot_with_internet(bed, paris=(), laptop=["systemd-resolved"])
    laptop.write(NO_RESTART, "[Service]\nRestart=no\n")
    for machine in machines:
        packages.install_tar(machine, released)
    form_mesh(paris, laptop)
    Running(laptop, "serve")
    ask_laptop = [command(paris, "ask", address) for address in mesh_addresses(paris, laptop)]
    for ask in ask_laptop:
        paris.eventually(ask)
    paris.write("/root/rules.yaml", "allow: [{from: laptop}, {from: laptop, to: internet}]\n")
    paris.run("smeg-cli exit offer; smeg-cli rules apply --yes /root/rules.yaml")
    laptop.eventually("smeg-cli exit use")
    wait_until_seen_as(laptop, paris)

    leaks = capture(bed, laptop)
    talk = Running(laptop, "talk", ",127.0.0.53,53", *ways_out(laptop))
    packages.install_tar(laptop, newer)
    assert running_version(laptop) == __version__
    wait_until_only_the_daemon_has_a_holder(laptop)

    for how in (signal.SIGKILL, signal.SIGUSR1):
        stop_and_flush(laptop, how)
        laptop.run("systemctl restart systemd-resolved; nft flush ruleset; systemctl restart nftables")
        laptop.run("nft flush ruleset")
        assert [ask for ask in ask_laptop if paris.succeeds(ask)] == []
        assert copies(laptop) == BOTH
        laptop.run("systemctl start smeg-node")
        wait_until_only_the_daemon_has_a_holder(laptop)

    laptop.run("systemctl restart smeg-node")
    wait_until_only_the_daemon_has_a_holder(laptop)
    laptop.run(f"{PREFIX}/install go-back")
    assert running_version(laptop) == VERSIONS[NEWEST]
    wait_until_only_the_daemon_has_a_holder(laptop)
    packages.install_tar(laptop, newer)
    wait_until_only_the_daemon_has_a_holder(laptop)
    wait_until_seen_as(laptop, paris)
    stop_and_flush(laptop, signal.SIGKILL)
    assert leaks.lines() == []

    talk.stop()
    laptop.run(f"{PREFIX}/install uninstall")
    assert (holders(laptop), copies(laptop)) == ([], [])
