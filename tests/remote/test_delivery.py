"""Sending the sources. `ssh` is a script that runs its command on this machine, and each test writes the sources."""

import os
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from smeg.client.remote import delivery
from smeg.client.remote.builds import Builds
from smeg.client.remote.machine import RemoteMachine
from smeg.client.remote.new_machine import NewMachine
from smeg.client.ssh.accounts import ssh_accounts
from smeg.client.ssh.connection import MAX_REASON_CHARACTERS, Connection
from smeg.errors import LocalError
from smeg.util.replacing import replace
from tests.remote.samples import OLD, info, install_here

_SSH = '#!/bin/sh\nfor command; do :; done\necho "Welcome ..."\nexec sh -c "$command"\n'


@pytest.fixture
def connection(monkeypatch, tmp_path):
    (tmp_path / "ssh").write_text(_SSH)
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("FOLDER", str(tmp_path))
    with closing(Connection.open(ssh_accounts()[-1], "host")) as made:
        yield made


@pytest.fixture
def prepare(connection, monkeypatch, tmp_path):
    """Makes a delivery of sources that run these commands. At the end no upload may be left."""
    with ExitStack() as resources:

        def make(check=":", build=":", progress=lambda step: None, processor="x86_64"):
            script = f'echo "${{0%/sources/*}}" >>"$FOLDER/uploads"; if [ $1 = check ]; then {check}; else {build}; fi'
            install_here(monkeypatch, tmp_path, self_contained=False, script=script)
            machine = RemoteMachine(connection)
            machine.info = info(replace(OLD, processor=processor))
            return delivery.BuildStager(machine, resources.enter_context(closing(Builds([]))), progress)

        yield make
    assert [each for each in (tmp_path / "uploads").read_text().split() if Path(each).exists()] == []


@pytest.mark.parametrize(
    ("processor", "advice"),
    [("aarch64", "`make release PROCESSOR=aarch64`"), ("armv7l", "`make release` cannot help")],
)
def test_a_refusal_has_the_reasons_of_the_machine_and_says_whether_a_release_helps(prepare, processor, advice):
    with pytest.raises(LocalError, match="no Python; the index is silent") as raised:
        prepare(check="echo missing=no Python; echo missing=the index is silent", processor=processor)
    assert advice in raised.value.problem.hint


def test_a_check_that_breaks_is_no_permission_to_build(prepare):
    with pytest.raises(LocalError, match=r"cannot check .*: no space"):
        prepare(check="echo no space >&2; exit 1")


def test_a_failed_build_has_the_reason_and_the_hint_of_the_machine(prepare):
    with pytest.raises(LocalError, match="building smegmesh has failed: no such wheel") as raised:
        prepare(build="echo 'error: no such wheel' >&2; echo 'hint: get it' >&2; exit 1").deliver()
    assert raised.value.problem.hint.startswith("on that machine: get it; or ")
    assert "--package" in raised.value.problem.hint


def test_compiling_is_announced_and_each_step_is_shown_while_it_lasts(prepare, tmp_path):
    steps = []

    def progress(step):
        steps.append(step)
        if step == "waiting for apt":
            (tmp_path / "seen").touch()

    until_seen = """timeout 20 sh -c 'until [ -e "$FOLDER/seen" ]; do sleep 0.01; done'"""
    made = prepare("echo compiles=yes", f"echo chatter; echo 'Waiting for apt ...'; {until_seen}", progress)
    made.discard(made.deliver())
    assert "compiled there, which may take up to 3 hours" in steps[-2]
    assert steps[-1] == "waiting for apt"


@pytest.mark.slow
def test_only_compiling_gets_the_long_deadline_and_a_build_ends_at_its_deadline(prepare, monkeypatch):
    monkeypatch.setattr(delivery, "_BUILD_MINUTES", 0.003)
    with pytest.raises(LocalError, match=r"timed out after 0\.003 minutes"):
        prepare(build="sleep 20").deliver()
    monkeypatch.setattr(delivery, "_BUILD_MINUTES", 0.00001)
    compiling = prepare(check="echo compiles=yes", build="sleep 0.05")
    compiling.discard(compiling.deliver())


TALKING = "exec timeout 20 sh -c 'while echo y; do sleep 0.01; done'"
"""It never reaches the limit for output."""


@pytest.mark.parametrize("script", ["exec sleep 20", TALKING], ids=["silent", "talking"])
def test_a_watched_command_ends_at_its_deadline(connection, script):
    with pytest.raises(LocalError, match=r"has not ended within 0\.1 s"):
        connection.run_streaming(script, b"", 0.1, lambda line: None)


@pytest.mark.parametrize("stream", ["output", "error"])
@pytest.mark.parametrize("way", ["run", "watched", "paced", "with input"])
def test_a_command_that_prints_without_end_is_given_up(connection, tmp_path, way, stream):
    script, file = f"head -c 100M /dev/zero >&{1 if stream == 'output' else 2}", tmp_path / "file"
    file.write_bytes(bytes(2**20))
    run = {
        "run": lambda: connection.run(script),
        "watched": lambda: connection.run_streaming(script, b"", 60, lambda line: None),
        "paced": lambda: connection.run_paced(script, file),
        "with input": lambda: connection.run(script, file.read_bytes()),
    }[way]
    with pytest.raises(LocalError, match=f"that machine has written more than .* MiB to standard {stream}"):
        run()


def test_the_end_of_many_errors_is_the_reason(connection):
    output = connection.run("head -c 5M /dev/zero >&2; echo no space >&2; exit 1")
    assert output.reason.endswith("no space")
    assert len(output.reason) <= MAX_REASON_CHARACTERS


def test_a_large_input_arrives_completely(connection, tmp_path):
    file = tmp_path / "file"
    file.write_bytes(b"x" * 200_001)
    assert connection.run_paced("wc -c", file).text == connection.run("wc -c", file.read_bytes()).text == "200001\n"


def test_a_greeting_without_end_is_no_login(connection, tmp_path):
    (tmp_path / "ssh").write_text("#!/bin/sh\nexec head -c 100M /dev/zero\n")
    with pytest.raises(LocalError, match="got no shell") as raised:
        Connection.open(connection.account, "host")
    assert len(raised.value.problem.message) < 2 * MAX_REASON_CHARACTERS


def test_a_machine_without_ipv6_is_refused_even_if_it_has_smegmesh(connection):
    machine = RemoteMachine(connection)
    machine.info = info(ipv6="off")
    with closing(Builds([])) as builds, pytest.raises(LocalError, match="IPv6 is turned off") as raised:
        NewMachine(machine, builds, print)
    assert raised.value.problem.hint.startswith("on that machine: run `sysctl ")
