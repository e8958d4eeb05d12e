"""The commands that change the configuration without its file. Their settings are saved in the state folder.

`reloading.py` applies the new configuration, and the Host actor answers once the machine follows it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from smeg.commands.declaration import A, Command, R
from smeg.commands.exits import EXIT_OFFER, EXIT_PAUSE, EXIT_USE, ChoosingExit, OfferingExit, Pausing
from smeg.commands.shares import IPV4, SHARE, UNSHARE, AskingForIpv4, NewShare, OneNetwork
from smeg.commands.values import Changed
from smeg.config.configuration import Config
from smeg.edges.disk.exit_switch import read_switch, write_switch
from smeg.edges.disk.shares_file import read_shared, write_shared
from smeg.model.exits import ExitSwitch

Function = Callable[[Config, A, int], tuple[Config, R]]
SWITCHES: dict[Command[Any, Any], Function[Any, Any]] = {}


def switches(command: Command[A, R]) -> Callable[[Function[A, R]], Function[A, R]]:
    """Marks the function of a command. It gets the configuration, the checked arguments and the seconds since 1970. It
    returns the new configuration and the answer, or raises `LocalError`."""

    def register(function: Function[A, R]) -> Function[A, R]:
        SWITCHES[command] = function
        return function

    return register


def with_switches(config: Config) -> Config:
    """The configuration from a file, with the settings in its state folder."""
    return replace(config, exit=read_switch(config.state_dir), shared=read_shared(config.state_dir))


def save_switches(before: Config, after: Config) -> None:
    """Raises `LocalError`."""
    if after.exit != before.exit:
        write_switch(after.state_dir, after.exit)
    if after.shared != before.shared:
        write_shared(after.state_dir, after.shared)


@switches(EXIT_USE)
def _use_exit(config: Config, arguments: ChoosingExit, wall: int) -> tuple[Config, Changed]:
    node, or_direct = arguments.get("node", ""), arguments.get("or_direct", False)
    switch = ExitSwitch(arguments["use"], node, or_direct, config.exit.offer, arguments.get("local_names", False))
    return _with(config, exit=switch)


@switches(EXIT_PAUSE)
def _pause_exit(config: Config, arguments: Pausing, wall: int) -> tuple[Config, Changed]:
    return _with(config, exit=replace(config.exit, paused_until=wall + arguments["for"]))


@switches(EXIT_OFFER)
def _offer_exit(config: Config, arguments: OfferingExit, wall: int) -> tuple[Config, Changed]:
    return _with(config, exit=replace(config.exit, offer=arguments["offer"]))


@switches(SHARE)
def _share(config: Config, arguments: NewShare, wall: int) -> tuple[Config, Changed]:
    return _with(config, shared=config.shared.shared(arguments))


@switches(UNSHARE)
def _unshare(config: Config, arguments: OneNetwork, wall: int) -> tuple[Config, Changed]:
    return _with(config, shared=config.shared.unshared(arguments["network"]))


@switches(IPV4)
def _ask_for_ipv4(config: Config, arguments: AskingForIpv4, wall: int) -> tuple[Config, Changed]:
    return _with(config, shared=replace(config.shared, ipv4_for_all=arguments["on"]))


def _with(config: Config, **settings: Any) -> tuple[Config, Changed]:
    after = replace(config, **settings)
    return after, {"changed": after != config}
