"""The root key leaves its machine as a recovery code, which only a terminal shows, and which commands ask for."""

import re
import signal
import subprocess
from base64 import b64decode
from itertools import count

import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from smeg.documents.recovery_codes import read_code, write_code
from tests.cli.commands import LONG, process
from tests.cli.conversation import CODE, conversation
from tests.helpers.loopback import daemon_factory, spellings
from tests.helpers.nodes import wait_for

pytestmark = pytest.mark.slow

OTHER_CODE = write_code(bytes(32))
IMPATIENT = "import smeg.cli.access.recovery_code as code; code.ANSWER_SECONDS = code.PIPE_SECONDS = 0.2"
_numbers = count()


@pytest.fixture(scope="module")
def daemons(tmp_path_factory):
    folder = tmp_path_factory.mktemp("code")
    with daemon_factory() as make:
        made = make(folder / "laptop"), make(folder / "web")
        for each in made:
            each.launch()
        wait_for("both answer", lambda: all(each.answers() for each in made), 20)
        yield made


@pytest.fixture
def laptop(daemons):
    return daemons[0]


@pytest.fixture
def mesh():
    return f"mesh{next(_numbers):02}"


def key_file(daemon, mesh):
    return daemon.state / "meshes" / daemon.meshes()[mesh]["id"] / "root.key"


def code_of(daemon, mesh):
    return write_code(b64decode(key_file(daemon, mesh).read_text()))


def files_with(code, *daemons):
    secrets = {*spellings(read_code(code)), code.encode()}
    files = (path for daemon in daemons for path in daemon.folder.rglob("*") if path.is_file())
    return [path for path in files if any(secret in path.read_bytes() for secret in secrets)]


def shows_part_of(code, text):
    return any(code[at : at + 9] in text for at in range(len(code) - 8))


def hints_about(daemon, mesh):
    return " ".join(note["hint"] for note in daemon.ask("status")["notes"] if mesh in note["message"])


def without_root_key(daemon, mesh):
    daemon.ask("new-mesh", name=mesh)
    code = code_of(daemon, mesh)
    daemon.ask("root-exported", mesh=mesh)
    daemon.ask("root-forget", mesh=mesh)
    return code


def test_the_key_is_deleted_only_when_the_erased_code_has_come_back(laptop, mesh):
    with conversation(laptop, f"new-mesh {mesh}", columns=30) as user:
        code = user.expect(CODE)
        assert mesh in user.screen().partition("Ifthismachine")[0], "the command's own output stays visible"
        user.answer("", "\n")
        user.expect(r"paste\s+it")
        assert not shows_part_of(code, user.screen())
        user.answer("", f"{OTHER_CODE}\n")
        user.answer(CODE, "\n")
        user.answer(r"paste\s+it", f"{code[:-1]}\n")
        assert user.answer(CODE, "\n") == code
        assert files_with(code, laptop) == [key_file(laptop, mesh)]
        user.answer(r"paste\s+it", f"oops\x15{code[:35].upper()}x\x7f\n{code[35:]}\n")
        assert user.end() == 0
    assert not shows_part_of(code, user.screen().lower())
    assert re.search(f"{mesh}.*anothermesh.*has55.*thecodeisnolonger", user.screen())
    assert files_with(code, laptop) == []
    assert hints_about(laptop, mesh) == ""
    assert laptop.invite(mesh)
    assert laptop.refuses("recovery-code", mesh).code == "no-root-key"


@pytest.mark.parametrize(
    ("way", "terminal"),
    [
        ("Ctrl-C", {"columns": 73}),
        ("silence", {"setup": IMPATIENT, "term": "dumb"}),
        *(
            pytest.param(way, {"columns": columns}, marks=pytest.mark.long)
            for way, columns in (("Enter", 80), ("Ctrl-D", 72), ("Ctrl-Z", 10), ("SIGTERM", 36))
        ),
    ],
)
def test_skipping_erases_the_code_and_keeps_the_key_and_the_mesh(laptop, mesh, way, terminal):
    with conversation(laptop, f"new-mesh {mesh}", **terminal) as user:
        keys = {"Ctrl-C": "\x03", "Ctrl-D": "\x04", "Ctrl-Z": "\x1a", "Enter": "\n"}
        code = user.answer(CODE, keys.get(way, ""))
        if way == "Enter":
            user.answer("paste it", "\n")
        if way == "SIGTERM":
            user.command.send_signal(signal.SIGTERM)
        assert user.end() == 0
    assert not shows_part_of(code, user.screen())
    assert "smeg-clirecovery-code" in user.screen()
    assert files_with(code, laptop) == [key_file(laptop, mesh)]
    assert "`smeg-cli recovery-code " in hints_about(laptop, mesh)


