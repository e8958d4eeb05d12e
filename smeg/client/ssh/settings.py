"""Asks OpenSSH's tools for a destination's settings and known host key, so that only they parse their own files."""

import re
import subprocess
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from smeg.client.ssh.accounts import Account
from smeg.client.ssh.destinations import Destination
from smeg.edges.system.install_hints import install_hint
from smeg.errors import LocalError

IDENTITY_KEYWORDS = ("identityfile", "certificatefile", "identitiesonly")
"""The keywords of ssh_config(5) that choose the user's keys."""
_HOST_KEY_CHECKING = "stricthostkeychecking"
_LOGIN_KEYWORDS = ("user", "port", "identityagent", _HOST_KEY_CHECKING, *IDENTITY_KEYWORDS)
_TIMEOUT_SECONDS = 60.0


class Setting(NamedTuple):
    keyword: str
    """In lower case, as `ssh -G` prints it."""
    value: str


class MeshNames(NamedTuple):
    """The names under which a member may have a section in `~/.ssh/config`: `NAME.ZONE` and `NODE-ID.ZONE`."""

    name: str | None
    """None if the name might mean another machine, too."""
    node: str
    """The node id."""
    zone: str
    """Such as `home.smeg`."""


def as_options(settings: Iterable[Setting]) -> list[str]:
    """Format settings as `-o` options. For a repeated keyword, ssh uses the first value, but tries all key files."""
    options: list[str] = []
    for keyword, value in settings:
        escaped = value.replace("\\", "\\\\").replace('"', '\\"')
        options.append(f'-o{keyword}="{escaped}"')
    return options


def key_file(path: str) -> Setting:
    return Setting("identityfile", path.replace("%", "%%"))


def login_settings(account: Account, destination: Destination, options: Sequence[str] = ()) -> list[Setting]:
    """A destination's login settings, with `%` tokens expanded so that they fit another host. Raises `LocalError`."""
    config = _effective_config(account, destination, options)
    values = dict(config)
    tokens = {"%h": values["hostname"], "%n": destination.host, "%p": values["port"], "%r": values["user"]}
    tokens["%k"] = values.get("hostkeyalias", destination.host)

    def expanded(found: re.Match[str]) -> str:
        token = found[0]
        return tokens[token].replace("%", "%%") if token in tokens else token

    settings: list[Setting] = []
    for keyword, value in config:
        if keyword in IDENTITY_KEYWORDS:
            settings.append(Setting(keyword, re.sub("%.", expanded, value)))
        elif keyword in _LOGIN_KEYWORDS:
            settings.append(Setting(keyword, value))
    return settings


def non_default_keys(account: Account, settings: Sequence[Setting]) -> list[Setting]:
    """The `IDENTITY_KEYWORDS` settings that differ from ssh's defaults. Raises `LocalError`."""
    defaults = login_settings(account, Destination(None, "host.invalid", None), ["-F", "/dev/null"])
    return [each for each in _differing(settings, defaults) if each.keyword in IDENTITY_KEYWORDS]


def member_settings(account: Account, names: MeshNames) -> list[Setting]:
    """The settings in the user's ssh config that are specific to a member or its mesh. Settings for all hosts are
    omitted, so that they do not override a section for the member's address. Raises `LocalError`."""
    for_all_hosts = _settings_of(account, f"{names.node}.invalid")
    by_id = _settings_of(account, f"{names.node}.{names.zone}")
    by_name = _settings_by_name(account, names, for_all_hosts) if names.name is not None else []

    set_by_name = {each.keyword for each in by_name}
    merged = by_name + [each for each in by_id if each.keyword not in set_by_name]
    return _limit_host_key_checking(_differing(merged, for_all_hosts))


def _settings_by_name(account: Account, names: MeshNames, for_all_hosts: Sequence[Setting]) -> list[Setting]:
    """The settings that the member's name gets, and other names in its zone do not.

    A member chooses its own name, and could match a pattern meant for other hosts, such as `Host prod-*`. So a setting
    counts only if the same name under `.invalid` does not get it too."""
    from_patterns = _differing(_settings_of(account, f"{names.name}.invalid"), for_all_hosts)
    by_name = [each for each in _settings_of(account, f"{names.name}.{names.zone}") if each not in from_patterns]
    return _differing(by_name, _settings_of(account, f"no_member.{names.zone}"))


def _settings_of(account: Account, host: str) -> list[Setting]:
    return login_settings(account, Destination(None, host, None), ["-oCanonicalizeHostname=no"])


def _limit_host_key_checking(settings: Sequence[Setting]) -> list[Setting]:
    """Tighten `StrictHostKeyChecking no` to `accept-new`, so that a changed key is never accepted. Drop stricter
    values, because the host key is stored under the node id, and so is unknown at first."""
    others = [each for each in settings if each.keyword != _HOST_KEY_CHECKING]
    accepts_new_keys = dict(settings).get(_HOST_KEY_CHECKING) in ("accept-new", "false")
    return [*others, Setting(_HOST_KEY_CHECKING, "accept-new")] if accepts_new_keys else others


def knows_host_key(account: Account, destination: Destination, options: Sequence[str]) -> bool:
    """Whether a `known_hosts` file has a key for the destination. Raises `LocalError`."""
    values = dict(_effective_config(account, destination, options))
    host = values["hostname"] if values["port"] == "22" else f"[{values['hostname']}]:{values['port']}"
    host = values.get("hostkeyalias", host)

    user_files = values.get("userknownhostsfile", "")
    global_files = values.get("globalknownhostsfile", "")
    # ssh separates the files by spaces, and does not quote them.
    files = re.split(" (?=[/~])", f"{user_files} {global_files}")
    paths = (account.user.pw_dir + file[1:] if file.startswith("~/") else file for file in files)
    return any(run_ssh_tool(account, ["ssh-keygen", "-F", host, "-f", path]).returncode == 0 for path in paths)


def run_ssh_tool(account: Account, command: Sequence[str]) -> subprocess.CompletedProcess[str]:
    """Run an OpenSSH tool that needs no input. Raises `LocalError`."""
    try:
        return subprocess.run(
            command, input="", capture_output=True, text=True, errors="replace", timeout=_TIMEOUT_SECONDS, check=False,
            **account.process_options(),
        )  # fmt: skip
    except OSError as error:
        hint = install_hint("openssh-client")
        raise LocalError("no-ssh", f"cannot run {command[0]}: {error.strerror}", hint) from None
    except subprocess.TimeoutExpired:
        raise LocalError("ssh-failed", f"{command[0]} has not ended within {_TIMEOUT_SECONDS:g} s") from None


def _differing(settings: Sequence[Setting], others: Sequence[Setting]) -> list[Setting]:
    """All values of the keywords for which `settings` have a value that `others` lack."""
    keywords = {each.keyword for each in settings if each not in others}
    return [each for each in settings if each.keyword in keywords]


def _effective_config(account: Account, destination: Destination, options: Sequence[str]) -> list[Setting]:
    result = run_ssh_tool(account, ["ssh", "-G", "-T", *options, *destination.arguments()])
    config: list[Setting] = []
    for line in result.stdout.splitlines():
        keyword, _, value = line.partition(" ")
        config.append(Setting(keyword, value))

    is_complete = dict(config).keys() >= {"hostname", "port", "user"}
    if result.returncode or not is_complete:
        message = f"ssh, run by {account.user.pw_name}, does not show its settings: {result.stderr.strip()}"
        raise LocalError("ssh-failed", message, f"check that `ssh -G {destination.host}` works")
    return config
