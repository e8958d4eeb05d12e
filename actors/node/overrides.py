"""Loads and saves the runtime overrides: settings that commands change without editing the configuration file.

The overrides are kept in the state folder. `reloading.py` applies the new configuration, and the Host actor replies
once it has taken effect.
"""

from collections.abc import Callable
from typing import Any

from actors.node import exit_overrides, node_name, shares
from actors.root_helper.protected_files import with_accepted_domains
from smeg.commands.declaration import Command, Fields
from smeg.commands.exits import EXIT_OFFER, EXIT_PAUSE, EXIT_USE
from smeg.commands.node import RENAME
from smeg.commands.shares import IPV4, SHARE, UNSHARE
from smeg.commands.values import Changed
from smeg.config.configuration import Config
from smeg.edges.disk.bridge_file import load_bridged
from smeg.edges.disk.exit_override import write_exit_override
from smeg.edges.disk.restored_name import remove_restored_name
from smeg.edges.disk.shares_file import load_shares, write_shares_file
from smeg.edges.disk.state_files import EXIT, RENAMED, RESTORED_NAME, SHARES
from smeg.edges.exit_setting import with_exit_override
from smeg.util.replacing import replace

type Handler[A: Fields, R: Fields] = Callable[[Config, A, int], tuple[Config, R]]
"""Maps the configuration, validated arguments and Unix time to a new configuration and a reply. Raises `LocalError`."""


def _replying_changed[A: Fields](change: Callable[[Config, A, int], Config]) -> Handler[A, Changed]:
    def handle(config: Config, arguments: A, wall: int) -> tuple[Config, Changed]:
        after = change(config, arguments, wall)
        return after, {"changed": after != config}

    return handle


OVERRIDE_HANDLERS: dict[Command[Any, Any], Handler[Any, Any]] = {
    EXIT_USE: _replying_changed(exit_overrides.use_exit),
    EXIT_PAUSE: _replying_changed(exit_overrides.pause_exit),
    EXIT_OFFER: _replying_changed(exit_overrides.advertise_exit),
    SHARE: _replying_changed(shares.share),
    UNSHARE: _replying_changed(shares.unshare),
    IPV4: _replying_changed(shares.request_ipv4),
    RENAME: node_name.rename,
}
_FILES_BY_COMMAND: dict[Command[Any, Any], tuple[str, ...]] = {
    **dict.fromkeys((EXIT_USE, EXIT_PAUSE, EXIT_OFFER), (EXIT.name,)),
    **dict.fromkeys((SHARE, UNSHARE, IPV4), (SHARES.name,)),
    RENAME: (RENAMED.name, RESTORED_NAME.name),
}


def with_overrides(config: Config) -> Config:
    """Damaged files are listed in the result's `damaged`."""
    shared, shares_damage = load_shares(config.state_dir)
    bridged, bridge_damage = load_bridged(config.state_dir)
    config = with_exit_override(with_accepted_domains(node_name.with_saved_name(config)))
    return replace(config, shared=shared, bridged=bridged).with_damage(shares_damage).with_damage(bridge_damage)


def run_override[A: Fields, R: Fields](
    command: Command[A, R], config: Config, arguments: A, wall: int
) -> tuple[Config, R]:
    """Like the command's `Handler`. The command sets its value anew, so any damage of its file ends."""
    overridden, result = OVERRIDE_HANDLERS[command](config, arguments, wall)
    return overridden.without_damage(*_FILES_BY_COMMAND[command]), result


def run_operator_override[A: Fields](
    command: Command[A, Any], config: Config, arguments: A, wall: int
) -> tuple[Config, Changed]:
    """Like `run_override`, for an operator's `exit use` or `exit off`."""
    exit_overrides.check_open_to_operators(config)
    requested, _ = run_override(command, config, arguments, wall)
    overridden = exit_overrides.limit_to_operator(config, requested)
    return overridden, {"changed": overridden != config}


def save_overrides(before: Config, after: Config) -> None:
    """Save the overrides that differ between the two configurations, or whose damage has ended. Raises `LocalError`."""
    replaced = {damage.file for damage in before.damaged if not after.is_damaged(damage.file)}
    if after.name != before.name or RENAMED.name in replaced:
        node_name.save_name(before, after.name)
    if RESTORED_NAME.name in replaced:
        remove_restored_name(after.state_dir)
    if after.exit != before.exit or EXIT.name in replaced:
        write_exit_override(after.state_dir, after.exit)
    if after.shared != before.shared or SHARES.name in replaced:
        write_shares_file(after.state_dir, after.shared)
