"""Reads from /proc how processes were started: the ssh login behind this process, and the daemon's command line."""

import os
import re
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from smeg.edges.system.sockets import parse_address
from smeg.edges.system.sysctls import read_kernel_file

_MAX_ANCESTORS = 64


class SshLogin(NamedTuple):
    client: IPv4Address | IPv6Address
    server: IPv4Address | IPv6Address
    port: int = 22
    """The port of the server."""


def ssh_login() -> SshLogin | None:
    """The ssh connection by which this process was started, if there is one.

    sudo and su remove `SSH_CONNECTION` from the environment, so the ancestors of this process are searched, too."""
    pid = os.getpid()
    for _ in range(_MAX_ANCESTORS):
        for variable in _read_nul_separated(pid, "environ"):
            if found := re.fullmatch(r"SSH_CONNECTION=(\S+) \d+ (\S+) (\d+)", variable):
                client, server = map(parse_address, found.group(1, 2))
                return SshLogin(client, server, int(found[3])) if client and server else None

        parent = re.search(r"^PPid:\s*([1-9]\d*)", read_kernel_file(f"/proc/{pid}/status"), re.MULTILINE)
        if parent is None:
            break
        pid = int(parent[1])
    return None


def arguments_of(pid: int) -> list[str]:
    """The command line of a process. Empty if it cannot be read. The final NUL adds an empty argument."""
    return _read_nul_separated(pid, "cmdline")


def path_option(arguments: list[str], option: str) -> Path | None:
    """The value of `option`, given as `--option value` or `--option=value`. The last one counts, as for click."""
    words: list[str] = []
    for word in arguments:
        words += word.split("=", 1) if word.startswith("--") else [word]

    next_word = dict(pairwise(words))
    value = next_word.get(option)
    return Path(value) if value else None


def _read_nul_separated(pid: int, file: str) -> list[str]:
    with suppress(OSError):
        return os.fsdecode(Path(f"/proc/{pid}/{file}").read_bytes()).split("\0")
    return []
