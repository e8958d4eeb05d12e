"""Operations on exits: which member carries the internet traffic of this host, and whether this host is an exit."""

from __future__ import annotations

from typing import Annotated, Literal

from fastapi import APIRouter, Query, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body
from smeg.api.daemon import DaemonParam
from smeg.api.models import MeshName, NodeName, Problem
from smeg.api.notations import (
    DURATION,
    Name,
    Truth,
)
from smeg.api.responses import json
from smeg.cli.exits import offer_exit, pause_exit, use_exit
from smeg.limits import LONGEST_PAUSE

router = APIRouter()

Pause = Annotated[
    Annotated[int, Field(ge=1, le=LONGEST_PAUSE), DURATION] | None,
    Query(alias="for", description="Use the exit again after so many seconds, or a time such as `5m`."),
]


class UsingExit(Body):
    node: Name | None = Field(None, description="Without it, all exits share the traffic.", examples=["tokyo"])
    or_direct: Truth = Field(False, description="Let traffic leave directly while there is no exit.", examples=[False])
    local_names: Truth = Field(
        False, description="Let queries to the local network's DNS server leave directly.", examples=[False]
    )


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
    paused_until: int | None = Field(None, description="The end of a pause, in seconds since 1970.")
    or_direct: bool = Field(False, description="As it was set together with the exit.")
    local_names: bool = Field(False, description="As it was set together with the exit.")
    exits: list[Exit]
    withheld: list[WithheldExit] = Field([], description="Members that are set to be an exit, but cannot be one now.")
    meshes: list[MeshOfExit]


class UsedExits(BaseModel):
    exits: list[str] = Field(description="Names.")
    or_direct: bool
    local_names: bool
    works: bool | None = Field(description="Whether the exit has answered; null if that cannot be tested.")
    problem: Problem | None = Field(description="Why it does not work. The setting stays all the same.")
    notes: list[Problem]


@router.get("/exits", response_model=Exits)
def exits(daemon: DaemonParam) -> Response:
    """The members that offer to be an exit, and what this node is set to do."""
    return json(daemon.ask("exits"))


@router.put("/exits/used", response_model=UsedExits)
def use(daemon: DaemonParam, body: UsingExit) -> Response:
    """Send the internet traffic of this host through one exit or all. It is blocked while none is reachable.

    The answer comes when the exit works, or after about 20 seconds.
    """
    return json(use_exit(daemon.ask, body.node, body.or_direct, body.local_names))


@router.delete("/exits/used", response_model=Exits)
def use_none(daemon: DaemonParam, seconds: Pause = None) -> Response:
    """Let the internet traffic of this host leave directly."""
    if seconds is not None:
        return json(pause_exit(daemon.ask, seconds))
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
