"""Refuses to use or to offer an exit if traffic would then loop.

The routing table never makes such a loop, but one of the exits would be left without a way out.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from smeg.commands.exits import ExitList, ExitRow, WithheldExit
from smeg.errors import LocalError


def check_no_loop(known: ExitList, own: str, used: Iterable[str], hint: str) -> None:
    """Raises `LocalError` if one of the exits with the ids in `used` passes its traffic on to the node `own`, perhaps
    through others. `known` is the daemon's answer to `exits`."""
    rows: list[ExitRow | WithheldExit] = [*known["exits"], *known.get("withheld", ())]
    names = {row["node"]: row["name"] for row in rows}
    paths = deque([node] for node in dict.fromkeys(used) if node != own)
    seen = {path[0] for path in paths}
    while paths:
        path = paths.popleft()
        beyond = [node for row in rows if row["node"] == path[-1] for node in row.get("uses", ())]
        if own in beyond:
            circle = ", which uses ".join([*(names[node] for node in path), "this host"])
            raise LocalError("exit-loop", f"that would be a loop: this host would use {circle}", hint)
        paths += [[*path, node] for node in beyond if node not in seen]
        seen.update(beyond)
