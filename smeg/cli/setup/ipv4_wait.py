"""The step of `smeg-cli up --ipv4-address` that finds out whether the node has taken the address."""

from __future__ import annotations

import time
from ipaddress import IPv4Address
from typing import Any

from smeg.cli.settings import CliSettings
from smeg.commands.members import MEMBERS
from smeg.commands.node import STATUS
from smeg.model.addressing.ipv4 import number_of
from smeg.problems.routes import IPV4_TAKEN, IPV4_UNFIT, IPV4_UNUSED
from smeg.steps.polling import poll_for

_TIMEOUT = 15.0
"""In seconds. A newcomer first needs the documents of the mesh."""
_SETTLING = 1.0
"""Seconds for which `status` may still be about the former choice."""
_REFUSALS = (IPV4_TAKEN.code, IPV4_UNFIT.code, IPV4_UNUSED.code)


def await_address(settings: CliSettings, mesh: str, chosen: str) -> dict[str, Any]:
    """The fields for the result of `up`: this node's IPv4 address, and the reason if it is not the chosen one."""
    address, refusal = None, ""
    settled_at = time.monotonic() + _SETTLING
    for _ in poll_for(_TIMEOUT):
        rows = settings.ask(MEMBERS({"mesh": mesh})).get("members", [])
        address = next((row.get("ipv4") for row in rows if row.get("self")), None)
        if chosen == "auto" or (address and number_of(IPv4Address(address)) == number_of(IPv4Address(chosen))):
            return {"ipv4": address}
        status = settings.ask(STATUS({"mesh": mesh}))
        found = (each for each in (*status["problems"], *status.get("notes", [])) if each["code"] in _REFUSALS)
        refusal = next((f"{each['message']}; {each['hint']}" for each in found), "")
        if refusal and time.monotonic() >= settled_at:
            break
    return {"ipv4": address, "ipv4_refusal": refusal or f"this node has not taken {chosen} yet; see `smeg-cli status`"}
