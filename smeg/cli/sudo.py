"""Prefixes the shell commands in messages with `sudo` if the current user needs it.

Messages mark commands with backticks, and other text is never changed. A command needs root if its executable is listed
here, or if the message already writes it with `sudo`.
"""

import os
import re

from smeg.edges.system.userspace_mode import has_own_daemon

_IN_BACKTICKS = re.compile(r"`([^`\n]+)`")
_PERMISSIONS_HINT = re.compile(r"ch(mod|own) ([0-9]+|go-w|-h root|root) .+")
"""The hint for wrong file permissions is a bare command without backticks, because scripts may execute it verbatim."""
_SHELL_OPERATOR = re.compile(r"( && | \|\|? )")
_ROOT_EXECUTABLES = {
    "apt", "chmod", "chown", "date", "firewall-cmd", "install", "ip", "ip6tables", "ip6tables-legacy", "iptables",
    "iptables-legacy", "journalctl", "mkdir", "modprobe", "mv", "nft", "rm", "ss", "sysctl", "systemctl",
    "timedatectl", "ufw",
}  # fmt: skip
"""Executables that need root for what smegmesh's messages propose."""
_ROOT_ONLY_COMMANDS = ("smeg-cli up", "smeg-cli down", "smeg-cli service")
"""These always need root. Other smeg-cli commands get `sudo` only if the current one was run with it."""


def with_sudo(command: str) -> str:
    """The command with `sudo` where this user needs it. It may be several commands, joined by `&&`, `||` or `|`."""
    parts = []
    for part in _SHELL_OPERATOR.split(command):
        bare = part.removeprefix("sudo ")
        parts.append(f"sudo {bare}" if _needs_sudo(part) else bare)
    return "".join(parts)


def with_sudo_in_text(text: str) -> str:
    if _PERMISSIONS_HINT.fullmatch(text):
        return with_sudo(text)
    return _IN_BACKTICKS.sub(lambda match: f"`{with_sudo(match[1])}`", text)


def _needs_sudo(command: str) -> bool:
    is_root = os.geteuid() == 0
    is_under_sudo = "SUDO_USER" in os.environ
    if is_root and not is_under_sudo:
        # sudo may not be installed.
        return False
    program, _, arguments = command.partition(" ")
    if not arguments:
        # A single word in backticks is a name, such as a configuration key, and not a command.
        return False
    if program == "smeg-cli" and ("--userspace" in arguments or has_own_daemon()):
        # In userspace mode, the daemon belongs to this user.
        return False
    ran_with_sudo = program == "smeg-cli" and is_under_sudo and is_root
    first_two_words = " ".join(command.split()[:2])
    return ran_with_sudo or program in {"sudo", *_ROOT_EXECUTABLES} or first_two_words in _ROOT_ONLY_COMMANDS
