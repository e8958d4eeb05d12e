"""Machines with ssh: the laptop of a user called alice, her servers, and a terminal at which she types."""

import json
import os
import re
import shlex
import subprocess
import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.helpers.nodes import wait_for
from tests.machines import packages, trees
from tests.machines.bed import Bed, switch_on
from tests.machines.machine import Machine
from tests.machines.router import Nat

WITH_SSH = ("openssh-server", "sudo")
BARE_WITH_SSH = (trees.BARE, *WITH_SSH)
NEW_WITH_SSH = (trees.NEW, *WITH_SSH)
PASSWORD = "it's $ecret; \\n"
"""The password of bob on the servers."""
_AGENT = "/home/alice/agent"

# Her private key is only in the agent.
_ALICE = f"""
ssh-keygen -q -t ed25519 -N '' -f key
ssh-agent -a {_AGENT} >/dev/null
ssh-add -q key
rm key
mkdir -m 700 .ssh
"""
_SERVER = """
rm /etc/ssh/ssh_host_*
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
for user in admin bob guest; do useradd --create-home --shell /bin/bash $user; done
echo 'echo Welcome' >/home/admin/.bashrc
printf 'admin ALL=(ALL) NOPASSWD: ALL\\nbob ALL=(ALL) ALL\\n' >/etc/sudoers.d/users
printf 'AuthorizedKeysFile /etc/ssh/keys\\nPasswordAuthentication no\\n' >/etc/ssh/sshd_config.d/keys.conf
systemctl restart ssh
"""


def as_alice(command: str) -> str:
    return f"cd /home/alice; runuser -u alice -- env SSH_AUTH_SOCK={_AGENT} sh -ec {shlex.quote(command)}"


@contextmanager
def timed(what: str) -> Iterator[None]:
    """Print the seconds of a step, for docs/reference/performance.md."""
    began = time.monotonic()
    yield
    print(f"{time.monotonic() - began:.1f} s: {what}")


def add_alice(machine: Machine) -> None:
    """alice may use sudo, and has a key for ssh."""
    machine.run(f"echo 127.0.1.1 {machine.name} >>/etc/hosts; useradd --create-home alice")
    machine.write("/etc/sudoers.d/alice", "alice ALL=(ALL) NOPASSWD: ALL\n")
    machine.run(as_alice(_ALICE))


def boot_new_laptop(bed: Bed, packages: Collection[str] = BARE_WITH_SSH) -> Machine:
    """alice's machine behind a home router, without smegmesh."""
    laptop = bed.add("laptop", packages=packages, nat="home")
    switch_on(laptop)
    add_alice(laptop)
    return laptop


def boot_laptop(bed: Bed, tar: Path | None = None) -> Machine:
    """The same after it has installed a tar file, by default that of the working tree, and made the mesh `home`."""
    laptop = boot_new_laptop(bed)
    tar = tar or packages.tar()
    with timed("unpack, install, and make a mesh"):
        packages.install_tar(laptop, tar)
        laptop.run(as_alice("sudo smeg-cli up --no-invite"))
    return laptop


def boot_server(
    bed: Bed, laptop: Machine, name: str, *, nat: Nat | None = None, packages: Collection[str] = BARE_WITH_SSH
) -> Machine:
    """A machine whose host key alice knows. Her key lets her in as root, as admin (sudo without a password), as bob
    (sudo with a password) and as guest (no sudo)."""
    server = bed.add(name, packages=packages, nat=nat)
    switch_on(server)
    server.run(f"echo 127.0.1.1 {name} >>/etc/hosts; {_SERVER}")
    server.run("chpasswd", stdin=f"bob:{PASSWORD}\n".encode())
    server.write("/etc/ssh/keys", laptop.run("cat /home/alice/key.pub"))
    known = f"{server.public_address} {server.run('cat /etc/ssh/ssh_host_ed25519_key.pub')}"
    laptop.run(as_alice("cat >>.ssh/known_hosts"), stdin=known.encode())
    return server


def answer_to(laptop: Machine, command: str, status: int = 0) -> dict:
    """Have alice run a command with --json, and check its exit status."""
    with timed(command):
        done = laptop.attempt(as_alice(f"{command} --json >answer"), seconds=600)
    print(done.stdout)
    assert done.returncode == status, done.stdout
    return json.loads(laptop.run("cat /home/alice/answer"))


def members(machine: Machine) -> dict[str, dict]:
    return {row["name"]: row for row in json.loads(machine.run("smeg-cli --json members"))["members"]}


class Terminal:
    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self._process = process
        self._seen = 0
        self.screen = ""
        os.set_blocking(process.stdout.fileno(), False)

    def _has_ended(self) -> bool:
        has_ended = self._process.poll() is not None
        self.screen += (self._process.stdout.read() or b"").decode(errors="replace")
        return has_ended

    def wait_for_prompt(self, prompt: str) -> None:
        wait_for(f"the terminal shows {prompt}", lambda: self._has_ended() or prompt in self.screen[self._seen :], 180)

    def wait_for_match(self, pattern: str) -> str:
        wait_for(f"the terminal shows {pattern}", lambda: self._has_ended() or re.search(pattern, self.screen), 180)
        return re.search(pattern, self.screen)[0]

    def type_after(self, prompt: str, keys: str) -> None:
        self.wait_for_prompt(prompt)
        self._seen = self.screen.index(prompt, self._seen) + len(prompt)
        self._process.stdin.write(keys.encode())

    def exit_status(self) -> int:
        wait_for("the command ends", self._has_ended, 300)
        return self._process.returncode


@contextmanager
def at_terminal(laptop: Machine, command: str) -> Iterator[Terminal]:
    """Have alice start a command at a terminal."""
    argv = laptop.argv(as_alice(shlex.join(["script", "--quiet", "--return", "-c", f"exec {command}", "/dev/null"])))
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(argv, bufsize=0, start_new_session=True, **pipes) as process:
        terminal = Terminal(process)
        try:
            yield terminal
        finally:
            print(f"$ {command}\n{terminal.screen}")
            process.kill()
