"""The command line sends the daemon the request that was typed, shows the answer, and ends with an exit status that
matches it."""

import os
import pty
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from importlib import import_module
from pathlib import Path
from pkgutil import walk_packages

import click
import orjson
import pytest
from click.testing import CliRunner

import smeg.cli
from actors.control.reports.status_cache import STATES
from smeg import __version__
from smeg.cli.daemon.service import service
from smeg.cli.main import main
from smeg.cli.sections import first_sentence, subcommands
from smeg.errors import Problem
from tests.cli.commands import ALL_COMMANDS, LONG, MADE, MEMBER, ROOT, STATUS, TOKEN, process, run
from tests.documents.vectors import vectors
from tests.helpers.canned_daemon import CannedDaemon
from tests.helpers.variations import long_cases

NOBODY = 65534
SLOW = (
    "asyncio",
    "cryptography",
    "dns",
    "hypothesis",
    "jmespath",
    "pykka",
    "smeg.config.configuration",
    "smeg.client.graph.topology",
    "smeg.cli.setup.up",
    "pyroute2",
    "rich",
    "smeg.documents.keys",
    "sqlite3",
    "ssl",
    "structlog",
    "tarfile",
    "yaml",
)


@pytest.mark.parametrize(
    ("words", "group"), [(["--help-all"], main), (["service", "--help"], service)], ids=["smeg-cli", "service"]
)
def test_the_help_lists_every_command_with_the_first_sentence_of_its_own_help(
    words: list[str], group: click.Group
) -> None:
    shown = " ".join(CliRunner().invoke(main, words, terminal_width=80).stdout.split())
    entries = [f" {name} {first_sentence(command)}" for name, command in subcommands(group).items()]
    assert [entry for entry in entries if entry not in shown] == []


def test_every_command_in_the_folder_is_in_the_table_or_in_a_group() -> None:
    modules = [import_module(each.name) for each in walk_packages(smeg.cli.__path__, "smeg.cli.")]
    defined = {each for module in modules for each in vars(module).values() if isinstance(each, click.Command)}
    groups = [each for each in defined if isinstance(each, click.Group)]
    assert defined == {main, *(command for group in groups for command in subcommands(group).values())}


def test_the_version_is_printed_without_a_daemon() -> None:
    result = CliRunner().invoke(main, ["--version"])
    assert (result.exit_code, result.stdout) == (0, f"smeg-cli, version {__version__}\n")


@pytest.mark.parametrize(
    ("typed", "command", "arguments"),
    [
        (["new-mesh", "paris", "--ipv4", "none"], "new-mesh", {"name": "paris"}),
        (["list-meshes"], "list-meshes", {}),
        (["members", "paris"], "members", {"mesh": "paris"}),
        (["members", "paris", "--state", "pruned"], "members", {"mesh": "paris", "state": ["pruned"]}),
        (
            ["members", *(f"--state={state}" for state in STATES), "paris"],
            "members",
            {"mesh": "paris", "state": list(STATES)},
        ),
        (["status"], "status", {}),
        (["plan", "paris"], "plan", {"mesh": "paris", "without": []}),
        (["plan", "paris", "--without", "a", "--without=b"], "plan", {"mesh": "paris", "without": ["a", "b"]}),
        (["routes"], "routes", {}),
        (["routes", "paris", "--offered"], "routes", {"mesh": "paris"}),
        (["why", "fd00::7"], "why", {"destination": "fd00::7"}),
        (["status", "paris"], "status", {"mesh": "paris"}),
        (["put-alias", "paris", "Web"], "put-alias", {"mesh": "paris", "alias": "Web"}),
        (["put-alias", "paris", ""], "put-alias", {"mesh": "paris", "alias": ""}),
        (["put-description", "paris", "a b"], "put-description", {"mesh": "paris", "description": "a b"}),
        (
            ["set-service", "paris", "HTTP", "--port", "80", "--text", "a=b", "--text", "c"],
            "set-service",
            {"mesh": "paris", "service": {"name": "http", "port": 80, "protocol": "tcp", "text": ["a=b", "c"]}},
        ),
        (["delete-service", "paris", "http"], "delete-service", {"mesh": "paris", "name": "http"}),
        (
            ["delete-service", "paris", "http", "--protocol", "udp"],
            "delete-service",
            {"mesh": "paris", "name": "http", "protocol": "udp"},
        ),
        (["evict", "paris", "lyon"], "evict", {"mesh": "paris", "node": "lyon", "reason": "", "with_guests": False}),
        (
            ["evict", "p", "l", "--reason", "stolen"],
            "evict",
            {"mesh": "p", "node": "l", "reason": "stolen", "with_guests": False},
        ),
    ],
)
def test_each_command_sends_its_arguments_to_the_daemon(
    daemon: CannedDaemon, typed: list[str], command: str, arguments: dict[str, object]
) -> None:
    daemon.answers[command] = {"healthy": True}
    result = run(daemon, *typed)
    assert (result.exit_code, daemon.asked[-1].name, daemon.last()) == (0, command, arguments)


