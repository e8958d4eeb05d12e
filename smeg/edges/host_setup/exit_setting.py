"""Finds the runtime override of `smeg-cli exit`. If `exit.json` is lost, the kill switch stays as it was: it is neither
lifted nor added, and traffic goes through no other exit node than before."""

from __future__ import annotations

from smeg.config.configuration import Config
from smeg.edges.disk.exit_override import load_exit_override
from smeg.edges.disk.saved_kill_switch import is_kill_switch_saved, load_kill_switch
from smeg.edges.host_setup.tables import has_kill_switch
from smeg.model.routes.exit_choice import ExitOverride
from smeg.replacing import replace

_UNKNOWN_EXIT = "(unknown)"
"""No member can have this name, so the kill switch blocks."""


def with_exit_override(config: Config) -> Config:
    saved, _ = load_kill_switch(config.state_dir)
    repeated = saved.override if saved is not None else None
    # Without `exit use`, the kill switch comes from the configuration, and there may never have been an `exit.json`.
    override, damage = load_exit_override(config.state_dir, is_expected=repeated is not None and repeated.use is True)
    if damage is not None:
        override = repeated or _keeping_kill_switch(replace(config, exit=ExitOverride()))
    return replace(config, exit=override or ExitOverride()).with_damage(damage)


def _keeping_kill_switch(config: Config) -> ExitOverride:
    """The override to assume if nothing is known but whether there is a kill switch."""
    is_on = is_kill_switch_saved(config.state_dir) or (config.has_interfaces and has_kill_switch())
    if is_on:
        # The key `exitUse` takes precedence over this.
        return ExitOverride(use=True, node=_UNKNOWN_EXIT)
    return ExitOverride(use=False, turned_off=config.exit_use) if config.routes.uses_exit else ExitOverride()
