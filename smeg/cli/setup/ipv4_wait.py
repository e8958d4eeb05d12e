"""Waits until the node has claimed the address from `smeg-cli up --ipv4-address`, or reports why it cannot."""

import time
from ipaddress import IPv4Address
from typing import TypedDict

from smeg.cli.settings import CliSettings
from smeg.client.polling import poll_for
from smeg.commands.members import MEMBERS
from smeg.commands.node import STATUS
from smeg.model.addressing.ipv4 import number_of
from smeg.problems.routes import IPV4_OUT_OF_RANGE, IPV4_TAKEN, IPV4_UNUSED

_TIMEOUT = 15.0
"""In seconds. A new member must first sync the state of the mesh."""
_STALE_STATUS_SECONDS = 1.0
"""For this long, `status` may still report on the previously requested address."""
_REFUSAL_CODES = (IPV4_TAKEN.code, IPV4_OUT_OF_RANGE.code, IPV4_UNUSED.code)


class ChosenAddress(TypedDict, total=False):
    ipv4: str | None
    ipv4_refusal: str  # Why the host part of `ipv4` is not the requested one.


def await_address(settings: CliSettings, mesh: str, requested: str) -> ChosenAddress:
    """Only the host part of `requested` counts: its last two octets (`number_of`). `auto` accepts any address."""
    address = None
    refusal = ""
    fresh_at = time.monotonic() + _STALE_STATUS_SECONDS
    for _ in poll_for(_TIMEOUT):
        rows = settings.ask(MEMBERS({"mesh": mesh}))["members"]
        address = next((row.get("ipv4") for row in rows if row["self"]), None)
        if requested == "auto":
            return {"ipv4": address}
        if address and number_of(IPv4Address(address)) == number_of(IPv4Address(requested)):
            return {"ipv4": address}

        refusal = _reported_refusal(settings, mesh)
        if refusal and time.monotonic() >= fresh_at:
            break
    refusal = refusal or f"this node has not taken {requested} yet; see `smeg-cli status`"
    return {"ipv4": address, "ipv4_refusal": refusal}


def _reported_refusal(settings: CliSettings, mesh: str) -> str:
    """The daemon's reason for not taking the requested address. Empty if it reports none."""
    status = settings.ask(STATUS({"mesh": mesh}))
    for each in (*status["problems"], *status["notes"]):
        if each["code"] in _REFUSAL_CODES:
            return f"{each['message']}; {each['hint']}"
    return ""
