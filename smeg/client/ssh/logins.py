"""Saves the ssh login details of each member, and reuses them to log in at the member's mesh address.

Each member has a file `~/.ssh/smegmesh/NODE-ID` in the home of the user who ran ssh, in `known_hosts` format:

    # admin@web.example.org port 22
    # user admin
    # identityfile ~/.ssh/servers
    NODE-ID ssh-ed25519 AAAA…

The first line has the destination and sshd's port. Further comments are optional. The daemon cannot write there,
and the file is only ever accessed as its owner, even under `sudo`.
"""

import re
import subprocess
from base64 import b64decode, b64encode
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from hashlib import sha256
from ipaddress import IPv6Address
from typing import NamedTuple

from smeg.client.ssh.accounts import Account, ssh_accounts
from smeg.client.ssh.connection import Connection, first_accepted
from smeg.client.ssh.destinations import Destination
from smeg.client.ssh.settings import (
    IDENTITY_KEYWORDS,
    MeshNames,
    Setting,
    as_options,
    knows_host_key,
    login_settings,
    member_settings,
    non_default_keys,
    run_ssh_tool,
)
from smeg.documents.addresses import NODE_ID_LENGTH
from smeg.errors import LocalError

_FIRST_LINE = re.compile(r"# (?P<destination>\S+) port (?P<port>[0-9]{1,5})\s")
_SETTING = re.compile(rf"^# (user|{'|'.join(IDENTITY_KEYWORDS)}) (.+)$", re.MULTILINE)
_HOST_KEY = re.compile(r"^[^#\s]+ ((?:ssh|ecdsa)-[a-z0-9-]+ [A-Za-z0-9+/=]+)", re.MULTILINE)
_READ_SCRIPT = '[ ! -e "$1" ] || cat "$1"'
_WRITE_SCRIPT = 'umask 077; mkdir -p "${1%/*}"; cat >"$1.new"; mv "$1.new" "$1"'
_CONNECT_SECONDS = 15
_MESH_OPTIONS = (
    "-oProxyCommand=none", "-oAddressFamily=inet6", "-oCheckHostIP=no", f"-oConnectTimeout={_CONNECT_SECONDS}",
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Login:
    """How an ssh connection to a machine was made, for `save_login`."""

    account: Account
    destination: str
    options: tuple[str, ...]
    accepted_port: int | None
    """The port of sshd as the machine sees it. A router may have forwarded another port to it."""
    fingerprint: str | None
    """The fingerprint of the host key that ssh has verified."""


class _SavedLogin(NamedTuple):
    destination: str
    port: int
    settings: list[Setting]
    has_host_key: bool


def _parse_saved(text: str) -> _SavedLogin | None:
    """Parse a member's file. None if its first line is missing or malformed."""
    if (first_line := _FIRST_LINE.match(text)) is None:
        return None
    rest = text[first_line.end() :]
    settings = [Setting("port", first_line["port"])]
    settings += [Setting(keyword, value) for keyword, value in _SETTING.findall(rest)]
    key_lines = _SETTING.sub("", rest).strip()
    return _SavedLogin(first_line["destination"], int(first_line["port"]), settings, has_host_key=bool(key_lines))


def read_login(connection: Connection) -> Login:
    port = connection.accepted_at.port if connection.accepted_at else None
    return Login(connection.account, connection.destination, connection.options, port, connection.fingerprint)


def save_login(login: Login, node: str, address: IPv6Address) -> None:
    """Save a login for the member that the machine claims to be. `address` is that member's mesh address.

    The claim is unverified, and a cloned machine makes it in good faith. So a saved login for another host is never
    replaced, and the mesh address must present the host key that ssh has verified. Raises `LocalError`.
    """
    for account in ssh_accounts():
        saved = _parse_saved(_run_on_file(account, node, _READ_SCRIPT))
        if saved and _host_and_port(saved.destination) != _host_and_port(login.destination):
            message = f"{_login_file(account, node)} has the login {saved.destination} for this member"
            raise LocalError("other-login", message, "if that is this machine, delete the file and run `add` again")

    settings = login_settings(login.account, Destination.parse(login.destination), login.options)
    values = dict(settings)
    old_text = _run_on_file(login.account, node, _READ_SCRIPT)
    port, key = _find_sshd(login, address, int(values["port"]), old_text)

    comments = [f"{login.destination} port {port}", f"user {values['user']}"]
    comments += [f"{keyword} {value}" for keyword, value in non_default_keys(login.account, settings)]
    text = "".join(f"# {comment}\n" for comment in comments) + f"{node} {key}\n"
    if text != old_text:
        _run_on_file(login.account, node, _WRITE_SCRIPT, text)


def _host_and_port(text: str) -> tuple[str, int]:
    destination = Destination.parse(text)
    return destination.host, destination.port or 22


def _find_sshd(login: Login, address: IPv6Address, dialled_port: int, saved_text: str) -> tuple[int, str]:
    """The port on which the mesh address presents the verified host key, and that key. Raises `LocalError`."""
    if login.fingerprint is None:
        raise LocalError("ssh-failed", "ssh does not say which host key it has verified")
    likeliest = login.accepted_port or dialled_port
    ports = list(dict.fromkeys([likeliest, dialled_port]))
    saved = _parse_saved(saved_text)
    if saved and saved.port == likeliest:
        saved_key = _host_keys(saved_text).get(login.fingerprint)
        if saved_key:
            return likeliest, saved_key

    shows_other_keys = False
    for port in ports:
        scan = ["ssh-keyscan", "-t", "ed25519,ecdsa,rsa", "-T", str(_CONNECT_SECONDS), "-p", str(port), str(address)]
        keys = _host_keys(run_ssh_tool(login.account, scan).stdout)
        if login.fingerprint in keys:
            return port, keys[login.fingerprint]
        if keys:
            shows_other_keys = True

    if shows_other_keys:
        message = f"the member at {address} has other host keys than this machine, which claims to be that member"
        raise LocalError("other-node", message, "check whether one of the two is a clone")
    message = f"ssh-keyscan gets no host key from port {' or '.join(map(str, ports))} of {address}"
    hint = "its sshd has to listen on IPv6, and its firewall and the rules have to allow ssh; then run `add` again"
    raise LocalError("ssh-failed", message, hint)


def _host_keys(known_hosts: str) -> dict[str, str]:
    """The keys in `known_hosts` text, by OpenSSH's SHA256 fingerprint."""
    keys = {}
    for key in _HOST_KEY.findall(known_hosts):
        with suppress(ValueError):  # Skip a key with invalid base64.
            _, _, encoded = key.partition(" ")
            digest = sha256(b64decode(encoded)).digest()
            keys[f"SHA256:{b64encode(digest).decode().rstrip('=')}"] = key
    return keys


def log_in_to_member(
    accounts: Sequence[Account],
    node: str,
    address: IPv6Address,
    user: str | None,
    given: Sequence[Setting] = (),
    names: MeshNames | None = None,
) -> Connection:
    """Log in at a member's mesh address, with its saved login, or else with the ssh config for its `names`. `user` and
    the `given` settings take precedence. Raises `LocalError`."""
    if user:
        Destination.parse(f"{user}@{address}")  # Refuses characters that a shell would interpret.
        given = [Setting("user", user), *given]
    for account in accounts:
        text = _run_on_file(account, node, _READ_SCRIPT)
        if not text:
            continue
        saved = _parse_saved(text)
        if saved is None:
            message = f"the first line of {_login_file(account, node)} is not `# [USER@]HOST port PORT`"
            raise LocalError("file-failed", message, "delete the file, and give --user")
        return _connect(account, node, address, [*given, *saved.settings], saved)

    def connect_unsaved(account: Account) -> Connection:
        configured = member_settings(account, names) if names else []
        return _connect(account, node, address, [*given, *configured], saved=None)

    return first_accepted(accounts, connect_unsaved)


def _connect(
    account: Account, node: str, address: IPv6Address, settings: Sequence[Setting], saved: _SavedLogin | None
) -> Connection:
    # The user has typed a saved destination, so it may select a section of ~/.ssh/config.
    destination = saved.destination if saved else str(address)
    has_saved_key = saved is not None and saved.has_host_key
    options = [*_MESH_OPTIONS, f"-oHostName={address}", *as_options(settings)]
    if has_saved_key:
        known_hosts = _login_file(account, node).replace("%", "%%")  # ssh expands tokens such as `%h` in this path.
        options += as_options([Setting("userknownhostsfile", known_hosts)])
        options += ["-oStrictHostKeyChecking=yes", "-oUpdateHostKeys=no"]
    # known_hosts may have a key under the address. An alias would hide a change of that key.
    if has_saved_key or not knows_host_key(account, Destination.parse(destination), options):
        options.append(f"-oHostKeyAlias={node}")
    users = [value for keyword, value in settings if keyword == "user"]
    return Connection.open(account, destination, options, label=f"{users[0]}@{node}" if users else node)


def _login_file(account: Account, node: str) -> str:
    if not re.fullmatch(f"[a-z2-7]{{{NODE_ID_LENGTH}}}", node):
        raise LocalError("bad-reply", f"{node!r} is not the id of a node")
    return f"{account.user.pw_dir}/.ssh/smegmesh/{node}"


def _run_on_file(account: Account, node: str, script: str, text: str = "") -> str:
    """Run a script on a member's file, as the file's user."""
    path = _login_file(account, node)
    command = ["/bin/sh", "-ec", script, "sh", path]
    result = subprocess.run(command, input=text.encode(), capture_output=True, check=False, **account.process_options())
    if result.returncode:
        message = f"cannot use {path}: {result.stderr.decode(errors='replace').strip()}"
        raise LocalError("file-failed", message, f"let {account.user.pw_name} read and write it")
    return str(result.stdout.decode(errors="replace"))
