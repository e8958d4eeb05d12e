"""Implements the REST operations that choose an exit node for this host, and advertise this host as one."""

from typing import NotRequired, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.client.exits import UsedExits, advertise_exit, pause_exit, use_exit
from smeg.commands.declaration import Http
from smeg.commands.exits import EXIT_OFFER, EXIT_USE, EXITS, ExitList, ExitOptions, Pause
from smeg.commands.values import Changed, NoArguments, NodeRef

router = APIRouter()
StopExitRequest = TypedDict("StopExitRequest", {"for": NotRequired[Pause | None]})


class UseExitArguments(ExitOptions):
    node: NotRequired[NodeRef | None]
    """The exit node to use. Default: balance the load over all exit nodes."""


class ChangedExits(ExitList, Changed):
    """The exit nodes after a change."""


@operation(router, Http("PUT /exits/used"))
def use(daemon: Daemon, arguments: UseExitArguments) -> UsedExits:
    """Route this host's internet traffic through exit nodes. The kill switch blocks it while none is reachable.

    The answer comes when the exit works, or after about 20 seconds.
    """
    no_kill_switch = arguments.get("or_direct", False)
    use_lan_dns = arguments.get("local_names", False)
    exceptions = arguments.get("exceptions", ())
    return use_exit(daemon.ask, arguments.get("node"), no_kill_switch, use_lan_dns, exceptions=exceptions)


@operation(router, Http("DELETE /exits/used"))
def use_none(daemon: Daemon, arguments: StopExitRequest) -> ChangedExits:
    """Stop using an exit node. With `for`, it is used again after that time."""
    if seconds := arguments.get("for"):
        return {**pause_exit(daemon.ask, seconds), "changed": True}
    return _with_exit_list(daemon, daemon.ask(EXIT_USE({"use": False})))


@operation(router, Http("PUT /exits/own"))
def offer(daemon: Daemon, arguments: NoArguments) -> ChangedExits:
    """Make this host an exit node."""
    return _with_exit_list(daemon, {"changed": advertise_exit(daemon.ask)})


@operation(router, Http("DELETE /exits/own"))
def offer_none(daemon: Daemon, arguments: NoArguments) -> ChangedExits:
    """Stop being an exit node."""
    return _with_exit_list(daemon, daemon.ask(EXIT_OFFER({"offer": False})))


def _with_exit_list(daemon: Daemon, result: Changed) -> ChangedExits:
    return {**daemon.ask(EXITS({})), **result}
