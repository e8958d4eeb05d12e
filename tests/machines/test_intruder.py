"""Code with the daemon's rights does not get root's: neither by itself, nor by the helper, nor by root's commands."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.machines.bed import Bed
from tests.machines.machine import Machine
from tests.machines.user import form_mesh, install

PYTHON = "/usr/lib/smegmesh/bin/python3"
AS_DAEMON = "setpriv --reuid=smeg-node --regid=smeg-node --clear-groups"
STATE = "/var/lib/smegmesh"
DROP_IN = "/etc/systemd/system/smeg-node.service.d/test.conf"
LYING_DAEMON = """
import os, pathlib
from actors.root_helper.privilege_separation import separate_privileges
from actors.control.edges.server import ControlServer
from smeg.edges.system.config_source import ConfigSource
from smeg.edges.system.sd_notify import READY, notify
separate_privileges(ConfigSource(None, None, os.environ), clean_up=False)
server = ControlServer(pathlib.Path("/run/smegmesh/control.sock"))
notify(READY)
while server.socket.poll(120_000):
    server.reply(server.receive()[0], {"archive": "/root/secret", "meshes": []})
"""


@pytest.fixture(scope="module")
def member(shared_bed: Bed) -> Machine:
    (made,) = shared_bed.boot("one")
    install(made)
    form_mesh(made)
    made.run("""echo "postUp: /bin/sh -c 'echo %i >/run/hook'" >>/etc/smegmesh/node.yaml""")
    return made


@pytest.fixture
def one(member: Machine) -> Machine:
    """Its daemon is stopped."""
    member.run(f"systemctl stop smeg-node; rm -f {DROP_IN}; systemctl daemon-reload; systemctl reset-failed")
    return member


def start_instead_of_daemon(machine: Machine, program: str, settings: str = "") -> None:
    machine.write("/srv/program.py", program)
    machine.write(DROP_IN, f"[Service]\nExecStart=\nExecStart={PYTHON} /srv/program.py\nRestart=no\n{settings}\n")
    machine.run("systemctl daemon-reload; systemctl start smeg-node")


def test_a_program_in_the_place_of_the_daemon_can_only_do_the_work_of_the_daemon(one: Machine) -> None:
    hosts = one.run("mkdir -p /var/spool/cron/crontabs /etc/cron.d; cat /etc/hosts")
    program = Path(__file__).with_name("intruder_program.py").read_text()
    start_instead_of_daemon(one, program, "Type=oneshot\nStandardOutput=truncate:/run/said\nStandardError=journal")
    assert json.loads(one.run("cat /run/said")) == ["write the state folder", "name a member", "run a hook"]
    assert one.run("cat /etc/hosts") == hosts + "fd00::1 web.home.smeg web # smeg-node\n"
    assert one.run("cat /run/hook") == "smeg-home\n"


def test_backup_neither_reads_nor_deletes_a_file_of_root_that_the_daemon_names(one: Machine) -> None:
    one.write("/root/secret", "secret")
    start_instead_of_daemon(one, LYING_DAEMON)
    done = one.attempt("echo passphrase | smeg-cli backup /root/backup --passphrase-file -")
    assert "cannot read /root/secret: Permission denied" in done.stdout
    one.run("test -e /root/secret; test ! -e /root/backup")


def test_root_follows_no_link_in_the_state_folder(one: Machine) -> None:
    one.run("echo passphrase | smeg-cli backup /root/good --passphrase-file -; mkdir -m 700 /srv/of-root")
    one.run(f"cd {STATE}; {AS_DAEMON} sh -c 'mv identity.key kept; ln -s /srv/of-root private'")
    try:
        for command in ("smeg-cli exit off", "smeg-cli restore /root/good --passphrase-file -", "timeout 60 smeg-node"):
            assert "Permission denied" in one.attempt(command, stdin=b"passphrase").stdout
        assert one.run("find /srv/of-root -printf '%p %u'") == "/srv/of-root root"
    finally:
        one.run(f"cd {STATE}; rm private; mv kept identity.key")


def test_root_obeys_no_configuration_that_the_daemon_has_written(one: Machine) -> None:
    one.run(f"mv /etc/smegmesh /etc/away; echo 'preUp: /bin/touch /run/obeyed' | {AS_DAEMON} tee {STATE}/node.yaml")
    try:
        assert "the user smeg-node can change that file" in one.attempt("smeg-cli service install").stdout
        one.run("test ! -e /run/obeyed")
    finally:
        one.run(f"mv /etc/away /etc/smegmesh; rm {STATE}/node.yaml")


@pytest.mark.parametrize("unit", ["smeg-exit", "nftables"])
def test_the_table_of_an_exit_is_loaded_with_the_rights_of_the_daemon(one: Machine, unit: str) -> None:
    one.run(f"""echo 'include "/srv/table.nft"' | {AS_DAEMON} tee {STATE}/exit.nft""")
    one.write("/srv/table.nft", "table inet included\n")
    for mode, is_loaded in ((600, False), (644, True)):
        one.attempt(f"nft flush ruleset; chmod {mode} /srv/table.nft; systemctl restart {unit}")
        assert one.succeeds("nft list table inet included") == is_loaded


@contextmanager
def gone_back_to_root(machine: Machine) -> Iterator[None]:
    """The steps in docs/guides/firewall.md."""
    machine.write(DROP_IN, "[Service]\nEnvironment=SMEGMESH_OWN_USER=no\nRestart=no\n")
    machine.run(f"chown -R root: {STATE}; systemctl daemon-reload")
    try:
        yield
    finally:
        machine.run(f"systemctl stop smeg-node; chown -R smeg-node: {STATE}")


@pytest.mark.parametrize("unit", ["smeg-exit", "nftables"])
def test_the_table_of_an_exit_gets_no_rights_when_root_takes_the_folder_back(one: Machine, unit: str) -> None:
    def is_loaded() -> bool:
        one.attempt(f"nft flush ruleset; systemctl reset-failed; systemctl restart {unit}")
        return one.succeeds("nft list table inet included")

    one.run(f"""echo 'include "/srv/table.nft"' | {AS_DAEMON} tee {STATE}/exit.nft""")
    one.write("/srv/table.nft", "table inet included\n")
    with gone_back_to_root(one):
        one.run("chmod 644 /srv/table.nft")
        assert is_loaded()
        one.run("chmod 600 /srv/table.nft")
        assert not is_loaded()
        one.run(f"ln -sf /srv/table.nft {STATE}/exit.nft")
        assert not is_loaded()
        one.run(f"rm {STATE}/exit.nft")


def test_a_root_daemon_follows_no_link_that_the_former_user_has_left(one: Machine) -> None:
    one.run(f"cd {STATE}; {AS_DAEMON} sh -c 'mv state.db kept; ln -s /run/made-by-root state.db'")
    with gone_back_to_root(one):
        one.attempt("systemctl start smeg-node")
        one.run("test ! -e /run/made-by-root")
        one.eventually(f"journalctl -u smeg-node | grep '{STATE}/state.db is a link'")
        one.run(f"cd {STATE}; mv kept state.db; systemctl restart smeg-node; smeg-cli members")


@pytest.mark.parametrize("unit", ["smeg-exit", "nftables"])
def test_a_table_that_is_larger_than_an_argument_may_be_is_loaded_whole(one: Machine, unit: str) -> None:
    """Linux allows 128 KiB for one argument."""
    addresses = [f"2001:db8:1111:2222:3333:4444:5555:{number:x}" for number in range(5000)]
    table = f"table inet large {{\nset many {{ type ipv6_addr; elements = {{ {', '.join(addresses)} }}; }}\n}}\n"
    one.run(f"{AS_DAEMON} tee {STATE}/exit.nft >/dev/null", stdin=table.encode())
    one.run(f"nft flush ruleset; systemctl restart {unit}; rm {STATE}/exit.nft")
    assert one.run("nft list table inet large").count("2001:db8:") == len(addresses)
