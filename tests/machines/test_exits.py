"""An exit keeps traffic in, and the rules keep it out, whatever systemd does to firewall and kernel."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from smeg.model.host_setup.nft_text import TABLE
from tests.helpers.nodes import wait_for
from tests.machines.bed import Bed
from tests.machines.machine import Machine
from tests.machines.router import ADDRESS, INTERNET, INTERNET_NAME
from tests.machines.traffic import (
    INTERNET_6,
    Running,
    address_6,
    boot_with_internet,
    capture,
    command,
    wait_until_seen_as,
    ways_out,
)
from tests.machines.traffic_program import PORT
from tests.machines.user import ANYBODY, form_mesh, install, mesh_addresses, ping

CYCLES = """
for verb in $(yes start reload stop | head -n 10); do
  systemctl reset-failed
  systemctl $verb nftables
done
"""
SSH = 22
HARDENING = "/etc/sysctl.d/90-hardened.conf"
HARDENED = """net.ipv4.conf.*.rp_filter=1
net.ipv4.conf.*.forwarding=0
net.ipv4.conf.*.src_valid_mark=0
net.ipv4.ip_forward=0
net.ipv6.conf.all.forwarding=0
"""
EARLY_SERVICE = "[Unit]\nDefaultDependencies=no\n[Install]\nWantedBy=sysinit.target\n[Service]\n"
BANK = "192.0.2.77"
BANK_6 = "2001:db8:77::1"
EXCEPTIONS = "--except 192.0.2.0/24 --except 2001:db8:77::/48 --except user:backup"
AS_BACKUP = "setpriv --reuid=backup --regid=backup --clear-groups"
BACKUP_PORT = 7001
"""Only the user `backup` sends to this port, so a capture can tell its packets from those of other users."""
DROP_IN = "/etc/systemd/system/smeg-node.service.d/test.conf"
KEEP_DOWN = "/etc/keep-smeg-node-down"
REFUSED_USERS = {
    "root": "it is root",
    "systemd-resolve": "user of systemd-resolved",
    "smeg-node": "user of smeg-node",
    "passing": "dynamic",
}
"""Words of each refusal. `passing` is a service with `DynamicUser=`."""


@pytest.fixture(scope="module")
def machines(shared_bed: Bed) -> list[Machine]:
    paris, laptop = made = boot_with_internet(shared_bed, paris=(), laptop=["systemd-resolved", "libnss-systemd"])
    install(*made)
    form_mesh(paris, laptop)
    paris.run("smeg-cli exit offer")
    return made


@pytest.fixture
def paris(machines: list[Machine]) -> Machine:
    """An exit."""
    return machines[0]


@pytest.fixture
def laptop(machines: list[Machine]) -> Iterator[Machine]:
    """A member that uses no exit yet."""
    yield machines[1]
    for machine in machines:
        machine.run(f"rm -f {HARDENING}; systemctl reset-failed; systemctl start smeg-node")
    machines[1].run("smeg-cli exit off")


def use_exit(laptop: Machine, paris: Machine) -> None:
    laptop.eventually("smeg-cli exit use")
    wait_until_seen_as(laptop, paris)


@pytest.mark.parametrize("daemon", ["start", "stop"], ids=["running", "stopped"])
def test_no_packet_leaves_beside_the_exit_while_nftables_is_started_reloaded_and_stopped(
    shared_bed: Bed, paris: Machine, laptop: Machine, daemon: str
) -> None:
    direct = capture(shared_bed, laptop)
    from_before = Running(laptop, "talk", *ways_out(laptop))
    for end in (f"{INTERNET} port {PORT}", f"{INTERNET_6} port {PORT}", f"{ADDRESS} port 53"):
        wait_for(f"the capture sees packets to {end}", lambda end=end: any(end in each for each in direct.lines()), 10)
    direct.stop()
    use_exit(laptop, paris)
    leaks = capture(shared_bed, laptop)
    through_exit = Running(laptop, "talk", *ways_out(laptop))
    try:
        laptop.run(f"systemctl {daemon} smeg-node")
        laptop.run(CYCLES)
        laptop.run("systemctl start smeg-node")
        wait_until_seen_as(laptop, paris)
        assert leaks.lines() == []
    finally:
        for each in (from_before, through_exit, leaks):
            each.stop()


def test_no_query_of_resolved_leaves_beside_the_exit_while_the_daemon_runs(
    shared_bed: Bed, paris: Machine, laptop: Machine
) -> None:
    use_exit(laptop, paris)
    leaks = capture(shared_bed, laptop)
    queries = Running(laptop, "talk", ",127.0.0.53,53")
    try:
        laptop.run(CYCLES)
        wait_until_seen_as(laptop, paris)
        assert leaks.lines() == []
    finally:
        queries.stop()
        leaks.stop()


def test_without_the_daemon_the_table_comes_back_whenever_nftables_has_removed_it(
    paris: Machine, laptop: Machine
) -> None:
    """Routing alone does not keep in the queries of systemd-resolved, whose sockets are bound to an interface."""
    use_exit(laptop, paris)
    laptop.run("systemctl stop smeg-node")
    for verb in ("start", "reload", "restart", "stop", "start"):
        laptop.run(f"systemctl reset-failed; systemctl {verb} nftables")
        laptop.eventually(f"nft list table inet {TABLE}")


def test_no_packet_passes_the_rules_while_nftables_is_started_reloaded_and_stopped(
    paris: Machine, laptop: Machine
) -> None:
    ways = [f",{address},{PORT}" for address in mesh_addresses(paris, laptop)]
    arrived, sender = Running(laptop, "listen"), Running(paris, "talk", *ways)
    wait_for("packets of both families arrive", lambda: len(set(arrived.lines())) == 2, 10)
    sender.stop()
    arrived.stop()
    paris.write("/root/rules.yaml", "allow: [{from: laptop}]")
    paris.run("smeg-cli rules apply /root/rules.yaml")
    paris.eventually(f"! {ping(laptop)}")
    arrived, sender = Running(laptop, "listen"), Running(paris, "talk", *ways)
    try:
        laptop.run(CYCLES)
        laptop.eventually(ping(paris))
        assert arrived.lines() == []
    finally:
        sender.stop()
        arrived.stop()
        paris.run("smeg-cli rules remove")


def test_hardened_settings_of_the_kernel_are_repaired_and_logged(paris: Machine, laptop: Machine) -> None:
    use_exit(laptop, paris)
    for machine in (laptop, paris):
        setting = "rp_filter" if machine is laptop else "forwarding"
        logged = f"$(journalctl --sync; journalctl --unit=smeg-node | grep -c {setting})"
        before = int(machine.run(f"echo {logged}"))
        machine.write(HARDENING, HARDENED)
        machine.run("systemctl restart systemd-sysctl")
        wait_until_seen_as(laptop, paris)
        machine.eventually(f"test {logged} -gt {before}")


def test_after_a_reboot_nothing_leaks_and_requests_from_outside_are_answered(
    shared_bed: Bed, paris: Machine, laptop: Machine
) -> None:
    router = shared_bed.router
    programs = {
        "talk": command(laptop, "talk", *ways_out(laptop), ",127.0.0.53,53"),
        "ssh": command(laptop, "serve", SSH),
    }
    use_exit(laptop, paris)
    laptop.write(HARDENING, HARDENED)
    for name, program in programs.items():
        laptop.write(f"/etc/systemd/system/{name}-test.service", f"{EARLY_SERVICE}ExecStart={program}\n")
        laptop.run(f"systemctl enable --now {name}-test")

    def wait_for_answers() -> None:
        router.run("ip neighbour flush all")  # The laptop has to answer ARP and neighbour discovery, too.
        for source, address in ((INTERNET, laptop.address), (INTERNET_6, address_6(laptop))):
            router.eventually(f"{command(router, 'ask', address, SSH, source)} | grep -x {source}")

    wire = capture(shared_bed, laptop)
    try:
        paris.run("systemctl stop smeg-node; ip link delete smeg-home || true")
        laptop.reboot()
        wait_for_answers()
        assert not laptop.succeeds(ping(INTERNET))
        laptop.run("systemctl stop smeg-node")
        wait_for_answers()
        assert not laptop.succeeds(f"timeout 2 getent hosts {INTERNET_NAME}")
        for machine in (paris, laptop):
            machine.run("systemctl start smeg-node")
        wait_until_seen_as(laptop, paris)
        wait_for_answers()
        assert [line for line in wire.lines() if f" port {SSH} to " not in line] == []
    finally:
        wire.stop()
        laptop.run("systemctl disable --now talk-test ssh-test")


@pytest.fixture
def undo(laptop: Machine) -> Iterator[ExitStack]:
    """Undoes a test's changes, before the fixture `laptop` starts the daemon again."""
    with ExitStack() as stack:
        yield stack


