"""Operations on shared networks: those behind other members, and those behind this host."""

from __future__ import annotations

from typing import Annotated

from fastapi import APIRouter, Query, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body
from smeg.api.daemon import DaemonParam
from smeg.api.models import MeshName, NodeName, Problem
from smeg.api.notations import (
    Label,
    MeshInPath,
    MeshRange,
    Network,
    Truth,
)
from smeg.api.responses import json
from smeg.cli.ipv4 import disable_ipv4, enable_ipv4
from smeg.cli.sharing import share_network

router = APIRouter()
Range = Annotated[
    MeshRange | None, Query(alias="range", description="The IPv4 network of the mesh.", examples=["10.20.0.0/16"])
]


class Sharing(Body):
    network: Network = Field(description="A network that this host reaches.", examples=["192.168.1.0/24"])
    also_as: Network | None = Field(
        None,
        alias="as",
        description="Other addresses for the same machines, if `network` is also somewhere else.",
        examples=["10.201.0.0/24"],
    )
    site: Label | None = Field(
        None,
        description="A name for the site of the network; by default the name of this node. Nodes that share the same "
        "network at the same site replace each other.",
        examples=["office"],
    )
    translate: Truth = Field(
        True,
        description="Without it, machines there see the members' own addresses, and need a route back.",
        examples=[True],
    )
    both_ways: Truth = Field(
        False, description="Let machines there begin connections to members and other shares.", examples=[False]
    )


class Share(NodeName):
    network: str
    range: str = Field(description="Other addresses for the same machines, in case two sites have the same network.")
    mesh: str
    state: str = Field(description="`alive`, `pruned`, `unknown`, or `self` for this node.")
    site: str
    translated: bool = Field(description="Whether the network needs no route back to the mesh.")
    used: bool
    both_ways: bool = Field(False, description="For IPv6 this is known only of this node's own networks.")
    declined: bool = Field(False, description="Whether `importRoutes` keeps this node from using it.")


class WithheldShare(NodeName):
    network: str
    mesh: str
    state: str
    reason: str = Field(description="Why the member does not offer it at the moment, in its own words.")


class MeshOfShare(MeshName):
    may_share: bool = Field(description="Whether this node may share the network that was asked about there.")
    may_ask_for_ipv4: bool = Field(description="Whether it may give all members IPv4 addresses.")
    ipv4_for_all: bool = Field(description="Whether an admin has done so, or this node asks for it.")
    exported: bool = Field(True, description="Whether `exportRoutes` lets the network that was asked about in.")
    prefix: str = Field("", description="The IPv6 network of the mesh.")
    ipv4_network: str = Field("", description="Its IPv4 network.")


class Shares(BaseModel):
    shares: list[Share]
    withheld: list[WithheldShare] = Field([], description="Networks that members are set to share, but cannot now.")
    meshes: list[MeshOfShare]


class RouterRoute(BaseModel):
    mesh: str
    to: str = Field(description="The network of the mesh.")
    via: str = Field(description="The address of this host in the shared network. Empty if it is not known.")


class Shared(Shares):
    problems: list[Problem] = Field(description="Empty if the members reach the network. The setting stays anyway.")
    router_routes: list[RouterRoute] = Field(description="For `both_ways`, unless this host is the network's router.")


@router.get("/shares", response_model=Shares)
def shares(daemon: DaemonParam) -> Response:
    """The networks that members share."""
    return json(daemon.ask("shares"))


@router.put("/shares", response_model=Shared)
def share(daemon: DaemonParam, body: Sharing) -> Response:
    """Let all members reach a network through this host."""
    result = share_network(daemon.ask, body.network, body.site, body.translate, body.also_as or "", body.both_ways)
    return json({**result, **daemon.ask("shares")})


@router.delete("/shares", response_model=Shares)
def unshare(
    daemon: DaemonParam, network: Annotated[Network, Query(description="A network that this host shares.")]
) -> Response:
    """Stop sharing a network."""
    daemon.ask("unshare", {"network": network})
    return shares(daemon)


@router.put("/meshes/{mesh}/ipv4", response_model=Shares)
def ask_for_ipv4(daemon: DaemonParam, mesh: MeshInPath, net: Range = None) -> Response:
    """Give all members IPv4 addresses."""
    enable_ipv4(daemon.ask, mesh, net or "")
    return shares(daemon)


@router.delete("/meshes/{mesh}/ipv4", response_model=Shares)
def ask_for_none(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """Take the IPv4 addresses back. Members keep them while anybody shares an IPv4 network or asks for IPv4."""
    disable_ipv4(daemon.ask, mesh)
    return shares(daemon)
