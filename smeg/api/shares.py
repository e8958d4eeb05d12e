"""Implements the REST operations that manage shared subnets (subnet routers) and the members' IPv4 addresses."""

from typing import Annotated, NotRequired, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.client.ipv4 import disable_ipv4, enable_ipv4
from smeg.client.sharing import SharedSubnet, SharePreview, preview_share, share_network
from smeg.commands.declaration import Http
from smeg.commands.shares import SHARES, UNSHARE, ShareList, SubnetArguments
from smeg.commands.values import Changed, Constraints, NoArguments, NodeRef, OfflineInMesh

router = APIRouter()
_MapTo = TypedDict("_MapTo", {"as": NotRequired[Annotated[str, Constraints("subnet", example="10.201.0.0/24")] | None]})


class SubnetAtSite(SubnetArguments, _MapTo):
    site: NotRequired[Annotated[str, Constraints("dns label", example="office")] | None]
    """A name for the site; by default the present one, or the name of this node. Subnet routers with the same subnet
    and site fail over to each other."""


class PreviewShareRequest(SubnetAtSite):
    node: NotRequired[NodeRef]
    """The member that would share the subnet. Default: this node."""
    mesh: NotRequired[Annotated[str, Constraints("name or id", example="paris")]]
    """The mesh of `node`."""


class ShareSubnetRequest(SubnetAtSite):
    translate: NotRequired[bool]
    """Default: true. With false, machines in the subnet see the members' own addresses, and need a route back."""
    both_ways: NotRequired[bool]
    """Allow connections from the subnet to members and to other shared subnets."""


class ChangedShares(ShareList, Changed):
    """The shared subnets after a change."""


class Shared(SharedSubnet, ShareList):
    """The outcome of sharing a subnet, with the list of all shared subnets."""


class EnableIpv4Request(OfflineInMesh):
    range: NotRequired[Annotated[str, Constraints("ipv4 network", example="10.20.0.0/16")] | None]
    """The IPv4 network of the mesh."""


@operation(router, Http("GET /shares"))
def shares(daemon: Daemon, arguments: NoArguments) -> ShareList:
    """The shared subnets and their subnet routers."""
    return daemon.ask(SHARES({}))


@operation(router, Http("GET /shares/preview"))
def check_share(daemon: Daemon, arguments: PreviewShareRequest) -> SharePreview:
    """The errors and warnings that sharing a subnet would give. Nothing is changed."""
    mapped = arguments.get("as") or ""
    return preview_share(
        daemon.ask, arguments["network"], arguments.get("site"), mapped, arguments.get("mesh"), arguments.get("node")
    )


@operation(router, Http("PUT /shares"))
def share(daemon: Daemon, arguments: ShareSubnetRequest) -> Shared:
    """Make this host a subnet router. `as` adds a mapped subnet (1:1 NAT), for subnets that overlap."""
    translate = arguments.get("translate", True)
    both_ways = arguments.get("both_ways", False)
    network = arguments["network"]
    site = arguments.get("site")
    mapped = arguments.get("as") or ""
    result = share_network(daemon.ask, network, site, translate=translate, mapped_subnet=mapped, both_ways=both_ways)
    return {**result, **daemon.ask(SHARES({}))}


@operation(router, Http("DELETE /shares"))
def unshare(daemon: Daemon, arguments: SubnetArguments) -> ChangedShares:
    """Stop sharing a subnet."""
    return _with_share_list(daemon, daemon.ask(UNSHARE(arguments)))


@operation(router, Http("PUT /meshes/{mesh}/ipv4", name="ask_for_ipv4", query=("range", "offline")))
def enable_mesh_ipv4(daemon: Daemon, arguments: EnableIpv4Request) -> ChangedShares:
    """Give all members IPv4 addresses."""
    signed = enable_ipv4(daemon.ask, arguments["mesh"], arguments.get("range") or "", arguments.get("offline", False))
    return _with_share_list(daemon, signed)


@operation(router, Http("DELETE /meshes/{mesh}/ipv4", name="ask_for_none"))
def disable_mesh_ipv4(daemon: Daemon, arguments: OfflineInMesh) -> ChangedShares:
    """Turn IPv4 off. Members keep their addresses while one of them shares an IPv4 subnet or requests IPv4."""
    return _with_share_list(daemon, disable_ipv4(daemon.ask, arguments["mesh"], arguments.get("offline", False)))


def _with_share_list(daemon: Daemon, result: Changed) -> ChangedShares:
    return {**daemon.ask(SHARES({})), "changed": result["changed"]}
