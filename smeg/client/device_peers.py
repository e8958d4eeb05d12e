"""Finds the peer of a new or existing device. On an admin, that may be another machine."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple, cast

from smeg.commands.declaration import Ask, Call, Fields
from smeg.commands.devices import ASK_PEER, DEVICE_HOST, DEVICE_PEERS, DevicePeersRequest
from smeg.errors import RemoteError, suppress_codes


class DevicePeer(NamedTuple):
    """Sends device commands to a peer, through this node's daemon."""

    local: Ask
    node: str = ""
    """The peer's id. Empty for this node."""

    def ask[R: Fields](self, call: Call[R], /) -> R:
        if not self.node:
            return self.local(call)
        mesh = str(call.arguments["mesh"])
        arguments = dict(call.arguments)
        response = self.local(ASK_PEER({"mesh": mesh, "node": self.node, "name": call.name, "arguments": arguments}))
        return cast("R", response["result"])

    @contextmanager
    def parsing(self) -> Iterator[None]:
        """The daemon has checked the types in the peer's responses, but not the syntax of addresses and names."""
        try:
            yield
        except ValueError as error:
            if not self.node:
                raise
            message = f"the peer has sent an invalid value: {error}"
            raise RemoteError("bad-reply", message, "run the command there") from error


def choose_peer(ask: Ask, request: DevicePeersRequest, needs_exit: bool = False) -> DevicePeer:
    """The peer for a new device. If all candidates are unfit, it is the last one, whose refusal says why."""
    *preferred, last = ask(DEVICE_PEERS(request))["peers"] or [""]
    for peer in (DevicePeer(ask, node) for node in preferred):
        with suppress_codes("remote-devices-off", "peer-offline", "peer-unanswered"):
            if peer.ask(DEVICE_HOST({"mesh": request["mesh"]}))["offers_exit"] or not needs_exit:
                return peer
    return DevicePeer(ask, last)
