"""The messages about a first rule: the template, the preview, a lockout, and a ping that is denied."""

import json
import os
import pty

import pytest

from smeg.acl.parser import read
from smeg.cli.access.rules import _EXAMPLE
from smeg.cli.access.rules_preview import show_access
from smeg.errors import Problem
from tests.cli.commands import STEP, WHY, process, read_terminal, run

CHECKED = {"mistakes": [], "warnings": [], "changes": [], "unable": [], "moved": [], "blocks_everything": False}
DENIED = {"allowed": False, "from": "laptop", "to": "server", "services": "ssh", "mesh": STEP["mesh"], "notes": []}


def test_the_examples_of_the_template_are_valid_rules():
    reading = read(_EXAMPLE.replace("# - ", "- "))
    assert not reading.mistakes
    assert (len(read(_EXAMPLE).rules.allow), len(reading.rules.allow)) == (1, 5)


def test_the_preview_on_a_terminal_says_who_loses_and_gains_what(capsys, monkeypatch):
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    monkeypatch.setenv("NO_COLOR", "1")
    rows = [
        (True, "ada and bo", "web", "ssh"),
        (False, "all", "all", "everything"),
        (False, "cy", "db", "everything but 1"),
    ]
    show_access([dict(zip(("gained", "from", "to", "services"), row, strict=True)) for row in rows], "")
    assert capsys.readouterr().out.splitlines() == [
        "- everybody loses all access to every machine",
        "- cy loses access to db, except for 1",
        "+ ada and bo gain ssh on web",
    ]


def test_only_an_admin_gets_the_editor(daemon, tmp_path, monkeypatch):
    monkeypatch.setenv("VISUAL", f"touch {tmp_path}/opened")
    daemon.answers["rules"] = {"mesh": {"name": "home", "id": "h" * 32}, "version": 0, "text": None}
    daemon.answers["admin-list"] = {"root": False, "admins": [{"node": "n" * 52, "self": False}]}
    said = run(daemon, "rules", "edit", "home")
    assert (said.exit_code, (tmp_path / "opened").exists()) == (1, False)
    assert "not an admin of home" in said.stderr


@pytest.fixture
def applying(daemon, tmp_path, monkeypatch):
    """The arguments that apply rules which end this ssh login. The daemon only records the request."""
    login = {"client": "fd00::1", "server": "fd00::2", "port": 2222}
    daemon.answers["rules-check"] = lambda asked: {**CHECKED, "ends_connection": login.items() <= asked.items()}
    (tmp_path / "rules").write_text("allow: []")
    monkeypatch.setenv("SSH_CONNECTION", "fd00::1 40000 fd00::2 2222")
    return "rules", "apply", "home", str(tmp_path / "rules")


def trials(daemon):
    return [each.arguments.get("trial") for each in daemon.asked if each.name == "rules-apply"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "typed", "applied"),
    [
        ((), "\n", [60]),
        pytest.param((), "n\n\n", [], marks=pytest.mark.long),
        pytest.param((), "n\ny\n", [None], marks=pytest.mark.long),
        pytest.param(("--yes",), "", [None], marks=pytest.mark.long),
        pytest.param(("--confirm", "5m"), "", [300], marks=pytest.mark.long),
    ],
)
def test_a_user_whose_login_would_end_is_offered_a_rollback(daemon, applying, options, typed, applied):
    terminal, end = pty.openpty()
    os.write(terminal, typed.encode())
    with process(daemon.path, *applying, *options, stdin=end, stdout=end, stderr=end):
        os.close(end)
        shown = read_terminal(terminal)
    os.close(terminal)
    assert "end your ssh session" in shown
    assert trials(daemon) == applied


@pytest.mark.long
def test_a_script_is_warned_but_not_asked(daemon, applying):
    assert b"end your ssh session" in process(daemon.path, *applying).communicate()[1]
    assert trials(daemon) == [None]


@pytest.mark.parametrize(
    ("verdict", "is_blamed"),
    [
        (DENIED, True),
        ({**DENIED, "allowed": True}, False),
        ({**DENIED, "mesh": "another"}, False),
        (Problem("unknown-node", "that is in a bridged mesh"), False),
    ],
)
def test_a_failed_ping_blames_the_rules_only_if_they_deny_it(daemon, tmp_path, monkeypatch, verdict, is_blamed):
    (tmp_path / "ping").write_text("#!/bin/sh\nexit 1\n")
    (tmp_path / "ping").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    daemon.answers["why"] = lambda asked: verdict if asked.get("port") == "icmp" else WHY
    said, fields = run(daemon, "ping", "server"), json.loads(run(daemon, "ping", "server", "--json").stdout)
    assert said.exit_code == 1
    for text in (said.stderr, str(fields.get("notes"))):
        assert ("{from: laptop, to: server, ports: icmp}" in text) is is_blamed
