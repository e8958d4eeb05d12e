"""Lets `why` take a name that only the host's resolver knows: a public name, or one in a split DNS domain.

The CLI resolves it. The daemon never does, because a lookup may block, and read-only users could abuse it.
"""

import re
from collections.abc import Callable

from smeg.commands.declaration import Ask
from smeg.commands.exits import EXITS
from smeg.edges.dns.host_resolver import addresses_of
from smeg.errors import Problem, SmegError

_DOMAIN_NAME = re.compile(r"([\w-]+\.)+[a-z][\w-]*\.?", re.IGNORECASE)
"""A single label is left out: it is a mistyped member, which a search domain might turn into some other host."""


def by_name_or_its_address[R](ask: Ask, question: Callable[[str], R], destination: str) -> tuple[R, list[str]]:
    """The answer for a destination or, if no mesh knows that name, for the address that applications would try first.
    Also returns notes that say which address that is. Raises `SmegError`."""
    try:
        return question(destination), []
    except SmegError as error:
        if error.problem.code != "unknown-node" or not _DOMAIN_NAME.fullmatch(destination):
            raise
        addresses = addresses_of(destination)
        if not addresses:
            message, hint = _why_unresolved(ask, destination, error.problem, has_failed=addresses is None)
            raise type(error)(error.problem.code, message, hint) from None

    first = addresses[0]
    notes = [f"this host's resolver gives {first} for {destination}"]
    # Exit nodes and their exceptions can differ between the IP versions.
    if other := next((each for each in addresses if each.version != first.version), None):
        notes.append(f"its IPv{other.version} address may take another path: see `smeg-cli why {other}`")
    return question(str(first)), notes


def _why_unresolved(ask: Ask, name: str, unknown: Problem, has_failed: bool) -> tuple[str, str]:
    """A message and a hint. Only a resolver that works and denies the name suggests a mistyped member."""
    exits = ask(EXITS({}))
    has_kill_switch = exits["uses"] and not exits["or_direct"] and not exits["paused_until"]
    has_exit = any(row["used"] for row in exits["exits"])
    if has_kill_switch and not has_exit:
        message = f"{name} does not resolve, and the kill switch blocks the internet, as no exit node is in use"
        return message, "`smeg-cli status` says why; to use the internet directly, run `smeg-cli exit off`"
    if has_failed:
        message = f"this host's resolver fails for {name}, and no mesh has that name"
        return message, "see `smeg-cli status`, or give an address instead of the name"
    return f"{unknown.message}; this host's resolver does not know {name}", unknown.hint
