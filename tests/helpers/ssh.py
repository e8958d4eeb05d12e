"""A user of ssh whose home is a temporary folder, and a real sshd on loopback for that user."""

import os
import pwd
import shlex
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from scenarios.real.installed import path
from smeg.client.ssh.accounts import Account
from tests.helpers.left_out import need

# An sshd that is not root lets in all users with its own id. Only a mount namespace can give it such users.
_AS_USER = 'mount --bind passwd /etc/passwd && exec unshare --map-user=1000 --map-group=1000 "$@"'


class SshUser:
    def __init__(self, home: Path) -> None:
        need("ssh", "ssh-keygen", "ssh-keyscan")
        self.home = home
        self.known_hosts = home / "known_hosts"
        (home / "bin").mkdir(parents=True)
        # ssh would take its home from /etc/passwd.
        ssh = shlex.join([shutil.which("ssh"), "-F", str(home / "config")])
        (home / "bin/ssh").write_text(f'#!/bin/sh\nexec {ssh} "$@"\n')
        (home / "bin/ssh").chmod(0o700)
        user = pwd.struct_passwd(("alice", "", os.geteuid(), os.getegid(), "", str(home), "/bin/sh"))
        self.account = Account(user, {"PATH": f"{home / 'bin'}:{path()}"})
        self.configure("")

    def configure(self, text: str) -> None:
        """Write `~/.ssh/config`. By default, ssh asks nothing, and accepts a new host key."""
        defaults = f'BatchMode yes\nStrictHostKeyChecking accept-new\nUserKnownHostsFile "{self.known_hosts}"'
        (self.home / "config").write_text(f"{text}\nHost *\n{defaults}\nGlobalKnownHostsFile /dev/null\n")


def new_key(file: Path) -> Path:
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", file], check=True)
    return file


@contextmanager
def sshd(folder: Path, key: Path, address: str = "::1", port: int = 0, settings: str = "") -> Iterator[int]:
    """Runs a server with a new host key that lets this key in as admin and as bob. Yields its port."""
    need("sshd", "unshare", "mount")
    in_namespace = ["unshare", "--map-root-user", "--mount", "sh", "-c", _AS_USER, "sh"]
    folder.mkdir()
    (folder / "passwd").write_text("".join(f"{name}:x:1000:1000::/:/bin/sh\n" for name in ("admin", "bob")))
    if subprocess.run([*in_namespace, "true"], cwd=folder, capture_output=True, check=False).returncode:
        pytest.skip("this user cannot make nested user namespaces")
    try:
        with socket.create_server(
            (address, port), family=socket.AF_INET6 if ":" in address else socket.AF_INET
        ) as free:
            port = free.getsockname()[1]
    except OSError as error:
        pytest.skip(f"cannot listen on {address}: {error.strerror}")
    (folder / "config").write_text(
        f'ListenAddress {address}\nPort {port}\nHostKey "{new_key(folder / "host_key")}"\nPidFile none\n'
        f'AuthorizedKeysFile "{str(key).replace("%", "%%")}.pub"\nStrictModes no\nKexAlgorithms curve25519-sha256\n'
        f"{settings}\n"
    )
    command = [*in_namespace, shutil.which("sshd", path=path()), "-D", "-e", "-f", str(folder / "config")]
    with subprocess.Popen(command, cwd=folder, stderr=subprocess.PIPE, text=True) as server:
        try:
            assert "listening" in (line := server.stderr.readline()), line
            yield port
        finally:
            server.terminate()
