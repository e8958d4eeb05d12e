"""Handles the `exit` commands, which override at runtime whether this host uses or is an exit node.

They refuse to contradict the configuration keys `exitUse` and `exitOffer`. Only root's `exit off` always works.
`or_direct` turns the kill switch off, and `local_names` allows DNS queries to the LAN.
The handlers share one signature for `overrides.py`, so all take the Unix time `wall`.
"""

import os

from smeg.commands.exits import AdvertiseExitRequest, PauseExitRequest, UseExitRequest
from smeg.config.command_keys import ANY_EXIT, NO_EXIT
from smeg.config.configuration import Config
from smeg.edges.disk.state_files import EXIT
from smeg.edges.exit_setting import read_exceptions
from smeg.errors import LocalError, Problem, set_in_configuration_error
from smeg.model.host_setup.host_plan import ip_versions_covered_by
from smeg.model.routes.exit_choice import ExitOverride, ExitPin
from smeg.model.routes.route_policy import matches_exit
from smeg.problems.exits import EXIT_EXCEPTION_REFUSED, EXIT_TURNED_OFF
from smeg.util.replacing import replace


def use_exit(config: Config, arguments: UseExitRequest, wall: int) -> Config:
    """Handle `exit use` and `exit off`. Raises `LocalError` if the request contradicts `exitUse`, or excepts
    the whole internet."""
    node = arguments.get("node", "")
    name = arguments.get("name", "")
    or_direct = arguments.get("or_direct", False)
    local_names = arguments.get("local_names", False)
    override = ExitOverride(arguments["use"], node, or_direct, offer=config.exit.offer, local_names=local_names)
    if not override.use:
        # `turned_off` holds the value of `exitUse` that is overridden, so that a new value applies again.
        return replace(config, exit=replace(override, turned_off=config.exit_use, pin=config.exit.pin))

    exceptions = read_exceptions(arguments.get("exceptions", ()), daemon_uid=os.geteuid())
    if not config.exit_use:
        if ip_versions_covered_by(exceptions.networks) == [4, 6]:
            message = "these exceptions cover all of IPv4 and IPv6, so no traffic would go through the exit node"
            raise LocalError("bad-argument", message, "name smaller networks; to use none, run `smeg-cli exit off`")
        return replace(config, exit=replace(override, exceptions=exceptions))

    # The configuration chooses the exit node. Asking for the same ends an `exit off` or a pause, or else the pin.
    is_same_exit = matches_exit(config.exit_name, node, name) if node else config.exit_use == ANY_EXIT
    has_same_flags = or_direct == config.exit_or_direct and local_names == config.exit_local_names
    if is_same_exit and has_same_flags and exceptions == config.configured_exceptions:
        resumes = config.is_exit_turned_off or config.exit.paused_until
        pin = config.exit.pin if resumes else ExitPin()
        return replace(config, exit=replace(config.exit, paused_until=0, turned_off="", pin=pin))
    alternative = "" if config.exit_use == NO_EXIT else f"run `{_equivalent_command(config)}`"
    raise set_in_configuration_error("exitUse", "the exit node of this host", alternative)


def limit_to_operator(before: Config, after: Config) -> Config:
    """The part of a change that an operator may make. Root's flags and exceptions stay, also through `exit off`."""
    kept = replace(before.exit, use=after.exit.use, node=after.exit.node, paused_until=after.exit.paused_until)
    return replace(before, exit=kept)


def check_open_to_operators(config: Config) -> None:
    """Raises `LocalError` if only root may switch the exit node."""
    hint = "run this as root, for example with sudo"
    if config.exit_use:
        message = "an operator cannot switch the exit node, because exitUse sets it in the configuration of smeg-node"
        raise LocalError("no-permission", message, hint)
    if config.is_damaged(EXIT.name):  # Saving it would hide that root's settings may be lost.
        raise LocalError("no-permission", f"an operator cannot switch the exit node while {EXIT.name} is damaged", hint)


def _equivalent_command(config: Config) -> str:
    words = [] if config.exit_use == ANY_EXIT else [config.exit_name]
    flags = {"--or-direct": config.exit_or_direct, "--local-names": config.exit_local_names}
    words += [flag for flag, is_set in flags.items() if is_set]
    words += [f"--except {entry}" for entry in config.configured_exceptions.texts()]
    return " ".join(["smeg-cli exit use", *words])


def refused_exception_problems(config: Config) -> list[Problem]:
    if not config.exit_use or not config.exit_in_force.use:
        return []
    reasons = config.refused_exceptions.values()
    return [EXIT_EXCEPTION_REFUSED.problem(f"exitExcept: {reason}") for reason in reasons]


def exit_off_notes(config: Config) -> list[Problem]:
    if not config.is_exit_turned_off or config.is_damaged(EXIT.name):
        return []
    message = f"internet traffic leaves directly: `smeg-cli exit off` has overridden `exitUse: {config.exit_use}`"
    return [EXIT_TURNED_OFF.problem(message, command=_equivalent_command(config))]


def pause_exit(config: Config, arguments: PauseExitRequest, wall: int) -> Config:
    return replace(config, exit=replace(config.exit, paused_until=wall + arguments["for"]))


def advertise_exit(config: Config, arguments: AdvertiseExitRequest, wall: int) -> Config:
    if config.exit_offer is None:
        return replace(config, exit=replace(config.exit, offer=arguments["offer"]))
    if config.exit_offer != arguments["offer"]:
        raise set_in_configuration_error("exitOffer", "whether this host is an exit node")
    return config
