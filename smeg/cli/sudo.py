"""Adds `sudo` to the commands in messages if this user needs it.

A message marks each of its commands with backticks, and its other words are never changed. A command needs root if its
program is listed here, or if the message writes it with `sudo`.
"""

from __future__ import annotations

import os
import re

_IN_BACKTICKS = re.compile(r"`([^`\n]+)`")
_PERMISSIONS_HINT = re.compile(r"ch(mod|own) ([0-9]+|go-w|root) .+")
"""The hint for wrong permissions of a file is a command without backticks, because scripts may run it as it is."""
_SHELL_OPERATOR = re.compile(r"( && | \|\|? )")
_NEED_ROOT = {
    "apt", "chmod", "chown", "date", "firewall-cmd", "install", "ip", "ip6tables", "ip6tables-legacy", "iptables",
    "iptables-legacy", "journalctl", "mkdir", "modprobe", "mv", "nft", "rm", "ss", "sysctl", "systemctl",
    "timedatectl", "ufw",
}  # fmt: skip
"""Programs that need root privileges for what the messages of smegmesh propose."""
_ROOT_ONLY_COMMANDS = ("smeg-cli up", "smeg-cli down", "smeg-cli service")
"""Commands that only root can run. Other commands of smeg-cli get `sudo` if the running one had it."""


def with_sudo(command: str) -> str:
    """The command with `sudo` where this user needs it. It may be several commands, joined by `&&`, `||` or `|`."""
    return "".join(
        ("sudo " if _needs_sudo(part) else "") + part.removeprefix("sudo ") for part in _SHELL_OPERATOR.split(command)
    )


def with_sudo_in_text(text: str) -> str:
    """A message with its commands as this user has to type them."""
    if _PERMISSIONS_HINT.fullmatch(text):
        return with_sudo(text)
    return _IN_BACKTICKS.sub(lambda found: f"`{with_sudo(found[1])}`", text)


def _needs_sudo(command: str) -> bool:
    is_root = os.geteuid() == 0
    by_sudo = "SUDO_USER" in os.environ
    if is_root and not by_sudo:
        # sudo may not be installed.
        return False
    program, _, arguments = command.partition(" ")
    if not arguments:
        # A single word is the name of a program, a key or a member.
        return False
    ran_with_sudo = program == "smeg-cli" and by_sudo and is_root
    return ran_with_sudo or program in {"sudo", *_NEED_ROOT} or command.startswith(_ROOT_ONLY_COMMANDS)
