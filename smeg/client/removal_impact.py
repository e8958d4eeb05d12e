"""Asks the daemon what a mesh would lose if a member left or were evicted, such as its last admin or its root key."""

from smeg.commands.declaration import Ask
from smeg.commands.meshes import REMOVAL_LOSSES, LossesRequest
from smeg.commands.values import ProblemRow


def removal_warnings(
    ask: Ask, mesh: str, node: str | None, with_guests: bool = False, undo: int | None = None
) -> list[ProblemRow]:
    """The warnings about removing `node`, or this node if it is None."""
    request = LossesRequest(mesh=mesh, node=node, undo=undo) if undo else LossesRequest(mesh=mesh, node=node)
    return ask(REMOVAL_LOSSES({**request, "with_guests": True} if with_guests else request))["losses"]
