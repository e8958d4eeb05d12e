"""Loads and saves the runtime overrides: settings that commands change without editing the configuration file.

The overrides are kept in the state folder. `reloading.py` applies the new configuration, and the Host actor replies
once it has taken effect.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from actors.node import exit_overrides, node_name, shares
from smeg.commands.declaration import A, Command, R
from smeg.commands.exits import EXIT_OFFER, EXIT_PAUSE, EXIT_USE
from smeg.commands.node import RENAME
from smeg.commands.shares import IPV4, SHARE, UNSHARE
from smeg.commands.values import Changed
from smeg.config.configuration import Config
from smeg.edges.as_root.protected_files import with_accepted_domains
from smeg.edges.disk.exit_override import read_exit_override, write_exit_override
from smeg.edges.disk.shares_file import read_shares_file, write_shares_file
from smeg.replacing import replace

Handler = Callable[[Config, A, int], tuple[Config, R]]
"""Maps the configuration, validated arguments and Unix time to a new configuration and a reply. Raises `LocalError`."""


def _replying_changed(change: Callable[[Config, A, int], Config]) -> Handler[A, Changed]:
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


def with_overrides(config: Config) -> Config:
    config = with_accepted_domains(replace(config, name=node_name.effective_name(config)))
    return replace(config, exit=read_exit_override(config.state_dir), shared=read_shares_file(config.state_dir))


def save_overrides(before: Config, after: Config) -> None:
    """Save the overrides that differ between the two configurations. Raises `LocalError`."""
    if after.name != before.name:
        node_name.save_name(before, after.name)
    if after.exit != before.exit:
        write_exit_override(after.state_dir, after.exit)
    if after.shared != before.shared:
        write_shares_file(after.state_dir, after.shared)
