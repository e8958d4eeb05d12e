"""Operations on this node's profile in a mesh: its alias, its description and its services."""

from __future__ import annotations

from typing import Annotated, Literal

from fastapi import APIRouter, Path, Query, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body
from smeg.api.daemon import DaemonParam
from smeg.api.notations import (
    WHOLE,
    MeshInPath,
    choice,
)
from smeg.api.notations import Alias as AliasText
from smeg.api.responses import json
from smeg.cli.settings import only_set
from smeg.documents.profile import MAX_DESCRIPTION_BYTES, MAX_TEXT, MAX_TEXTS

router = APIRouter()
ServiceName = Annotated[
    str, Path(min_length=1, max_length=15, pattern="^[A-Za-z0-9]+(-[A-Za-z0-9]+)*$", examples=["http"])
]


class Alias(Body):
    alias: AliasText = Field(description="A second name of the node; empty removes it.", examples=["web"])


class Description(Body):
    description: str = Field(
        max_length=MAX_DESCRIPTION_BYTES, description="One line; empty removes it.", examples=["the shop's front end"]
    )


class ServiceHere(Body):
    port: Annotated[int, Field(ge=1, le=65535), WHOLE] = Field(examples=[443])
    protocol: Annotated[Literal["tcp", "udp"], choice("tcp", "udp")] = Field("tcp", examples=["tcp"])
    text: list[Annotated[str, Field(max_length=MAX_TEXT)]] = Field(
        [], max_length=MAX_TEXTS, description="Attributes, `key=value`.", examples=[["path=/"]]
    )


class Service(BaseModel):
    name: str
    port: int
    protocol: str
    text: list[str]


class Card(BaseModel):
    alias: str
    description: str
    services: list[Service]


@router.put("/meshes/{mesh}/alias", response_model=Card)
def put_alias(daemon: DaemonParam, mesh: MeshInPath, body: Alias) -> Response:
    """Give this node a second name. An alias that another member has is rejected."""
    return json(daemon.ask("put-alias", {"mesh": mesh, "alias": body.alias}))


@router.put("/meshes/{mesh}/description", response_model=Card)
def put_description(daemon: DaemonParam, mesh: MeshInPath, body: Description) -> Response:
    """Describe this node to the members."""
    return json(daemon.ask("put-description", {"mesh": mesh, "description": body.description}))


@router.put("/meshes/{mesh}/services/{name}", response_model=Card)
def set_service(daemon: DaemonParam, mesh: MeshInPath, name: ServiceName, body: ServiceHere) -> Response:
    """Announce a service of this node. An earlier announcement of it is replaced."""
    service = {"name": name.lower(), **body.model_dump()}
    return json(daemon.ask("set-service", {"mesh": mesh, "service": service}))


@router.delete("/meshes/{mesh}/services/{name}", response_model=Card)
def delete_service(
    daemon: DaemonParam,
    mesh: MeshInPath,
    name: ServiceName,
    protocol: Annotated[Literal["tcp", "udp"] | None, Query(description="Only this protocol. Default: both.")] = None,
) -> Response:
    """Withdraw a service of this node."""
    return json(daemon.ask("delete-service", {"mesh": mesh, "name": name, **only_set(protocol=protocol)}))
