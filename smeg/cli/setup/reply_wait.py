"""Pings some members for `smeg-cli up`, until they reply or the time is up."""

import math
import time

from smeg.cli.settings import CliSettings
from smeg.client.disk_failures import require_working_disk
from smeg.client.pings import MAX_PINGED, ping_all
from smeg.client.polling import poll_for
from smeg.commands.members import MEMBERS
from smeg.errors import LocalError
from smeg.util.backoff import Backoff

_FIRST_REPLY_TIMEOUT = 30.0
"""Seconds to wait for the first member to reply to a ping, unless --timeout is given."""
_OTHERS_TIMEOUT = 5.0
"""Seconds to wait for the other members after the first has replied."""
_FIRST_PING_TIMEOUT = 1.0
"""Seconds to wait for an echo reply. It doubles each round, because the link may be slow."""
_MAX_PING_TIMEOUT = 4.0


def ping_members(
    settings: CliSettings, mesh: str, others_exist: bool, deadline: float | None
) -> tuple[dict[str, str], dict[str, str]]:
    """Ping some members. Returns those that reply and those that do not, as names by address. With `others_exist`,
    an empty member list means that the daemon has not synced yet, so polling continues. Raises `LocalError`."""
    reached: dict[str, str] = {}
    timeouts = Backoff(first=_FIRST_PING_TIMEOUT, longest=_MAX_PING_TIMEOUT, reset_after=math.inf)
    others_deadline = math.inf
    seconds = _FIRST_REPLY_TIMEOUT if deadline is None else max(deadline - time.monotonic(), _OTHERS_TIMEOUT)

    for _ in poll_for(seconds):
        others = _other_members(settings, mesh)
        if not others and not others_exist:
            return {}, {}

        to_ping = {address: address for address in others if address not in reached}
        replied = ping_all(to_ping, timeouts.next_wait, ask=settings.ask)
        reached |= {address: others[address] for address in replied}
        timeouts.failed(time.monotonic())
        if reached:
            # The paths to the other members may take longer to set up.
            others_deadline = min(others_deadline, time.monotonic() + _OTHERS_TIMEOUT)
            if len(reached) >= len(others) or time.monotonic() >= others_deadline:
                break

    if not others and not reached:
        require_working_disk(settings.ask)
        message = f"this machine has joined, but knows no other member after {seconds:.0f} s"
        raise LocalError("no-answer", message, "see `smeg-cli status`")
    silent = {address: name for address, name in others.items() if address not in reached}
    return reached, silent


def _other_members(settings: CliSettings, mesh: str) -> dict[str, str]:
    """The names of up to `MAX_PINGED` other members, by address. Offline members count only if none is alive."""
    members = settings.ask(MEMBERS({"mesh": mesh}))["members"]
    rows = [row for row in members if not row["self"]]
    alive = [row for row in rows if row["state"] == "alive"]
    candidates = alive or rows
    return {row["address"]: row["name"] for row in candidates[:MAX_PINGED]}
