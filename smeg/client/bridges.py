"""Switches this node's bridge on or off, for `smeg-cli bridge` and the REST API."""

from smeg.client.polling import poll_for
from smeg.commands.bridges import BRIDGE, BRIDGES, BridgeList, BridgeRequest
from smeg.commands.declaration import Ask
from smeg.commands.values import Changed

HOST_SETUP_SECONDS = 1.0
"""How long to wait for a report that the host cannot forward."""


class ChangedBridges(BridgeList, Changed):
    """The bridged meshes after a change."""


def switch_bridge(ask: Ask, request: BridgeRequest) -> ChangedBridges:
    changed = ask(BRIDGE(request))["changed"]
    listed = ask(BRIDGES({}))
    if changed and request["on"]:
        for _ in poll_for(HOST_SETUP_SECONDS):
            listed = ask(BRIDGES({}))
            if listed["problems"]:
                break
    return {**listed, "changed": changed}
