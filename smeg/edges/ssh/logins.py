"""Remembers how ssh has reached a member, and logs in the same way at the member's address in the mesh.

Each member has a file `~/.ssh/smegmesh/NODE-ID` of the user who ran ssh. It has the format of `known_hosts`, and its
first line is a comment with the destination and the port of sshd. The daemon cannot write there. The file is read and
written only by processes of its user, also under `sudo`.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv6Address

from smeg.documents.addresses import NODE_ID
from smeg.edges.ssh.accounts import Account, ssh_accounts
from smeg.edges.ssh.connection import Connection, checked_destination, log_in
from smeg.errors import LocalError

_HEAD = re.compile(r"# (?P<destination>\S+) port (?P<port>[0-9]{1,5})\s")
_HOST_KEY = re.compile(r"^(?:[^#\s]+ )??((?:ssh|ecdsa)-[a-z0-9-]+ [A-Za-z0-9+/=]+)", re.MULTILINE)
"""A public key in a `.pub` file, or after the name of its host as in `known_hosts`."""
_READ = '[ ! -e "$1" ] || cat "$1"'
_WRITE = 'umask 077; mkdir -p "${1%/*}"; cat >"$1.new"; mv "$1.new" "$1"'
_CONNECT_SECONDS = 15
_THROUGH_MESH = ("-oProxyCommand=none", "-oAddressFamily=inet6", f"-oConnectTimeout={_CONNECT_SECONDS}")


@dataclass(frozen=True, slots=True)
class Login:
    """How ssh has reached a machine. The port of sshd and the host keys are what that machine says."""

    account: Account
    destination: str
    port: int
    host_keys: frozenset[str]


def read_login(connection: Connection) -> Login:
    """Raises `LocalError`."""
    keys = _HOST_KEY.findall(connection.run("cat /etc/ssh/ssh_host_*_key.pub").text)
    port = connection.accepted_at.port if connection.accepted_at else 22
    return Login(connection.account, connection.destination, port, frozenset(keys))


def remember_login(login: Login, node: str, address: IPv6Address) -> None:
    """Save a login for the member that the machine claims to be. `address` is that member's address in the mesh.

    Any machine can make that claim, and a clone makes it in good faith. So a login for another host is never replaced,
    and the host keys are taken from the member's address. Raises `LocalError`.
    """
    for account in ssh_accounts():
        saved = _HEAD.match(_access(account, node, _READ))
        if saved and _host(saved["destination"]) != _host(login.destination):
            message = f"{_path(account, node)} has the login {saved['destination']} for this member"
            raise LocalError("other-login", message, "if that is this machine, delete the file and run `add` again")
    head, text = f"# {login.destination} port {login.port}\n", _access(login.account, node, _READ)
    if text.startswith(head) and frozenset() < frozenset(_HOST_KEY.findall(text)) <= login.host_keys:
        return
    keys = _host_keys_at(login.account, address, login.port)
    if login.host_keys and not login.host_keys & keys:
        message = f"the member at {address} has other host keys than this machine, which claims to be that member"
        raise LocalError("other-node", message, "check whether one of the two is a clone")
    _access(login.account, node, _WRITE, head + "".join(f"{node} {key}\n" for key in sorted(keys)))


def _host(destination: str) -> str:
    return destination.removeprefix("ssh://").rpartition("@")[2]


def _host_keys_at(account: Account, address: IPv6Address, port: int) -> frozenset[str]:
    """Raises `LocalError` if no host key is shown there."""
    command = ["ssh-keyscan", "-t", "ed25519,ecdsa,rsa", "-T", str(_CONNECT_SECONDS), "-p", str(port), str(address)]
    try:
        done = subprocess.run(command, input=b"", capture_output=True, check=False, **account.process_options())
    except OSError as error:
        raise LocalError("no-ssh", f"cannot run ssh-keyscan: {error.strerror}") from None
    if keys := _HOST_KEY.findall(done.stdout.decode(errors="replace")):
        return frozenset(keys)
    hint = "its sshd has to listen on IPv6, and its firewall and the rules have to allow ssh; then run `add` again"
    raise LocalError("ssh-failed", f"ssh-keyscan gets no host key from port {port} of {address}", hint)


def log_in_to_member(accounts: Sequence[Account], node: str, address: IPv6Address, user: str | None) -> Connection:
    """Log in at a member's address. `user` replaces the remembered user. If no host key is remembered, ssh checks the
    key as for any other host. Raises `LocalError`."""
    destination = checked_destination(f"{user}@{address}" if user else str(address))
    for account in accounts:
        text = _access(account, node, _READ)
        if not text:
            continue
        head = _HEAD.match(text)
        if head is None:
            message = f"the first line of {_path(account, node)} is not `# [USER@]HOST port PORT`"
            raise LocalError("file-failed", message, "delete the file, and give --user")
        # The destination still selects its section of ~/.ssh/config, with the user and the key file.
        options = [*_THROUGH_MESH, f"-oHostName={address}", "-p", head["port"], *(["-l", user] if user else [])]
        if text[head.end() :].strip():
            options += [f"-oHostKeyAlias={node}", f'-oUserKnownHostsFile="{_path(account, node)}"']
            options += ["-oStrictHostKeyChecking=yes", "-oCheckHostIP=no", "-oUpdateHostKeys=no"]
        return Connection(account, head["destination"], options)
    return log_in(accounts, destination, _THROUGH_MESH)


def _path(account: Account, node: str) -> str:
    if not re.fullmatch(f"[a-z2-7]{{{NODE_ID}}}", node):
        raise LocalError("bad-reply", f"{node!r} is not the id of a node")
    return f"{account.user.pw_dir}/.ssh/smegmesh/{node}"


def _access(account: Account, node: str, script: str, text: str = "") -> str:
    """Run a script on a member's file, as the file's user."""
    path = _path(account, node)
    command = ["/bin/sh", "-ec", script, "sh", path]
    done = subprocess.run(command, input=text.encode(), capture_output=True, check=False, **account.process_options())
    if done.returncode:
        message = f"cannot use {path}: {done.stderr.decode(errors='replace').strip()}"
        raise LocalError("file-failed", message, f"let {account.user.pw_name} read and write it")
    return str(done.stdout.decode(errors="replace"))
