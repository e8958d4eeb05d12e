"""Refuses to use or to become an exit node if that would form a routing loop.

An exit node can itself use an exit node. Routing never installs such a loop, but one node would lose internet access.
"""

from collections import deque
from collections.abc import Iterable

from smeg.commands.exits import ExitList, ExitRow, WithheldExit
from smeg.errors import LocalError


def check_no_loop(exit_list: ExitList, own_id: str, first_hops: Iterable[str], hint: str) -> None:
    """Search breadth-first from the exit nodes with the ids in `first_hops`, and raise `LocalError` if their traffic
    leads back to the node `own_id`. Exit nodes count even while they are *withheld*: not advertised after a fault."""
    rows: list[ExitRow | WithheldExit] = [*exit_list["exits"], *exit_list["withheld"]]
    names = {row["node"]: row["name"] for row in rows}

    paths = deque([node] for node in dict.fromkeys(first_hops) if node != own_id)
    seen = {path[0] for path in paths}
    while paths:
        path = paths.popleft()
        next_exits: list[str] = []
        for row in rows:
            if row["node"] == path[-1]:
                next_exits += row["uses"]
        if own_id in next_exits:
            chain = ", which uses ".join([*(names[node] for node in path), "this host"])
            raise LocalError("exit-loop", f"that would be a loop: this host would use {chain}", hint)
        paths += [[*path, node] for node in next_exits if node not in seen]
        seen.update(next_exits)
