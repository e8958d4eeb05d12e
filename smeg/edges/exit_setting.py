"""Finds the runtime override of `smeg-cli exit`. If `exit.json` is lost, the kill switch stays as it was: it is neither
lifted nor added, and traffic goes through no other exit node than before. It also looks up the users that
may bypass the exit node."""

import os
import pwd
from collections.abc import Collection
from ipaddress import ip_network

from smeg.config.command_keys import exit_exception
from smeg.config.configuration import Config
from smeg.edges.disk.exit_override import load_exit_override
from smeg.edges.disk.saved_kill_switch import is_kill_switch_expected, load_kill_switch
from smeg.edges.netlink.nftables_objects import has_kill_switch
from smeg.edges.system.daemon_user import is_daemon_user
from smeg.errors import LocalError
from smeg.model.routes.exit_choice import MAX_EXCEPTIONS, USER_PREFIX, ExitExceptions, ExitOverride
from smeg.util.replacing import replace

_UNKNOWN_EXIT = "(unknown)"
"""No member can have this name, so the kill switch blocks."""
_DYNAMIC_USER_IDS = range(61184, 65520)
"""systemd lends these ids to services with `DynamicUser=`, and later to others."""
_RESOLVER_USER = "systemd-resolve"


def with_exit_override(config: Config) -> Config:
    config = with_configured_exceptions(config, daemon_uid=os.geteuid())
    saved, _ = load_kill_switch(config.state_dir)
    backup = saved.override if saved is not None else None  # The saved kill switch has a copy of the override.

    # Without `exit use` or a pin, the configuration says all, and there may never have been an `exit.json`.
    is_file_expected = backup is not None and (backup.use is True or bool(backup.pin.name))
    override, damage = load_exit_override(config.state_dir, is_expected=is_file_expected)
    if damage is not None:
        override = backup or _keeping_kill_switch(replace(config, exit=ExitOverride()))
    return replace(config, exit=override or ExitOverride()).with_damage(damage)


def _keeping_kill_switch(config: Config) -> ExitOverride:
    """The override to assume if nothing is known but whether there is a kill switch."""
    is_on = is_kill_switch_expected(config.state_dir) or (config.has_interfaces and has_kill_switch())
    if is_on:
        # The key `exitUse` takes precedence over this.
        return ExitOverride(use=True, node=_UNKNOWN_EXIT)
    if config.routes.uses_exit:
        return ExitOverride(use=False, turned_off=config.exit_use)
    return ExitOverride()


def with_configured_exceptions(config: Config, daemon_uid: int | None) -> Config:
    """Look up the users of `exitExcept`. One that is refused stays on the exit node, and is listed in the result's
    `refused_exceptions`: a deleted account must keep neither the daemon nor the kill switch from starting."""
    exceptions, refusals = _look_up(config.exit_except, daemon_uid)
    return replace(config, configured_exceptions=exceptions, refused_exceptions=refusals)


def read_exceptions(texts: Collection[str], daemon_uid: int) -> ExitExceptions:
    """Parse the values of `exit use --except`. Raises `LocalError` (`bad-argument`)."""
    if len(texts) > MAX_EXCEPTIONS:
        message = f"there can be at most {MAX_EXCEPTIONS} exceptions"
        raise LocalError("bad-argument", message, "combine networks into larger ones")
    try:
        entries = [exit_exception(text) for text in texts]
    except ValueError as error:
        hint = "write a network like 203.0.113.0/24, or a user like user:backup"
        raise LocalError("bad-argument", f"an exception is not valid: it {error}", hint) from None
    exceptions, refusals = _look_up(entries, daemon_uid)
    if refusals:
        first = next(iter(refusals.values()))
        raise LocalError("bad-argument", first, "run the app as its own user, which `useradd` creates")
    return exceptions


def _look_up(entries: Collection[str], daemon_uid: int | None) -> tuple[ExitExceptions, dict[str, str]]:
    """The accepted entries, sorted so that equal lists compare equal, and the reason for each refused one."""
    networks = set()
    users = set()
    refusals = {}
    for entry in entries:
        if not entry.startswith(USER_PREFIX):
            networks.add(ip_network(entry))
            continue
        try:
            users.add(excepted_user_id(entry.removeprefix(USER_PREFIX), daemon_uid))
        except ValueError as error:
            refusals[entry] = f"{entry} cannot bypass the exit node: {error}"

    ordered = sorted(networks, key=lambda network: (network.version, int(network.network_address), network.prefixlen))
    return ExitExceptions(tuple(ordered), tuple(sorted(users))), refusals


def excepted_user_id(name_or_id: str, daemon_uid: int | None) -> int:
    """Raises `ValueError` with the reason if this user must not bypass the exit node."""
    uid = _existing_id(name_or_id)
    if uid is None:
        raise ValueError("this host has no such user")
    if uid == 0:
        raise ValueError("it is root, which sends traffic on behalf of all users")
    if uid == daemon_uid or is_daemon_user(uid):
        raise ValueError("it is the user of smeg-node, which forwards the DNS queries of others")
    if uid == _existing_id(_RESOLVER_USER):
        raise ValueError("it is the user of systemd-resolved, which sends the DNS queries of all users")
    if uid in _DYNAMIC_USER_IDS:
        raise ValueError("its id is in systemd's range for dynamic users, so another service may get it later")
    return uid


def _existing_id(name_or_id: str) -> int | None:
    is_number = name_or_id.isascii() and name_or_id.isdigit()
    try:
        account = pwd.getpwuid(int(name_or_id)) if is_number else pwd.getpwnam(name_or_id)
    except KeyError:
        return None
    return account.pw_uid
