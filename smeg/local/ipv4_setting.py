"""Signs which IPv4 network a mesh has, and whether all members have an address in it."""

from __future__ import annotations

from smeg.errors import LocalError
from smeg.local.context import Arguments, MeshContext, Signed
from smeg.model.ipv4 import NONE, PRIVATE, SETTING, network_of, read_range

COMMAND = "set-ipv4"


def set_ipv4(context: MeshContext, arguments: Arguments) -> Signed:
    """The argument `range` is a network, `NONE`, or empty for the network that the mesh has already."""
    wanted = str(arguments.get("range", ""))
    now = network_of(context.mesh, context.directory.admin_documents.values())
    try:
        network = read_range(wanted) if wanted not in ("", NONE) else now.network
    except ValueError as error:
        hint = f"choose a /16 in {PRIVATE[0]}, such as 10.20.0.0/16"
        raise LocalError("bad-argument", f"this cannot be the network of a mesh: {error}", hint) from error
    for_all = wanted != NONE
    value = str(network) if for_all else NONE
    if (now.network, now.for_all) == (network, for_all):
        return (), {"range": value}
    return context.authority.set(SETTING, value.encode(), context.directory.settings().get(SETTING)), {"range": value}
