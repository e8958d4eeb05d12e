"""Changes the kill switch while smeg-node is not running.

A host that uses an exit node blocks direct internet traffic, and that firewall table outlives the daemon.
The code that changes it is the Host actor's, so `smeg-node --kill-switch` makes each change.
"""

import json
import os
from pathlib import Path

from smeg.client.configuring import load_config
from smeg.config.configuration import Config
from smeg.edges.disk.exit_override import write_exit_override
from smeg.edges.disk.saved_kill_switch import KillSwitchStep, delete_kill_switch
from smeg.edges.disk.state_files import LIFTED_KILL_SWITCH
from smeg.edges.disk.symlinks import refuse_links
from smeg.edges.exit_setting import with_exit_override
from smeg.edges.firewalls.nftables import TIMEOUT_SECONDS
from smeg.edges.system.commands import run
from smeg.edges.system.daemon_user import as_owner
from smeg.edges.system.service import executable_path
from smeg.errors import LocalError
from smeg.model.routes.exit_choice import ANY_EXIT_USE, ExitOverride
from smeg.util.replacing import replace
from smeg.util.text_decoding import UNDECODED

_STEP_SECONDS = 4 * TIMEOUT_SECONDS  # A step may run `nft` several times.


def change_kill_switch(step: KillSwitchStep, state_folder: Path, config_text: str = "") -> bool:
    """Returns whether the step has lifted or rearmed the kill switch. Only `rearm` and `restore-routing` need the
    configuration. Raises `LocalError`."""
    command = [str(executable_path()), f"--kill-switch={step}", f"--state-dir={state_folder}"]
    # A valid configuration has bytes that are not UTF-8 only in its comments.
    result = run(command, UNDECODED.sub("?", config_text), _STEP_SECONDS)
    if not result.worked:
        raise LocalError("internal", f"smeg-node could not change the kill switch: {result.error}", "try again")
    answer = json.loads(result.output)
    if "problem" in answer:
        raise LocalError(**answer["problem"])
    return bool(answer["changed"])


def stop_using_exit(config_file: Path | None) -> bool:
    """Remove the kill switch, and save a runtime override so that the next daemon uses no exit node. Returns whether
    the exit node settings changed; removing a leftover kill switch does not count. Raises `LocalError`."""
    config = load_config(config_file)
    if os.geteuid() != 0:
        message = "smeg-node is not running, and only root can change this host"
        raise LocalError("needs-root", message, "run this as root")
    changed = as_owner(config.state_dir, lambda: _turn_off(config), result=bool)
    change_kill_switch("remove", config.state_dir)
    return changed


def _turn_off(config: Config) -> bool:
    state_folder = config.state_dir
    refuse_links(state_folder)
    before = with_exit_override(config).exit
    # `turned_off` is the value of the configuration key `exitUse` to override. It may change, so use a wildcard.
    after = ExitOverride(use=False, offer=before.offer, turned_off=ANY_EXIT_USE, pin=before.pin)
    write_exit_override(state_folder, after)
    delete_kill_switch(state_folder, LIFTED_KILL_SWITCH)  # The table that `down --direct` has set aside for `up`.
    return replace(config, exit=after).exit_in_force != replace(config, exit=before).exit_in_force
