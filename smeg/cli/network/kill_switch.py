"""Detects and removes the kill switch while smeg-node is not running.

A host that uses an exit node blocks direct internet traffic, and that firewall table outlives the daemon.
"""

from __future__ import annotations

import os
from pathlib import Path

from actors.host.edges.exit_setting import with_exit_override
from actors.host.edges.kill_switch import LIFTED_FILE, is_kill_switch_on, remove_kill_switch
from smeg.cli.program import report
from smeg.client.configuring import load_config
from smeg.config.configuration import Config
from smeg.edges.disk.exit_override import write_exit_override
from smeg.edges.disk.files import remove_file
from smeg.edges.disk.symlinks import refuse_links
from smeg.edges.system.daemon_user import as_owner
from smeg.edges.system.down_marker import is_down
from smeg.errors import LocalError
from smeg.model.routes.exit_choice import ANY_EXIT_USE, ExitOverride
from smeg.util.replacing import replace


def warn_of_kill_switch() -> None:
    if is_kill_switch_on():
        note = "this host uses an exit node, so without smeg-node internet traffic may be blocked (kill switch)"
        report("note", note)
        command = "`smeg-cli down --direct`" if is_down() else "`smeg-cli exit off`"
        report("hint", f"to lift the kill switch, run {command}")


def stop_using_exit(config_file: Path | None) -> bool:
    """Remove the kill switch, and save a runtime override so that the next daemon uses no exit node. Returns whether
    the exit node settings changed; removing a leftover kill switch does not count. Raises `LocalError`."""
    config = load_config(config_file)
    if os.geteuid() != 0:
        message = "smeg-node is not running, and only root can change this host"
        raise LocalError("needs-root", message, "run this as root")
    return as_owner(config.state_dir, lambda: _turn_off(config), result=bool)


def _turn_off(config: Config) -> bool:
    state_folder = config.state_dir
    refuse_links(state_folder)
    before = with_exit_override(config).exit
    # `turned_off` is the value of the configuration key `exitUse` to override. It may change, so use a wildcard.
    after = ExitOverride(use=False, offer=before.offer, turned_off=ANY_EXIT_USE)
    write_exit_override(state_folder, after)
    remove_file(state_folder / LIFTED_FILE)  # The nftables table that `down --direct` has set aside for `up`.
    remove_kill_switch(state_folder)
    return replace(config, exit=after).exit_in_force != replace(config, exit=before).exit_in_force


def remove_kill_switch_as_owner(state_folder: Path) -> None:
    """Remove the kill switch until smeg-node runs again, acting as the state folder's owner. Raises `LocalError`."""
    as_owner(state_folder, lambda: remove_kill_switch(state_folder), result=object)
