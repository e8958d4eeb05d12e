"""The answers that `add` and `upgrade` get from another machine."""

import os
from pathlib import Path
from tempfile import TemporaryDirectory

from smeg.client.redaction import problem_fields
from smeg.client.remote import adding
from smeg.client.remote.builds import Builds
from smeg.client.remote.daemon_reports import describe_findings, unreachable_error
from smeg.client.remote.machine import RemoteMachine
from smeg.client.remote.upgrading import plan
from smeg.client.ssh.connection import Output
from smeg.client.ssh.destinations import MAX_PORT
from smeg.errors import LocalError
from tests.fuzzing.target import Target, choose, choosing
from tests.remote.samples import OLD, package

_PROBLEM = '{"code": "no-peer", "message": "no peer answers", "hint": "open a port"}'
USUAL = {
    "sh -s check": f"{OLD.text()}systemd=yes\ninstalled=folder\ncli=/opt/bin/smeg-cli\nprefix=/opt\npending=no\n",
    "id -u": "0\n",
    "mktemp": "/var/tmp/smegmesh.a1b2c3d4\n",
    "from-source.sh check": "compiles=yes\nmissing=a compiler\n",
    "/install": "Waiting for apt ...\nerror: no space\nhint: free some\ndone: nothing\n",
    "--json up": '{"changed": true, "at_boot": true, "closed": ["ufw allow 51820"]}',
    "--json config": '{"set": {"publicEndpoint": "192.0.2.1"}}',
    "--json status": f'{{"node": "a", "uptime": 1.5, "problems": [{_PROBLEM}], "meshes": [{{"id": "b"}}], '
    '"notes": [{}], "gossip": {"port": 51800}}',
}
"""By a part of the command, its output."""
_MAX_ARGUMENT_BYTES = 128 * 1024


class _Connection:
    """Gives the usual answers, but this one to one command."""

    label = "web"

    def __init__(self, command, answer):
        self._outputs = {part: Output(0, text, "") for part, text in USUAL.items()} | {command: answer}

    def run(self, script, stdin=b"", seconds=0):
        # Otherwise ssh could not be started.
        assert "\0" not in script
        assert len(os.fsencode(script)) < _MAX_ARGUMENT_BYTES
        return next((output for part, output in self._outputs.items() if part in script), Output(0, "", ""))

    def run_streaming(self, script, stdin, seconds, watch):
        output = self.run(script)
        for line in output.text.split("\n"):
            watch(line)
        return output


class SshAnswers(Target):
    """An input chooses a command, and has its exit status and what it prints on both streams."""

    def __init__(self) -> None:
        self._folder = TemporaryDirectory()
        self._package = package(Path(self._folder.name, "smegmesh.tar.gz"))
        self._builds = Builds([self._package])

    def examples(self):
        for command, text in USUAL.items():
            yield from (choosing(USUAL, command, status + text.encode()) for status in (b"\0", b"\1"))
        yield choosing(USUAL, "--json up", f'\1{{"error": {_PROBLEM}}}'.encode())

    def feed(self, data):
        command, answer = choose(USUAL, data)
        text = answer[1:].decode(errors="replace")
        try:
            self._work_on(RemoteMachine(_Connection(command, Output(int.from_bytes(answer[:1]), text, text))))
        except LocalError as error:
            shown = problem_fields(error.problem)
        else:
            return True
        assert len(str(shown)) < 100_000
        return False

    def _work_on(self, machine):
        plan(machine.info, self._builds)
        machine.become_root(lambda label: None)
        upload = machine.upload(self._package)
        machine.check_sources(upload)
        machine.install(upload, "upgrade", lambda step: None)
        machine.run_installer("confirm")
        machine.cli(adding._UpOutput, "up")
        machine.cli(adding._ConfigCheckOutput, "config")
        daemon = machine.cli(adding._StatusOutput, "status")
        assert 0 <= daemon.gossip.port <= MAX_PORT
        describe_findings(daemon.notes)
        unreachable_error("it is silent", daemon, daemon.without_symptoms(), [], False)
        machine.status()

    def close(self):
        self._builds.close()
        self._folder.cleanup()
