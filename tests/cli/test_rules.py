"""`smeg-cli rules` with a real daemon: two people who change the rules on one admin hear of each other."""

import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from tests.api.api_service import api_service
from tests.helpers.loopback import PROGRAMS, Daemon, daemon_factory

pytestmark = pytest.mark.slow

MINE, THEIRS = "allow: [{from: all, ports: 1}]", "allow: [{from: all, ports: 2}]"


@pytest.fixture
def admin(tmp_path: Path) -> Iterator[Daemon]:
    with daemon_factory() as make:
        daemon = make(tmp_path / "admin")
        daemon.start()
        daemon.ask("new-mesh", name="home")
        yield daemon


def test_neither_an_editor_nor_a_file_overwrites_newer_rules_unnoticed(
    admin: Daemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    rules, editor = ["--socket", str(admin.socket), "rules"], tmp_path / "editor"
    apply_theirs = shlex.join([str(PROGRAMS / "smeg-cli"), *rules, "apply", "home", "-"])
    editor.write_text(f"echo '{THEIRS}' | {apply_theirs} && echo '{MINE}' > \"$1\"")
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    edited = CliRunner(env={"VISUAL": shlex.join(["sh", str(editor)])}).invoke(main, [*rules, "edit", "home"])
    assert "the rules have changed since" in edited.stderr
    assert THEIRS in admin.ask("rules", mesh="home")["text"]
    assert [file.read_text().strip() for file in tmp_path.glob("rules-*.yaml")] == [MINE]

    applied = CliRunner().invoke(main, [*rules, "apply", "home", "-"], input=f"{MINE}\n# version: 0")
    assert applied.exit_code == 0
    assert "these rules replace version 1" in applied.stderr


def test_the_preview_begins_with_the_losses_and_counts_what_it_leaves_out(admin: Daemon) -> None:
    def allowing(first: int, count: int) -> str:
        rules = (f"{{from: '2001:db8:{at}::/48', to: all, ports: {at}}}" for at in range(first, first + count))
        return f"allow: [{', '.join(rules)}]"

    rules = ["--socket", str(admin.socket), "rules"]
    assert CliRunner().invoke(main, [*rules, "apply", "home", "-"], input=allowing(100, 22)).exit_code == 0
    lines = CliRunner().invoke(main, [*rules, "diff", "home", "-"], input=allowing(200, 25)).stdout.splitlines()
    lines = [line for line in lines if not line.startswith("warning")]
    assert [line.split()[0] for line in lines] == [*["lose"] * 20, "that", *["gain"] * 20, "that"]
    assert "20 of 22 losses" in lines[20]
    assert "20 of 25 gains" in lines[41]


def test_a_daemon_without_an_interface_says_that_it_records_no_connections(admin: Daemon) -> None:
    listed = CliRunner().invoke(main, ["--socket", str(admin.socket), "connections"])
    assert listed.exit_code == 1
    assert "are not recorded" in listed.stderr
    path = f"/api/v2/meshes/home/members/{admin.ask('status')['node']}/connections"
    with api_service(admin.socket) as api:
        assert api.refuses("GET", f"{path}?denied=true&from=192.0.2.1") == (409, "not-recorded")
        assert api.refuses("GET", f"{path}?from=nobody") == (404, "unknown-node")