@pytest.mark.long
@pytest.mark.parametrize(("options", "terminal"), [("--json", {}), ("", {"term": "dumb", "columns": 73})])
def test_json_and_a_terminal_that_cannot_erase_get_no_code(laptop, mesh, options, terminal):
    with conversation(laptop, f"new-mesh {mesh} {options}", **terminal) as user:
        assert user.end() == 0
    assert not shows_part_of(code_of(laptop, mesh), user.output)


def test_without_a_terminal_status_asks_for_the_command_even_after_a_backup(laptop, mesh, tmp_path):
    made = CliRunner().invoke(main, ["--socket", str(laptop.socket), "new-mesh", mesh, "--ipv4", "none"])
    code = code_of(laptop, mesh)
    assert (made.exit_code, shows_part_of(code, made.output)) == (0, False)
    assert laptop.refuses("recovery-code", mesh).code == "no-terminal"
    laptop.ask("backup-written", meshes=laptop.ask("backup")["meshes"])
    assert "`smeg-cli recovery-code " in hints_about(laptop, mesh)
    assert laptop.ask("status")["healthy"]

    key = key_file(laptop, mesh)
    left = key.parent.with_name(f"{key.parent.name}.left-1")
    before_restore = laptop.state / "copy-1/meshes" / key.parent.name
    for copy in (key.with_name("root.key.damaged-1"), left / key.name, before_restore / key.name):
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(key.read_bytes())
    with conversation(laptop, f"recovery-code {mesh}") as user:
        user.answer(CODE, "\n")
        laptop.ask("backup")  # Its archive stays, as if the command had been killed.
        user.answer("paste it", f"{code}\n")
        assert user.end() == 0
    assert files_with(code, laptop) == []
    assert hints_about(laptop, mesh) == ""


def test_any_member_adds_an_admin_with_the_code_and_keeps_no_trace_of_it(daemons, laptop, mesh):
    web = daemons[1]
    code = without_root_key(laptop, mesh)
    web.ask("join-mesh", token=laptop.invite(mesh))
    add = "admin", "add", "web"
    assert web.refuses(*add).code == "no-root-key"
    assert web.refuses(*add, input=OTHER_CODE).code == "wrong-root"
    assert "typing error" in web.refuses(*add, input=code[::-1]).message
    assert web.refuses("admin", "add", "nobody", input=code).code == "unknown-node"
    with process(web.socket, "--json", *add, setup=IMPATIENT, stdin=subprocess.PIPE) as silent:
        assert (silent.wait(LONG), b"no-root-key" in silent.stdout.read()) == (1, True)

    with conversation(web, "admin add web") as user:
        user.answer("Recovery code: ", "wrong\n")
        user.answer("Recovery code: ", f"{code}\n")
        assert user.end() == 0
    assert not shows_part_of(code, user.output)
    assert web.invite(mesh)
    assert web.does(*add, input=code.replace("-", "\r\n"))["already"]
    assert not web.ask("admin-list", mesh=mesh)["root"]
    assert files_with(code, laptop, web) == []


def test_the_code_and_the_exported_file_are_the_same_key(laptop, mesh, tmp_path):
    code = without_root_key(laptop, mesh)
    file, passphrase = str(tmp_path / "home.root"), tmp_path / "passphrase"
    passphrase.write_text("correct horse")
    export = "root", "export", mesh, file, "--passphrase-file"
    assert laptop.refuses(*export, "-", input="correct horse").code == "no-root-key"
    assert laptop.refuses(*export, str(passphrase), input=OTHER_CODE).code == "wrong-root"
    assert laptop.refuses("root", "use", input=OTHER_CODE).code == "unknown-mesh"
    laptop.does(*export, str(passphrase), input=code)
    assert files_with(code, laptop) == []

    for source in ([file, "--passphrase-file", str(passphrase)], []):
        laptop.does("root", "use", *source, input=code)
        assert code_of(laptop, mesh) == code
        laptop.does("root", "forget", mesh)