@pytest.mark.parametrize("option", ["--name", "--mesh"])
def test_an_invalid_name_is_refused_before_anything_is_started(daemon: CannedDaemon, option: str) -> None:
    result = run(daemon, "up", option, "Büro PC")
    assert (result.exit_code, daemon.asked) == (2, [])
    assert f"'{option}': it is 'Büro PC' (did you mean büro-pc?)" in result.stderr


@pytest.mark.parametrize("command", ["grant paris web", "revoke paris web", "invite paris"])
@pytest.mark.parametrize(("typed", "meant"), [("tag:server", "server"), ("TAG:Büro", "büro"), ("a:b", "a-b")])
def test_a_tag_written_as_in_rules_is_refused_with_its_bare_name(
    daemon: CannedDaemon, command: str, typed: str, meant: str
) -> None:
    result = run(daemon, *command.split(), "--tag", typed)
    assert (result.exit_code, daemon.asked) == (2, [])
    assert f"(did you mean {meant}?)" in result.stderr


def test_a_prefix_with_an_address_in_it_is_refused_with_the_one_that_was_meant(daemon: CannedDaemon) -> None:
    for written, meant in (("10.0.0.7/8", "10.0.0.0/8"), ("2001:db8::7/32", "2001:db8::/32")):
        result = run(daemon, "invite", "paris", "--prefix", written)
        assert (result.exit_code, daemon.asked) == (2, [])
        assert f"did you mean {meant}?" in result.stderr


def test_the_valid_choices_are_listed_on_one_line() -> None:
    assert "Choose from: bash, zsh, fish\n" in CliRunner().invoke(main, ["completion"]).stderr


def test_a_user_who_cannot_start_the_daemon_gets_no_configuration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    monkeypatch.setattr("smeg.cli.setup.daemon_options.daemon_answers", lambda _: False)
    result = CliRunner().invoke(main, ["up"])
    assert (result.exit_code, list(tmp_path.iterdir())) == (1, [])
    assert "sudo smeg-cli up" in result.stderr


@pytest.mark.slow_variations
@pytest.mark.parametrize("stopped", [True, False])
def test_a_user_at_a_terminal_can_stop_the_removal_of_the_last_admin(daemon: CannedDaemon, stopped: bool) -> None:
    daemon.answers["parting"] = {"losses": [{"code": "last-admin", "message": "the only admin", "hint": "add one"}]}
    daemon.answers["leave-mesh"] = {}
    pause = (
        f"from smeg.cli.membership import removal_warnings as w; w.CANCEL_WINDOW_SECONDS = {LONG if stopped else 0.01}"
    )
    terminal, end = pty.openpty()
    try:
        with process(daemon.path, "leave-mesh", "paris", setup=pause, stdin=end, start_new_session=True) as leaving:
            assert leaving.stderr is not None
            warning = b""
            while b"Ctrl-C" not in warning:
                warning += leaving.stderr.read(1) or pytest.fail(f"no warning: {warning!r}")
            if stopped:
                leaving.send_signal(signal.SIGINT)
            leaving.communicate(timeout=LONG)
    finally:
        os.close(end)
        os.close(terminal)
    assert b"the only admin" in warning
    assert (leaving.returncode != 0) is stopped
    assert all(each.name != "leave-mesh" for each in daemon.asked) is stopped


@pytest.mark.parametrize("typed", ["leave-mesh paris", "evict paris lyon --yes"])
def test_a_script_that_removes_the_last_admin_is_only_warned(daemon: CannedDaemon, typed: str) -> None:
    daemon.answers["parting"] = {"losses": [{"code": "last-admin", "message": "the only admin", "hint": "add one"}]}
    daemon.answers["leave-mesh"] = daemon.answers["evict"] = {}
    done = run(daemon, *typed.split())
    assert (done.exit_code, "the only admin" in done.stderr) == (0, True)


@pytest.mark.parametrize(
    "where", [["--json", "list-meshes"], ["list-meshes", "--json"], ["--json", "list-meshes", "--json"]]
)
def test_json_may_stand_before_and_after_the_command(daemon: CannedDaemon, where: list[str]) -> None:
    daemon.answers["list-meshes"] = {"meshes": [], "later": 1}
    assert orjson.loads(run(daemon, *where).stdout) == {"meshes": [], "later": 1}


