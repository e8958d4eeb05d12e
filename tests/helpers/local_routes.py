"""Waits until a new address of this host receives packets."""

import subprocess

from tests.helpers.nodes import wait_for


def wait_for_local_route(address: str) -> None:
    """Linux adds the local route of an IPv6 address asynchronously, even with `nodad`. Earlier packets are lost."""
    show = ["ip", "-6" if ":" in address else "-4", "route", "show", "table", "local", address]
    wait_for(f"the local route of {address}", lambda: bool(subprocess.check_output(show)), 1)
