"""Tokens and codes: how invitations are printed or written to files, and where `join-mesh` reads them from."""

import os
import pty
import select
import stat
from pathlib import Path

import orjson
import pytest
from click.testing import CliRunner

from smeg import __version__
from smeg.cli.main import main
from smeg.errors import Problem
from tests.cli.commands import LONG, MADE, TOKEN, process, read_terminal, run
from tests.documents.vectors import vectors
from tests.helpers.canned_daemon import CannedDaemon

JOINS = {"status": {"notes": []}, "join-mesh": MADE}


def test_an_invitation_is_by_default_for_one_machine_and_one_day(daemon: CannedDaemon) -> None:
    daemon.answers["invite"] = {"token": TOKEN}
    assert run(daemon, "invite", "paris").exit_code == 0
    arguments = {"mesh": "paris", "uses": 1, "expires": 86400, "prefixes": [], "exit": False}
    assert daemon.last() == {**arguments, "tags": []}


def test_an_invitation_has_every_limit_that_was_typed(daemon: CannedDaemon) -> None:
    daemon.answers["invite"] = {"token": TOKEN}
    limits = ["--uses", "3", "--expires", "10m", "--role", "client", "--exit"]
    assert run(daemon, "invite", "paris", *limits, "--prefix", "fd01::/16", "--prefix", "2001:DB8::/32").exit_code == 0
    prefixes = ["fd01::/16", "2001:db8::/32"]
    arguments = {"mesh": "paris", "uses": 3, "expires": 600, "role": "client", "prefixes": prefixes, "exit": True}
    assert daemon.last() == {**arguments, "tags": []}


def test_the_token_is_alone_on_standard_output(daemon: CannedDaemon) -> None:
    daemon.answers["invite"] = {"token": TOKEN}
    result = run(daemon, "invite", "paris")
    assert result.stdout == f"{TOKEN}\n"
    assert "smeg-cli up FILE`" in result.stderr
    assert TOKEN not in result.stderr
    assert orjson.loads(run(daemon, "invite", "paris", "--json").stdout) == {"token": TOKEN, "changed": True}
    assert run(daemon, "invite", "paris", "--output", "-").stdout == f"{TOKEN}\n"


def test_an_invitation_names_the_accepted_domains_that_have_records(daemon: CannedDaemon) -> None:
    rows = [{"name": name} for name in ("wiki.corp.example", "www.bank.example", "shop.example.org")]
    daemon.answers["list-names"] = {"names": rows, "accepted": ["corp.example", "org", "unused.example"]}
    daemon.answers["invite"] = {"token": TOKEN}
    assert "smeg-cli up FILE --accept-names corp.example`" in run(daemon, "invite", "paris").stderr
    assert "smeg-cli up FILE`" in run(daemon, "invite", "paris", "--no-names").stderr
    daemon.answers["invite"] = {"token": TOKEN, "guest": True}
    daemon.answers["guest-filters"] = {}
    assert "smeg-cli up FILE`" in run(daemon, "invite", "paris").stderr


@pytest.mark.parametrize("command", ["join-mesh", "up"])
@pytest.mark.parametrize("domain", ["com", ".", "a b", "home.smeg"])
def test_a_bad_domain_is_refused_before_joining(daemon: CannedDaemon, command: str, domain: str) -> None:
    result = run(daemon, command, TOKEN, "--accept-names", "corp.example", "--accept-names", domain)
    assert (result.exit_code, daemon.asked) == (2, [])
    assert "domain" in result.stderr


@pytest.mark.parametrize("token", ["", " \n"])
def test_up_with_an_empty_token_creates_no_mesh(daemon: CannedDaemon, monkeypatch, token: str) -> None:
    monkeypatch.setenv("SMEG_TOKEN", token)
    status = {"node": "n" * 52, "name": "job", "version": __version__, "meshes": [], "problems": [], "notes": []}
    daemon.answers |= {"status": status, "list-meshes": {"meshes": []}}
    result = run(daemon, "up", "--no-invite")
    assert result.exit_code == 1
    assert "SMEG_TOKEN is set, but empty" in result.stderr
    assert "new-mesh" not in str(daemon.asked)


