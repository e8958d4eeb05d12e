"""Operations on exits: which member carries the internet traffic of this host, and whether this host is an exit."""

from __future__ import annotations

from typing import Literal

from fastapi import APIRouter, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body
from smeg.api.daemon import DaemonParam
from smeg.api.models import MeshName, NodeName
from smeg.api.notations import (
    Name,
    Truth,
)
from smeg.api.responses import json
from smeg.cli.exits import offer_exit, use_exit

router = APIRouter()


class UsingExit(Body):
    node: Name | None = Field(None, description="Without it, all exits share the traffic.", examples=["tokyo"])
    or_direct: Truth = Field(False, description="Let traffic leave directly while there is no exit.", examples=[False])


class Exit(NodeName):
    mesh: str
    state: Literal["alive", "pruned", "unknown"]
    used: bool
    ipv4: bool = Field(False, description="Whether it carries IPv4, too.")
    uses: list[str] = Field([], description="The ids of the exits to which it may pass its traffic on.")


class WithheldExit(NodeName):
    mesh: str
    state: Literal["alive", "unknown", "self"]
    reason: str = Field(description="Why it is no exit at the moment, in its own words.")
    uses: list[str] = Field(description="The ids of the exits to which it would pass its traffic on.")


class MeshOfExit(MeshName):
    may_offer: bool = Field(description="Whether this node may be an exit there.")


class Exits(BaseModel):
    uses: bool = Field(description="Whether this node is set to use an exit.")
    offers: bool = Field(description="Whether this node is set to be one.")
    uses_exits: list[str] = Field([], description="The ids of the exits that this node may use.")
    exits: list[Exit]
    withheld: list[WithheldExit] = Field([], description="Members that are set to be an exit, but cannot be one now.")
    meshes: list[MeshOfExit]


class UsedExits(BaseModel):
    exits: list[str] = Field(description="Names.")
    or_direct: bool


@router.get("/exits", response_model=Exits)
def exits(daemon: DaemonParam) -> Response:
    """The members that offer to be an exit, and what this node is set to do."""
    return json(daemon.ask("exits"))


@router.put("/exits/used", response_model=UsedExits)
def use(daemon: DaemonParam, body: UsingExit) -> Response:
    """Send the internet traffic of this host through one exit or all. It is blocked while none is reachable."""
    return json(use_exit(daemon.ask, body.node, body.or_direct))


@router.delete("/exits/used", response_model=Exits)
def use_none(daemon: DaemonParam) -> Response:
    """Let the internet traffic of this host leave directly."""
    daemon.ask("exit", {"use": False})
    return exits(daemon)


@router.put("/exits/own", response_model=Exits)
def offer(daemon: DaemonParam) -> Response:
    """Let the other members reach the internet through this host."""
    offer_exit(daemon.ask)
    return exits(daemon)


@router.delete("/exits/own", response_model=Exits)
def offer_none(daemon: DaemonParam) -> Response:
    """Stop being an exit."""
    daemon.ask("exit", {"offer": False})
    return exits(daemon)