@pytest.mark.parametrize(
    "typed",
    ["new-mesh a --ipv4 none", "join-mesh -", "leave-mesh a", "list-meshes", "members a", "status", "status a",
     "evict a b"],
)  # fmt: skip
def test_every_command_prints_the_daemons_answer_as_json(daemon: CannedDaemon, typed: str) -> None:
    answer = {"healthy": True, "own": ["words"]}
    daemon.answers["status"] = STATUS
    daemon.answers[typed.split()[0]] = answer
    result = run(daemon, *typed.split(), "--json", stdin=TOKEN)
    assert result.exit_code == 0
    assert orjson.loads(result.stdout).items() >= answer.items()


@pytest.mark.parametrize(("healthy", "expected"), [(True, 0), (False, 3), (None, 3)])
@pytest.mark.parametrize("flags", [[], ["--json"]])
def test_the_exit_status_of_status_shows_health(
    daemon: CannedDaemon, healthy: bool | None, expected: int, flags: list[str]
) -> None:
    daemon.answers["status"] = {**STATUS, "healthy": healthy}
    assert run(daemon, "status", *flags).exit_code == expected


def test_a_problem_goes_to_standard_error_with_its_hint(daemon: CannedDaemon) -> None:
    daemon.answers["members"] = Problem("unknown-mesh", "no mesh is called\x07 x\nat all", "see list-meshes")
    result = run(daemon, "members", "x")
    assert result.exit_code == 1
    assert result.stdout == ""
    assert result.stderr == "error: no mesh is called\\x07 x\n     : at all\nhint: see list-meshes\n"


def test_a_problem_is_an_object_on_standard_output_with_json(daemon: CannedDaemon) -> None:
    daemon.answers["members"] = Problem("unknown-mesh", "no mesh is called x", "see list-meshes")
    result = run(daemon, "members", "x", "--json")
    error = {"code": "unknown-mesh", "message": "no mesh is called x", "hint": "see list-meshes"}
    assert (result.exit_code, orjson.loads(result.stdout)) == (1, {"error": error})
    assert result.stderr.startswith("error: no mesh is called x\n")


@pytest.mark.parametrize(
    "typed",
    [
        "", "bogus", "evict", "members a b", "status --bogus", "invite a --uses 0", "invite a --expires 5",
        "invite a --expires 0s", "invite a --expires 1:30", "invite a --role boss", "invite a --prefix 10.0.0.7/8",
        "invite a --prefix 2001:db8::1/32", "new-mesh a b", "--timeout 0 status", "members a --state dead",
        "--timeout nan status",
    ],
)  # fmt: skip
def test_wrong_usage_is_status_2_and_the_daemon_is_not_asked(daemon: CannedDaemon, typed: str) -> None:
    result = run(daemon, *typed.split())
    assert (result.exit_code, daemon.asked, result.stdout) == (2, [], "")
    assert result.stderr
    result = run(daemon, "--json", *(typed.split() or ["evict"]))
    assert orjson.loads(result.stdout)["error"]["code"] == "usage"


@pytest.mark.parametrize("command", [[], *([name] for name in ALL_COMMANDS)])
def test_help_is_there_for_every_command_without_a_daemon(command: list[str], path: Path) -> None:
    result = CliRunner().invoke(main, ["--socket", str(path), *command, "--help"])
    assert result.exit_code == 0
    assert "--json" in result.stdout


@pytest.mark.parametrize(
    ("word", "meant"),
    [("start", "up"), ("phone", "device add NAME"), ("help", "--help"), ("docter", "doctor")],
)
def test_typos_and_commands_of_other_programs_get_a_suggestion(word: str, meant: str) -> None:
    result = CliRunner().invoke(main, [word])
    assert result.exit_code == 2
    assert re.search(rf"Did you mean ('{meant}'|`(sudo )?smeg-cli {meant}`)\?", result.stderr)
    assert CliRunner().invoke(main, [*meant.split(), "--help"]).exit_code == 0


def test_a_typo_in_a_command_of_service_gets_a_suggestion() -> None:
    result = CliRunner().invoke(main, ["service", "instal"])
    assert (result.exit_code, result.stderr.count("Did you mean 'install'")) == (2, 1)


@pytest.mark.parametrize("typed", ["members x", "members x --json", "bogus", "join-mesh /nonexistent/token", "watch"])
def test_every_error_says_what_to_do_next(daemon: CannedDaemon, typed: str) -> None:
    daemon.answers["members"] = daemon.answers["events"] = Problem("odd", "something is odd", "")
    result = run(daemon, *typed.split())
    assert result.exit_code in (1, 2)
    assert re.search(r"^hint: \S", result.stderr, re.MULTILINE)


