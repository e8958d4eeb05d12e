"""Operations on exits: which member carries the internet traffic of this host, and whether this host is an exit."""

from __future__ import annotations

from fastapi import APIRouter, Response

from smeg.api import bodies
from smeg.api import models as m
from smeg.api.daemon import DaemonParam
from smeg.api.responses import json
from smeg.cli.exits import offer_exit, use_exit

router = APIRouter()


@router.get("/exits", response_model=m.Exits)
def exits(daemon: DaemonParam) -> Response:
    """The members that offer to be an exit, and what this node is set to do."""
    return json(daemon.ask("exits"))


@router.put("/exits/used", response_model=m.UsedExits)
def use(daemon: DaemonParam, asked: bodies.UsingExit) -> Response:
    """Send the internet traffic of this host through one exit, or through all. Without an exit it is blocked."""
    return json(use_exit(daemon.ask, asked.node, asked.or_direct))


@router.delete("/exits/used", response_model=m.Exits)
def use_none(daemon: DaemonParam) -> Response:
    """Let the internet traffic of this host leave directly."""
    daemon.ask("exit", {"use": False})
    return exits(daemon)


@router.put("/exits/own", response_model=m.Exits)
def offer(daemon: DaemonParam) -> Response:
    """Let the other members reach the internet through this host."""
    offer_exit(daemon.ask)
    return exits(daemon)


@router.delete("/exits/own", response_model=m.Exits)
def offer_none(daemon: DaemonParam) -> Response:
    """Be no exit any more."""
    daemon.ask("exit", {"offer": False})
    return exits(daemon)