def talk_from_the_boot_on(laptop: Machine, undo: ExitStack, name: str, user: str, *ways: str) -> None:
    unit = f"{EARLY_SERVICE}User={user}\nExecStart={command(laptop, 'talk', *ways)}\n"
    laptop.write(f"/etc/systemd/system/{name}.service", unit)
    laptop.run(f"systemctl enable --now {name}")
    undo.callback(laptop.run, f"systemctl disable --now {name}")


def wait_until_exceptions_go_directly(laptop: Machine) -> None:
    for own, internet, bank in ((laptop.address, INTERNET, BANK), (address_6(laptop), INTERNET_6, BANK_6)):
        laptop.eventually(f"{AS_BACKUP} {command(laptop, 'ask', internet, BACKUP_PORT)} | grep -x {own}")
        laptop.eventually(f"{ANYBODY} {command(laptop, 'ask', bank)} | grep -x {own}")


def test_only_the_exceptions_go_directly_after_a_reboot_a_killed_daemon_and_a_flush_of_nftables(
    shared_bed: Bed, paris: Machine, laptop: Machine, undo: ExitStack
) -> None:
    shared_bed.router.run(f"ip address add {BANK}/32 dev lo; ip address add {BANK_6}/128 dev lo")
    undo.callback(Running(shared_bed.router, "serve", BACKUP_PORT).stop)
    laptop.write(DROP_IN, f"[Unit]\nConditionPathExists=!{KEEP_DOWN}\n[Service]\nRestart=no\n")
    undo.callback(laptop.run, f"rm -f {DROP_IN} {KEEP_DOWN}; systemctl daemon-reload")
    use_exit(laptop, paris)
    assert "resolver" in laptop.run(f"smeg-cli exit use {EXCEPTIONS}")
    wire = capture(shared_bed, laptop)
    undo.callback(wire.stop)
    backups = [f",{server},{BACKUP_PORT}" for server in (INTERNET, INTERNET_6)]
    talk_from_the_boot_on(laptop, undo, "tunnelled-root", "root", *ways_out(laptop))
    talk_from_the_boot_on(laptop, undo, "tunnelled-user", "nobody", *ways_out(laptop))
    talk_from_the_boot_on(laptop, undo, "tunnelled-queries", "nobody", ",127.0.0.53,53")
    talk_from_the_boot_on(laptop, undo, "excepted-user", "backup", *backups)

    def only_exceptions_go_directly(when: str) -> None:
        wait_until_exceptions_go_directly(laptop)
        wire.wait_for_more()
        laptop.run("systemctl is-active tunnelled-root; systemctl is-active tunnelled-user")
        leaks = [line for line in wire.lines() if not line.endswith(f" port {BACKUP_PORT}")]
        assert leaks == [], when

    only_exceptions_go_directly("at first")

    laptop.run(f"touch {KEEP_DOWN}")
    laptop.reboot()
    assert not laptop.succeeds("systemctl is-active smeg-node")
    assert not laptop.succeeds(f"{AS_BACKUP} timeout 2 getent hosts {INTERNET_NAME}")
    only_exceptions_go_directly("after a boot without the daemon")

    laptop.run(f"rm {KEEP_DOWN}; systemctl start smeg-node")
    wait_until_seen_as(laptop, paris)
    laptop.run("nft flush ruleset")
    only_exceptions_go_directly("after a flush beside the daemon")

    # systemd kills the holder of the copy too, and the daemon needs up to a second to restore the flushed table.
    laptop.eventually(f"nft list table inet {TABLE}")
    laptop.run("systemctl kill --signal=KILL smeg-node")
    laptop.eventually("systemctl is-failed smeg-node")
    only_exceptions_go_directly("after the daemon was killed")

    # Routing alone does not keep in the queries of systemd-resolved, with or without exceptions.
    laptop.run("systemctl stop tunnelled-queries; systemctl restart systemd-resolved; nft flush ruleset")
    only_exceptions_go_directly("after a flush without the daemon")
    assert laptop.run("nft list ruleset") == ""


@pytest.mark.parametrize("user", REFUSED_USERS)
def test_a_user_that_acts_for_others_or_has_no_lasting_id_is_refused_by_name_and_by_id(
    paris: Machine, laptop: Machine, undo: ExitStack, user: str
) -> None:
    use_exit(laptop, paris)
    laptop.run("systemd-run --unit=passing --property=DynamicUser=yes --property=Type=exec sleep infinity")
    undo.callback(laptop.run, "systemctl stop passing")
    user_id = laptop.run(f"id -u {user}").strip()
    before = laptop.run("ip -4 rule; ip -6 rule")
    for spelling in (user, user_id):
        refused = laptop.attempt(f"smeg-cli exit use --except user:{spelling}")
        assert refused.returncode != 0, refused.stdout
        assert REFUSED_USERS[user] in refused.stdout
    assert laptop.run("ip -4 rule; ip -6 rule") == before