@pytest.mark.slow
def test_a_daemon_that_is_down_is_reported_without_a_traceback(path: Path) -> None:
    with process(path, "status", "--json") as asking:
        out, err = asking.communicate(timeout=LONG)
    assert asking.returncode == 1
    assert orjson.loads(out)["error"]["code"] == "daemon-not-running"
    assert err.decode().splitlines()[1].replace("sudo ", "").startswith("hint: start it with `smeg-cli up`")


def test_the_option_timeout_limits_the_wait(daemon: CannedDaemon) -> None:
    daemon.answers["status"] = None
    result = run(daemon, "status", "--timeout", "0.05", "--json")
    assert (result.exit_code, orjson.loads(result.stdout)["error"]["code"]) == (1, "timeout")


@pytest.mark.slow
def test_an_interrupt_ends_quietly(daemon: CannedDaemon) -> None:
    daemon.answers["status"] = None
    with process(daemon.path, "status") as asking:
        assert daemon.heard.wait(LONG)
        asking.send_signal(signal.SIGINT)
        out, err = asking.communicate(timeout=LONG)
    assert (asking.returncode, out, err.strip()) == (130, b"", b"")


@pytest.mark.slow
@pytest.mark.parametrize("typed", ["status", "status --json", *long_cases("members paris --json")])
def test_a_pipe_that_nobody_reads_ends_quietly(daemon: CannedDaemon, typed: str) -> None:
    daemon.answers |= {"status": STATUS}
    reading, writing = os.pipe()
    os.close(reading)
    with process(daemon.path, *typed.split(), stdout=writing) as asking:
        os.close(writing)
        _, err = asking.communicate(timeout=LONG)
    assert asking.returncode == 1
    assert b"Traceback" not in err
    assert b"BrokenPipe" not in err


@pytest.mark.slow
@pytest.mark.parametrize("typed", ["status", "members paris", "--help", "service --help"])
def test_the_most_frequent_commands_import_nothing_slow(daemon: CannedDaemon, typed: str) -> None:
    daemon.answers |= {"status": STATUS, "members": {"members": [MEMBER]}}
    setup = "import atexit, sys; atexit.register(lambda: print(*sys.modules))"
    with process(daemon.path, *typed.split(), setup=setup) as running:
        out, _ = running.communicate(timeout=LONG)
    imported = set(out.decode().splitlines()[-1].split())
    assert running.returncode == 0
    assert "smeg.cli.main" in imported
    assert not imported & set(SLOW)


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become somebody else")
def test_a_user_asks_the_daemon_in_its_own_runtime_folder() -> None:
    script = """
import os, sys
from pathlib import Path
from smeg.edges.control import default_socket
os.setuid(int(sys.argv[1]))
print(default_socket())
"""
    folder = Path(tempfile.mkdtemp(prefix="smeg-cli-"))
    try:
        folder.chmod(0o755)
        (folder / "smegmesh").mkdir(mode=0o755)
        (folder / "smegmesh" / "control.sock").touch()
        environment = {**os.environ, "XDG_RUNTIME_DIR": str(folder), "HOME": "/nonexistent"}
        command = [sys.executable, "-c", script, str(NOBODY)]
        done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=True)
        assert done.stdout.strip() == str(folder / "smegmesh" / "control.sock")
    finally:
        shutil.rmtree(folder)


@pytest.mark.parametrize(
    ("typed", "limit"),
    [
        ("rules apply paris /dev/null --confirm 25h", "1d"),
        ("exit off --for 2d", "1d"),
        ("rotate-key paris --overlap 31d", "30d"),
        ("invite paris --expires 9999d", "3650d"),
        ("admin remove paris web --undo 9999d", "3650d"),
        ("export paris --static phone --expires 9999d", "3650d"),
    ],
)
def test_a_duration_that_is_too_long_is_named_as_it_was_typed(daemon: CannedDaemon, typed: str, limit: str) -> None:
    result = run(daemon, *typed.split())
    assert (result.exit_code, daemon.asked) == (1, [])
    assert result.stderr == f"error: {' '.join(typed.split()[-2:])} is too long\nhint: give at most {limit}\n"


@pytest.mark.parametrize("is_member", [False, True])
def test_an_expired_token_shows_a_wrong_clock_only_if_a_peer_accepted_it(daemon: CannedDaemon, is_member: bool) -> None:
    daemon.answers |= {"join-mesh": {**MADE, "already": is_member}, "list-meshes": {"meshes": []}}
    daemon.answers["status"] = STATUS
    done = run(daemon, "join-mesh", "-", stdin=vectors("internals/formats.md", "token")["text"])
    assert done.exit_code == 0, done.stderr
    assert ("clock" in done.stderr) is not is_member