def test_an_invitation_says_its_limits_and_how_to_cancel_it(daemon: CannedDaemon) -> None:
    daemon.answers["invite"] = {"token": TOKEN, "id": "k3n5dzyt"}
    said = run(daemon, "invite", "paris", "--uses", "3", "--expires", "90m").stderr
    assert "secret: 3 machines can join with it, and it expires in 1h30m" in said
    assert "`smeg-cli cancel-token paris k3n5dzyt`" in said


def test_the_token_goes_to_a_private_file_and_nowhere_else(daemon: CannedDaemon, tmp_path: Path) -> None:
    daemon.answers["invite"] = {"token": TOKEN}
    file = tmp_path / "token"
    result = run(daemon, "invite", "paris", "--output", str(file))
    assert result.exit_code == 0
    assert (file.read_text(), stat.S_IMODE(file.stat().st_mode)) == (f"{TOKEN}\n", 0o600)
    assert result.stdout == ""
    assert TOKEN not in result.stderr
    result = run(daemon, "invite", "paris", "--output", str(tmp_path / "other"), "--json")
    assert orjson.loads(result.stdout) == {"file": str(tmp_path / "other"), "changed": True}


def test_a_file_that_exists_gets_no_token_and_no_invitation_is_wasted(daemon: CannedDaemon, tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("precious")
    result = run(daemon, "invite", "paris", "--output", str(file))
    assert (result.exit_code, file.read_text(), daemon.asked) == (1, "precious", [])
    (tmp_path / "link").symlink_to(tmp_path / "elsewhere")
    assert run(daemon, "invite", "paris", "--output", str(tmp_path / "link")).exit_code == 1
    assert run(daemon, "invite", "paris", "--output", str(tmp_path / "no" / "folder")).exit_code == 1


@pytest.mark.parametrize("answer", [Problem("no-endpoint", "nobody could dial"), {"token": "\x1b]0;x"}])
def test_a_failed_invitation_leaves_no_file(
    daemon: CannedDaemon, tmp_path: Path, answer: Problem | dict[str, object]
) -> None:
    daemon.answers["invite"] = answer
    assert run(daemon, "invite", "paris", "--output", str(tmp_path / "token")).exit_code == 1
    assert not (tmp_path / "token").exists()


def test_a_node_without_an_address_wastes_no_invitation_on_a_code(daemon: CannedDaemon) -> None:
    daemon.answers["invite"] = {"token": TOKEN}
    daemon.answers["members"] = {"members": [{"name": "one", "self": True, "endpoints": []}]}
    result = run(daemon, "invite", "paris", "--code", "--json")
    assert orjson.loads(result.stdout)["error"]["code"] == "no-endpoint"
    assert daemon.last() == {"mesh": "paris"}
    assert "invite" not in [command.name for command in daemon.asked]


def last_join(daemon: CannedDaemon) -> object:
    return [command.arguments for command in daemon.asked if command.name == "join-mesh"][-1]


def test_joining_takes_the_token_from_a_file_or_from_standard_input(daemon: CannedDaemon, tmp_path: Path) -> None:
    daemon.answers |= JOINS
    broken = f"  {TOKEN[:50]}\r\n{TOKEN[50:]}\n"
    (tmp_path / "token").write_text(broken)
    for result in (run(daemon, "join-mesh", str(tmp_path / "token")), run(daemon, "join-mesh", "-", stdin=broken)):
        assert result.exit_code == 0
        assert "paris" in result.stdout
        assert last_join(daemon) == {"token": TOKEN}
    assert [command.name for command in daemon.asked].count("join-mesh") == 2


@pytest.mark.parametrize("typed", [TOKEN, f" {TOKEN[:50]}\r\n{TOKEN[50:]}\n"], ids=["whole", "wrapped"])
def test_a_token_as_an_argument_joins_with_a_warning_and_is_not_repeated(daemon: CannedDaemon, typed: str) -> None:
    daemon.answers |= JOINS
    result = run(daemon, "join-mesh", typed, "--json")
    assert (result.exit_code, last_join(daemon)) == (0, {"token": TOKEN})
    assert "shell's history" in result.stderr
    assert TOKEN[6:26] not in result.output


@pytest.mark.parametrize("typed", [[TOKEN], ["join-mesh", "a", TOKEN], ["status", "--timeout", TOKEN]])
def test_a_token_as_another_argument_is_not_repeated(daemon: CannedDaemon, typed: list[str]) -> None:
    result = run(daemon, "--json", *typed)
    assert result.exit_code == 2
    assert TOKEN[6:] not in result.output


def test_a_file_called_like_a_token_is_read(
    daemon: CannedDaemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    daemon.answers |= JOINS
    (tmp_path / "smeg1.token").write_text(TOKEN)
    monkeypatch.chdir(tmp_path)
    assert run(daemon, "join-mesh", "smeg1.token").exit_code == 0


@pytest.mark.parametrize("content", [b"", b" \n", b"\xff\xfe", "smeg1.\u00e4".encode(), b"a" * 40000, b"smeg1.\0\xff"])
def test_a_malformed_token_is_refused_without_the_daemon(daemon: CannedDaemon, content: bytes) -> None:
    result = run(daemon, "join-mesh", "-", stdin=content)
    assert (result.exit_code, daemon.asked) == (1, [])
    assert result.stderr.startswith("error: ")


def test_a_token_file_that_is_not_there_is_named(daemon: CannedDaemon, tmp_path: Path) -> None:
    result = run(daemon, "join-mesh", str(tmp_path / "nothing"))
    assert result.exit_code == 1
    assert str(tmp_path / "nothing") in result.stderr
    assert "7-amber-fox@" in result.stderr, "the hint shows an example of a code"
    assert run(daemon, "join-mesh", str(tmp_path)).exit_code == 1


def test_a_code_is_not_used_up_where_no_daemon_can_take_its_token(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    used: list[object] = []
    monkeypatch.setattr("smeg.client.joining.fetch_token", used.append)
    for command in ("join-mesh", "up"):
        result = CliRunner().invoke(main, ["--socket", str(path), command, "7-amber-fox@192.0.2.1"])
        assert (result.exit_code, used) == (1, [])
        assert "smeg-node is not running" in result.stderr


def test_without_a_file_and_a_terminal_there_is_nothing_to_read(daemon: CannedDaemon) -> None:
    result = run(daemon, "join-mesh", stdin=TOKEN)
    assert (result.exit_code, daemon.asked) == (2, [])


REAL_TOKEN = vectors("internals/formats.md", "token")["text"]
QUOTED_MAIL = "".join(f"> {REAL_TOKEN[at : at + 76]}\n" for at in range(0, len(REAL_TOKEN), 76)) + "-- \nJo\n"


@pytest.mark.slow
@pytest.mark.parametrize(("pasted", "token"), [(f"{TOKEN}\n", TOKEN), (QUOTED_MAIL, REAL_TOKEN)], ids=["line", "mail"])
def test_a_pasted_token_is_not_shown_and_nothing_is_left_for_the_shell(
    daemon: CannedDaemon, pasted: str, token: str
) -> None:
    daemon.answers |= {"list-meshes": {"meshes": []}, **JOINS}
    terminal, end = pty.openpty()
    try:
        # In a session of its own, the process has no /dev/tty to read from instead.
        with process(daemon.path, "join-mesh", stdin=end, start_new_session=True) as joining:
            assert joining.stderr is not None
            prompt = b""
            while not prompt.endswith(b": "):
                prompt += joining.stderr.read(1) or pytest.fail(f"no prompt: {prompt!r}")
            os.write(terminal, pasted.encode())
            out, err = joining.communicate(timeout=LONG)
        assert joining.returncode == 0, err
        assert last_join(daemon) == {"token": token}
        assert not select.select([end], [], [], 0)[0]
        os.close(end)
        assert token[6:40] not in (out + err).decode() + read_terminal(terminal)
    finally:
        os.close(terminal)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le"])
def test_a_token_file_may_have_any_encoding(daemon: CannedDaemon, tmp_path: Path, encoding: str) -> None:
    daemon.answers |= JOINS
    (tmp_path / "token").write_bytes(f'{{"token": "{TOKEN}"}}\r\n'.encode(encoding))
    assert run(daemon, "join-mesh", str(tmp_path / "token")).exit_code == 0
    assert last_join(daemon) == {"token": TOKEN}
