"""Creates system users and groups with `useradd` and `groupadd`, and checks and changes who is in a group."""

import grp
import pwd
from contextlib import suppress

from smeg.edges.system.commands import run
from smeg.errors import LocalError

_ACCOUNT_TOOL_TIMEOUT = 60.0


def make_user(name: str, home: str) -> bool:
    """Create a system user and its group. Returns False if the user exists. Raises `LocalError` (`user-failed`)."""
    with suppress(KeyError):
        pwd.getpwnam(name)
        return False
    # A group that has other members stays when its user is deleted.
    try:
        group = f"--gid={grp.getgrnam(name).gr_gid}"
    except KeyError:
        group = "--user-group"
    options = ["--system", group, "--home-dir", home, "--shell", "/usr/sbin/nologin"]
    if error := run(["useradd", *options, name], timeout=_ACCOUNT_TOOL_TIMEOUT).error:
        hint = "create a system user and a group of this name"
        raise LocalError("user-failed", f"cannot create the user {name}: {error}", hint)
    return True


def make_group(name: str) -> bool:
    """Create a system group. Returns False if it exists. Raises `LocalError` (`user-failed`)."""
    with suppress(KeyError):
        grp.getgrnam(name)
        return False
    if error := run(["groupadd", "--system", name], timeout=_ACCOUNT_TOOL_TIMEOUT).error:
        hint = "create a system group of this name, then run `smeg-cli service restart`"
        raise LocalError("user-failed", f"cannot create the group {name}: {error}", hint)
    return True


def add_to_group(user: str, group: str) -> bool:
    """Add a user of this machine to a group. Returns whether the group had to be created. Raises `LocalError`
    (`no-such-user`, `user-failed`)."""
    try:
        pwd.getpwnam(user)
    except KeyError:
        raise LocalError("no-such-user", f"this machine has no user {user}", "give the name of a user") from None
    is_new_group = make_group(group)
    if error := run(["usermod", "--append", "--groups", group, user], timeout=_ACCOUNT_TOOL_TIMEOUT).error:
        hint = "add the user to that group another way, then run `smeg-cli service restart`"
        raise LocalError("user-failed", f"cannot add {user} to the group {group}: {error}", hint)
    return is_new_group


def remove_from_group(user: str, group: str) -> None:
    """Raises `LocalError` (`user-failed`), also if the user is not in the group."""
    if error := run(["gpasswd", "--delete", user, group], timeout=_ACCOUNT_TOOL_TIMEOUT).error:
        hint = "remove the user from that group another way"
        raise LocalError("user-failed", f"cannot remove {user} from the group {group}: {error}", hint)


def listed_users(group: str) -> list[str]:
    """Empty if there is no such group."""
    try:
        return grp.getgrnam(group).gr_mem
    except KeyError:
        return []


def is_listed(user: str, group: str) -> bool:
    return user in listed_users(group)


def listed_name(uid: int, group: str) -> str:
    """The name under which the group lists the user with this id. Empty if it does not."""
    for name in listed_users(group):
        with suppress(KeyError):
            if pwd.getpwnam(name).pw_uid == uid:
                return name
    return ""
