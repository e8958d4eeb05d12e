"""The commands in messages work when they are pasted, with `sudo` only if this user needs it."""

import os
from collections import defaultdict

import pytest

from smeg.cli.daemon import service_start
from smeg.cli.setup.up import _show_next_steps
from smeg.cli.sudo import with_sudo_in_text
from smeg.client.doctor.port_check import firewall_of_commands
from tests.cli.commands import run
from tests.helpers.canned_daemon import CannedDaemon

ROOT, USER = 0, 1000
FIREWALL = "open it with `ufw allow 51800/tcp && ufw allow 51820/udp`"


@pytest.mark.parametrize(
    ("uid", "by_sudo", "text", "shown"),
    [
        (ROOT, False, FIREWALL, FIREWALL),
        (ROOT, False, "see `smeg-cli status`", "see `smeg-cli status`"),
        (ROOT, False, "set it with `sudo date -s '+5 seconds'`", "set it with `date -s '+5 seconds'`"),
        (ROOT, True, "see `smeg-cli status`", "see `sudo smeg-cli status`"),
        (ROOT, True, FIREWALL, "open it with `sudo ufw allow 51800/tcp && sudo ufw allow 51820/udp`"),
        (
            USER,
            False,
            "`timedatectl set-ntp true || apt install x`",
            "`sudo timedatectl set-ntp true || sudo apt install x`",
        ),
        (USER, False, "see `smeg-cli status`", "see `smeg-cli status`"),
        (USER, False, "start it with `smeg-cli up`", "start it with `sudo smeg-cli up`"),
        (USER, False, "run `smeg-cli upgrade web`", "run `smeg-cli upgrade web`"),
        (USER, False, "such as `sudo smeg-cli up`", "such as `sudo smeg-cli up`"),
        (USER, False, "chmod 600 /etc/key", "sudo chmod 600 /etc/key"),
        (USER, False, "chown -h root /etc/smeg", "sudo chown -h root /etc/smeg"),
        (USER, False, "chmod has left the mesh", "chmod has left the mesh"),
        (USER, False, "run `sudo make install`", "run `sudo make install`"),
        (ROOT, True, "run `sudo wireguard-go -f test0`", "run `sudo wireguard-go -f test0`"),
        (ROOT, True, "install a newer one", "install a newer one"),
        (ROOT, True, "install nftables: `apt install nftables`", "install nftables: `sudo apt install nftables`"),
        (ROOT, True, "date has left the mesh", "date has left the mesh"),
        (ROOT, True, "`nft` is missing", "`nft` is missing"),
        (USER, True, "set `role: client`, or use `wg`", "set `role: client`, or use `wg`"),
    ],
)
def test_sudo_is_added_where_this_user_needs_it(
    monkeypatch: pytest.MonkeyPatch, uid: int, by_sudo: bool, text: str, shown: str
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: uid)
    monkeypatch.delenv("SUDO_USER", raising=False)
    if by_sudo:
        monkeypatch.setenv("SUDO_USER", "ada")
    assert with_sudo_in_text(text) == shown


def test_a_firewall_has_its_usual_name_and_a_hint_if_rules_do_not_persist() -> None:
    assert firewall_of_commands(["ufw allow 51800/tcp", "ufw allow 51820/udp"]) == ("ufw", "")
    name, kept = firewall_of_commands(["ip6tables-legacy -I INPUT -j ACCEPT", "iptables -I INPUT -j ACCEPT"])
    assert (name, kept.partition(",")[0]) == ("iptables", "to keep the firewall rules")


def test_up_names_two_firewalls_in_one_sentence(capsys: pytest.CaptureFixture[str]) -> None:
    result = defaultdict(str, closed=["ufw allow 51820/udp", "nft insert rule inet filter input accept"])
    _show_next_steps(result, wants_invite=False, ask=None)
    assert "This machine runs ufw and nftables." in "".join(capsys.readouterr())


@pytest.fixture
def under_sudo(daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch) -> None:
    """The daemon has to start first, so that its socket admits the real user."""
    monkeypatch.setattr(os, "geteuid", lambda: ROOT)
    monkeypatch.setenv("SUDO_USER", "ada")


@pytest.mark.usefixtures("under_sudo")
def test_service_allow_names_commands_without_sudo(daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch) -> None:
    # These would change the accounts and the services of the host that runs the test.
    monkeypatch.setattr(service_start, "add_to_group", lambda *_: None)
    monkeypatch.setattr(service_start, "admit_group", lambda *_: None)
    daemon.answers["status"] = {}
    said = run(daemon, "service", "allow", "ada").stderr
    assert "without sudo" in said
    assert "sudo smeg-cli" not in said


@pytest.mark.usefixtures("under_sudo")
def test_the_command_for_the_invited_machine_has_sudo(daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch) -> None:
    created = {"warnings": [], "guest": False}
    monkeypatch.setattr("smeg.cli.membership.invite.new_join_code", lambda *_: ("7-amber-fox", created, ""))
    assert "on the other machine: sudo smeg-cli up " in run(daemon, "invite", "paris", "--code").stderr
