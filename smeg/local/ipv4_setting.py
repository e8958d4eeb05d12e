"""Signs which IPv4 network a mesh has, and whether all members have an address in it."""

from __future__ import annotations

from typing import Any

from smeg.errors import LocalError
from smeg.local.authority import Authority
from smeg.local.directory import MemberDirectory
from smeg.model.ipv4 import NONE, PRIVATE, SETTING, network_of, read_range

COMMAND = "set-ipv4"


def set_ipv4(
    mesh: str, wanted: str, directory: MemberDirectory, authority: Authority
) -> tuple[tuple[bytes, ...], dict[str, Any]]:
    """The documents to publish, and the answer. There are no documents if nothing changes. `wanted` is a network,
    `NONE`, or empty for the network that the mesh has already. Raises `LocalError`."""
    now = network_of(mesh, directory.evicts.values())
    try:
        network = read_range(wanted) if wanted not in ("", NONE) else now.network
    except ValueError as error:
        hint = f"choose a /16 in {PRIVATE[0]}, such as 10.20.0.0/16"
        raise LocalError("bad-argument", f"this cannot be the network of a mesh: {error}", hint) from error
    for_all = wanted != NONE
    answer = {"range": str(network) if for_all else NONE}
    if (now.network, now.for_all) == (network, for_all):
        return (), answer
    value = str(network) if for_all else NONE
    return authority.set(SETTING, value.encode(), directory.settings().get(SETTING)), answer
