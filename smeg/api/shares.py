"""Operations on shared networks: those behind other members, and those behind this host."""

from __future__ import annotations

from typing import Annotated

from fastapi import APIRouter, Query, Response

from smeg.api import bodies
from smeg.api import models as m
from smeg.api.daemon import DaemonParam
from smeg.api.notations import MeshRange, Network
from smeg.api.read_operations import Mesh
from smeg.api.responses import json
from smeg.cli.sharing import share_network, switch_ipv4

router = APIRouter()
Range = Annotated[
    MeshRange | None, Query(alias="range", description="The IPv4 network of the mesh.", examples=["10.20.0.0/16"])
]


@router.get("/shares", response_model=m.Shares)
def shares(daemon: DaemonParam) -> Response:
    """The networks that members share."""
    return json(daemon.ask("shares"))


@router.put("/shares", response_model=m.Shares)
def share(daemon: DaemonParam, asked: bodies.Sharing) -> Response:
    """Let all members reach a network through this host."""
    share_network(daemon.ask, asked.network, asked.site, asked.translate, asked.also_as or "")
    return shares(daemon)


@router.delete("/shares", response_model=m.Shares)
def unshare(
    daemon: DaemonParam, network: Annotated[Network, Query(description="A network that this host shares.")]
) -> Response:
    """Do not share a network any more."""
    daemon.ask("unshare", {"network": network})
    return shares(daemon)


@router.put("/meshes/{mesh}/ipv4", response_model=m.Shares)
def ask_for_ipv4(daemon: DaemonParam, mesh: Mesh, net: Range = None) -> Response:
    """Give all members IPv4 addresses."""
    switch_ipv4(daemon.ask, mesh, True, net or "")
    return shares(daemon)


@router.delete("/meshes/{mesh}/ipv4", response_model=m.Shares)
def ask_for_none(daemon: DaemonParam, mesh: Mesh) -> Response:
    """Take the IPv4 addresses back. Members keep them while anybody shares an IPv4 network or asks for IPv4."""
    switch_ipv4(daemon.ask, mesh, False)
    return shares(daemon)
