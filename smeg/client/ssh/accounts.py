"""Chooses the local account that runs ssh. Under `sudo`, the invoking user's keys, agent and ssh config come first."""

import os
import pwd
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from smeg.errors import LocalError

_MAX_ANCESTORS = 32


@dataclass(frozen=True, slots=True)
class Account:
    user: pwd.struct_passwd
    environment: Mapping[str, str] = field(repr=False)

    def process_options(self) -> dict[str, Any]:
        """The keyword arguments with which `subprocess` runs a command as this user."""
        if self.user.pw_uid == os.geteuid():
            return {"env": self.environment}
        groups = os.getgrouplist(self.user.pw_name, self.user.pw_gid)
        return {"env": self.environment, "user": self.user.pw_uid, "group": self.user.pw_gid, "extra_groups": groups}


def ssh_accounts() -> list[Account]:
    """The users whose keys are tried: any caller of `sudo`, and then this process's user. Raises `LocalError`."""
    own = Account(_user(os.geteuid()), dict(os.environ))
    caller_id = os.environ.get("SUDO_UID", "")
    if os.geteuid() != 0 or not caller_id.isdecimal() or int(caller_id) == 0:
        return [own]
    caller = _user(int(caller_id))
    identity = {"HOME": caller.pw_dir, "USER": caller.pw_name, "LOGNAME": caller.pw_name}
    return [Account(caller, {**os.environ, **_environment_before_sudo(caller.pw_name), **identity}), own]


def _user(uid: int) -> pwd.struct_passwd:
    try:
        return pwd.getpwuid(uid)
    except KeyError:
        message = f"ssh cannot run as user {uid}, who has no account on this machine"
        raise LocalError("unknown-user", message, "run this as another user") from None


def _environment_before_sudo(caller: str) -> dict[str, str]:
    """The caller's environment, or nothing if it cannot be found.

    sudo hides `SSH_AUTH_SOCK` from the command. But the process of sudo itself, an ancestor of this one, still has it.
    """
    process = Path("/proc", str(os.getppid()))
    with suppress(OSError):
        for _ in range(_MAX_ANCESTORS):
            entries = os.fsdecode((process / "environ").read_bytes()).split("\0")
            environment = {name: value for name, _, value in (entry.partition("=") for entry in entries) if name}
            if environment.get("LOGNAME") == caller:
                return environment
            _, parent, *_ = (process / "stat").read_bytes().rpartition(b")")[2].split()
            process = Path("/proc", parent.decode())
    return {}
