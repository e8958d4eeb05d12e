"""The commands that change the configuration without its file. Their settings are saved in the state folder.

They refuse to change what the keys `share`, `exitOffer` and `exitUse` have set. Only `exit off` always works.
`reloading.py` applies the new configuration, and the Host actor answers once the machine follows it.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from smeg.answers.queries import Query, precheck
from smeg.commands.declaration import A, Command, R
from smeg.commands.exits import EXIT_OFFER, EXIT_PAUSE, EXIT_USE, AdvertiseExitRequest, PauseExitRequest, UseExitRequest
from smeg.commands.node import RENAME, Renamed, RenameRequest
from smeg.commands.shares import IPV4, SHARE, UNSHARE, Ipv4Request, ShareRequest, SubnetArguments
from smeg.commands.values import SHORT_ID_LENGTH, Changed
from smeg.config.command_keys import ANY_EXIT, NO_EXIT
from smeg.config.configuration import Config, defaults
from smeg.dns_labels import LABEL_RULE, is_label, label
from smeg.documents.addresses import node_id
from smeg.edges.as_root.protected_files import with_accepted_domains
from smeg.edges.disk.exit_override import read_exit_override, write_exit_override
from smeg.edges.disk.keyfiles import PRIVATE_FILE, write_file
from smeg.edges.disk.shares_file import read_shared, write_shared
from smeg.errors import LocalError, Problem, set_in_configuration_error
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.local_shares import read_network
from smeg.model.routes.route_policy import names_exit
from smeg.problems.exits import EXIT_TURNED_OFF
from smeg.replacing import replace

_RENAMED = "renamed"
"""A file with two words: the name from `rename`, and the configured name that it replaces."""
Function = Callable[[Config, A, int], tuple[Config, R]]
OVERRIDE_HANDLERS: dict[Command[Any, Any], Function[Any, Any]] = {}


def switches(command: Command[A, R]) -> Callable[[Function[A, R]], Function[A, R]]:
    """Marks the function of a command. It gets the configuration, the checked arguments and the seconds since 1970. It
    returns the new configuration and the answer, or raises `LocalError`."""

    def register(function: Function[A, R]) -> Function[A, R]:
        OVERRIDE_HANDLERS[command] = function
        return function

    return register


def with_overrides(config: Config) -> Config:
    """The configuration from a file, with the settings in its state folder."""
    config = with_accepted_domains(replace(config, name=_name_in_force(config)))
    return replace(config, exit=read_exit_override(config.state_dir), shared=read_shared(config.state_dir))


def save_overrides(before: Config, after: Config) -> None:
    """Raises `LocalError`."""
    if after.name != before.name:
        names = f"{after.name} {_configured_name(before)}\n"
        write_file(after.state_dir / _RENAMED, names.encode(), PRIVATE_FILE)
    if after.exit != before.exit:
        write_exit_override(after.state_dir, after.exit)
    if after.shared != before.shared:
        write_shared(after.state_dir, after.shared)


@switches(EXIT_USE)
def _use_exit(config: Config, arguments: UseExitRequest, wall: int) -> tuple[Config, Changed]:
    node, or_direct = arguments.get("node", ""), arguments.get("or_direct", False)
    switch = ExitOverride(arguments["use"], node, or_direct, config.exit.offer, arguments.get("local_names", False))
    if not switch.use:
        return _with(config, exit=replace(switch, turned_off=config.exit_use))
    if not config.exit_use:
        return _with(config, exit=switch)
    is_same_exit = names_exit(config.exit_use, node, arguments.get("name", "")) if node else config.exit_use == ANY_EXIT
    if not is_same_exit or (or_direct, switch.local_names) != (config.exit_or_direct, config.exit_local_names):
        otherwise = "" if config.exit_use == NO_EXIT else f"run `{_command_for_key(config)}`"
        raise set_in_configuration_error("exitUse", "the exit node of this host", otherwise)
    return _with(config, exit=replace(config.exit, paused_until=0, turned_off=""))


def _command_for_key(config: Config) -> str:
    """The command that says the same as `exitUse`."""
    words = {config.exit_use: config.exit_use != ANY_EXIT, "--or-direct": config.exit_or_direct}
    words["--local-names"] = config.exit_local_names
    return " ".join(["smeg-cli exit use", *(word for word, is_given in words.items() if is_given)])


def overridden_keys(config: Config) -> list[Problem]:
    """The note for `status` if the configuration does not hold."""
    if not config.is_exit_turned_off:
        return []
    message = f"internet traffic leaves directly: `smeg-cli exit off` has overridden `exitUse: {config.exit_use}`"
    return [EXIT_TURNED_OFF.problem(message, command=_command_for_key(config))]


@switches(EXIT_PAUSE)
def _pause_exit(config: Config, arguments: PauseExitRequest, wall: int) -> tuple[Config, Changed]:
    return _with(config, exit=replace(config.exit, paused_until=wall + arguments["for"]))


@switches(EXIT_OFFER)
def _offer_exit(config: Config, arguments: AdvertiseExitRequest, wall: int) -> tuple[Config, Changed]:
    if config.exit_offer is None:
        return _with(config, exit=replace(config.exit, offer=arguments["offer"]))
    if config.exit_offer != arguments["offer"]:
        raise set_in_configuration_error("exitOffer", "whether this host is an exit node")
    return _with(config)


@switches(SHARE)
def _share(config: Config, arguments: ShareRequest, wall: int) -> tuple[Config, Changed]:
    if not _is_in_key(config, arguments["network"]):
        return _with(config, shared=config.shared.shared(arguments))
    if config.shared_in_force.shared(arguments) != config.shared_in_force:
        raise set_in_configuration_error("share", f"how {arguments['network']} is shared")
    return _with(config)


def _is_in_key(config: Config, network: str) -> bool:
    return read_network(network) in {each.network for each in config.share}


@switches(UNSHARE)
def _unshare(config: Config, arguments: SubnetArguments, wall: int) -> tuple[Config, Changed]:
    if _is_in_key(config, arguments["network"]):
        raise set_in_configuration_error("share", f"that {arguments['network']} is shared")
    # For its error, which lists all shared networks.
    config.shared_in_force.unshared(arguments["network"])
    return _with(config, shared=config.shared.unshared(arguments["network"]))


@switches(IPV4)
def _ask_for_ipv4(config: Config, arguments: Ipv4Request, wall: int) -> tuple[Config, Changed]:
    return _with(config, shared=replace(config.shared, ipv4_for_all=arguments["on"]))


def _with(config: Config, **settings: Any) -> tuple[Config, Changed]:
    after = replace(config, **settings)
    return after, {"changed": after != config}


@precheck(RENAME)
def _refuse_taken_name(query: Query, arguments: RenameRequest) -> None:
    name, own = _label(arguments["name"]), query.dashboard.node
    for view in query.dashboard.meshes.values():
        if own in view.table and view.table[own].record.name == name:
            continue
        view.facts.settings.given_names.check_is_free(name, view.name)
        if any(client.name == name for _, client in view.facts.at(query.wall).devices.values()):
            raise LocalError("name-taken", f"in {view.name}, a device is called {name}", "choose another name")
        for key, member in view.table.items():
            if key != own and name in (member.record.name, member.record.profile.alias):
                holder = node_id(key)[:SHORT_ID_LENGTH]
                kind = "name of" if name == member.record.name else f"alias of {member.record.name},"
                hint = "choose another name"
                if key in view.pruned:
                    hint += f"; if that node is gone for good, run `smeg-cli evict {view.name} {holder}` on an admin"
                raise LocalError("name-taken", f"in {view.name}, {name} is the {kind} {holder}", hint)


@switches(RENAME)
def _rename(config: Config, arguments: RenameRequest, wall: int) -> tuple[Config, Renamed]:
    name, configured = _label(arguments["name"]), _configured_name(config)
    replaces = "" if name == configured else configured
    answer = Renamed(name=name, former=config.name, replaces=replaces, changed=name != config.name)
    return replace(config, name=name), answer


def _label(text: str) -> str:
    try:
        return label(text)
    except ValueError as error:
        raise LocalError("bad-name", f"the name {error}", f"a name is {LABEL_RULE}") from None


def _name_in_force(config: Config) -> str:
    """The later change wins: `rename`, or a new `name` in the configuration. A new host name does not count."""
    if (saved := _saved_names(config.state_dir)) is None:
        return config.name
    name, replaced = saved
    if config.name in (replaced, defaults(socket.gethostname(), True, {}).name) and name != replaced:
        return name
    # If the file stays, it is ignored again the next time.
    with suppress(OSError):
        (config.state_dir / _RENAMED).unlink()
    return config.name


def _configured_name(config: Config) -> str:
    """The name that this node would have without `rename`."""
    saved = _saved_names(config.state_dir)
    return saved[1] if saved is not None and saved[0] == config.name else config.name


def _saved_names(folder: Path) -> tuple[str, str] | None:
    """The words in `_RENAMED`. A damaged file counts as none."""
    with suppress(OSError, ValueError):
        name, replaced = (folder / _RENAMED).read_text().split()
        return (name, replaced) if is_label(name) else None
    return None
