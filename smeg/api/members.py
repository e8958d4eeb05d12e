"""Operations that list and query the members of a mesh, evict one, or give this node a new key."""

from __future__ import annotations

from typing import Annotated, Literal

from fastapi import APIRouter, Query, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body
from smeg.api.daemon import DaemonParam
from smeg.api.models import MeshName, NodeName
from smeg.api.notations import (
    DURATION,
    MeshInPath,
    Name,
    Truth,
)
from smeg.api.profile import Card
from smeg.api.query import evaluate
from smeg.api.responses import json
from smeg.cli.queries import MAX_EXPRESSION_CHARACTERS
from smeg.cli.settings import only_set
from smeg.limits import MAX_OVERLAP

router = APIRouter()
State = Literal["alive", "daemon-down", "pruned", "quarantined", "unknown"]
MAX_REASON = 200


class MemberRights(BaseModel):
    role: Literal["peer", "client"] = Field(description="With `client`, it cannot be a peer.")
    prefixes: list[str] = Field(description="The routes that it may advertise. `::/0` stands for any prefix.")
    exit: bool = Field(description="Whether it may be an exit.")


class Member(Card):
    node: str
    name: str
    address: str
    ipv4: str | None = Field(None, description="Its IPv4 address, if the mesh has IPv4.")
    tags: list[str] = Field([], description="Rules name members by these.", examples=[["server"]])
    role: Literal["peer", "client"]
    role_reason: str = Field("", description="The reason for the role, if it is known.")
    state: State = Field(description="`unknown`: this node has heard from no member since its start.")
    leader: bool
    self: bool
    wireguard: str = Field(description="Its public key in this mesh.")
    via: list[NodeName] = Field(description="For a client: the peers through which it is reached.")
    warm: NodeName | None = Field(description="For a client: the peer that takes over if its relay fails.")
    endpoints: list[str]
    found_at: str | None = Field(None, description="Its endpoint in the short code with which this node joined.")
    protocol: int = Field(description="The version of the gossip protocol that its program speaks.")
    admitted_by: NodeName | None = Field(None, description="The member that admitted it; null if an admin did.")
    expires: int = Field(0, description="Seconds since 1970 when its certificate ends, if no admin renews it.")
    rights: MemberRights | None = Field(None, description="The rights in its certificate.")
    former_address: str | None = Field(None, description="Its previous address, while that still works.")
    former_until: int | None = Field(None, description="When that address ends, in seconds since 1970.")
    handshake_age: float | None = Field(description="seconds")
    received: int = Field(description="bytes")
    sent: int = Field(description="bytes")
    path: Literal["self", "direct", "relay", "tcp", "none"] = Field("none", description="How packets get to it.")
    relay: str | None = Field(None, description="The name of the relay.")
    reason: str | None = Field(None, description="Why the path is not direct.")
    path_age: int | None = Field(None, description="seconds since the path changed, if it has")
    silent: float | None = Field(None, description="seconds for which it has not been reached")
    tried: list[str] | None = Field(None, description="Endpoints that did not answer.")
    round_trip_ms: float | None = Field(None, description="Like `loss` and `packet_size`, known only with traffic.")
    loss: float | None = Field(None, description="The share of packets that is lost.")
    packet_size: int | None = Field(None, description="The largest packet, in bytes.")
    preshared_key: Literal["used", "agreed", "none"] | None = Field(
        None, description="Whether the tunnel with it has one. `agreed`: from the next handshake on."
    )
    preshared_key_age: int | None = Field(None, description="seconds, if that is known")
    preshared_key_reason: str | None = Field(None, description="Why there is none, if that is known.")


class Device(BaseModel):
    name: str
    address: str
    state: State | Literal["never-connected"] = Field(
        description="If its peer is not alive, the peer's state. `unknown`: only the peer knows whether it connected."
    )
    via: str
    wireguard: str
    expires: int = Field(description="seconds since 1970")
    handshake_age: float | None
    received: int
    sent: int


class Members(BaseModel):
    mesh: MeshName
    members: list[Member]
    statics: list[Device] = Field([], description="Devices without a daemon; left out where there are none.")


class Found(BaseModel):
    found: object = Field(description="The result of the expression.")


@router.get("/meshes/{mesh}/members", response_model=Members)
def members(
    daemon: DaemonParam,
    mesh: MeshInPath,
    state: Annotated[
        list[State], Query(default_factory=list, max_length=5, description="Only members in these states.")
    ],
) -> Response:
    """The members of a mesh, and their states as this node sees them."""
    return json(daemon.ask("members", {"mesh": mesh, **only_set(state=state)}))


@router.get("/meshes/{mesh}/query", response_model=Found)
def query(
    daemon: DaemonParam,
    mesh: MeshInPath,
    expression: Annotated[
        str,
        Query(min_length=1, max_length=MAX_EXPRESSION_CHARACTERS, description="JMESPath.", examples=["[?leader].name"]),
    ],
) -> Response:
    """Evaluate a JMESPath expression over the members."""
    return json({"found": evaluate(expression, daemon.ask("members", {"mesh": mesh}).get("members") or [])})


class Evicting(Body):
    node: Name = Field(description="A member, or a device by its name or address.", examples=["tokyo"])
    reason: str = Field("", max_length=MAX_REASON, description="Kept in the signed eviction.", examples=["lost"])
    with_guests: Truth = Field(
        False,
        description="Also evict the members that it admitted, directly or through others.",
        examples=[False],
    )


class Guest(NodeName):
    stays: bool = Field(description="Whether it is still a member.")


class Evicted(BaseModel):
    evicted: str
    node: str | None = Field(None, description="Its id; left out for a device.")
    guests: list[Guest] = Field([], description="The members that it had admitted; left out for a device.")
    tunnels: list[str] = Field([], description="The WireGuard keys of all evicted nodes.")


class Applied(BaseModel):
    applied: list[NodeName] = Field(description="Members without a tunnel to the evicted node.")
    waiting: list[NodeName]
    unreached: list[NodeName]
    unknown: list[NodeName] = Field(description="Members whose release cannot report this.")


@router.post("/meshes/{mesh}/evictions", status_code=201, response_model=Evicted)
def evict(daemon: DaemonParam, mesh: MeshInPath, body: Evicting) -> Response:
    """Remove a member permanently, on all members. Needs the mesh's admin key on this node."""
    return json(daemon.ask("evict", {"mesh": mesh, **body.model_dump()}), 201)


@router.get("/meshes/{mesh}/evictions", response_model=Applied)
def evicted(
    daemon: DaemonParam,
    mesh: MeshInPath,
    wireguard: Annotated[str, Query(max_length=64, description="One of the `tunnels` in the answer to an eviction.")],
) -> Response:
    """The members that have removed their tunnel to an evicted node. Poll this until `waiting` is empty."""
    return json(daemon.ask("evicted", {"mesh": mesh, "wireguard": wireguard}))


class Rotating(Body):
    overlap: Annotated[int, Field(ge=0, le=MAX_OVERLAP), DURATION] = Field(
        86400, description="How long the old address works, too: seconds, or a duration like `24h`.", examples=[86400]
    )
    end_old: Truth = Field(False, description="Keep the current key, and end the previous one.", examples=[False])


class Rotated(BaseModel):
    mesh: str
    address: str = Field(description="The new address, which works when `signer` has signed for it.")
    former: str
    overlap: int = Field(0, description="seconds for which the former address works, too")
    signer: str = Field(description="The name of the admin that signs the new key.")
    only_new: list[str] = Field([], description="Members whose release cannot reach the former address.")


@router.post("/meshes/{mesh}/keys", status_code=202, response_model=Rotated)
def rotate_key(daemon: DaemonParam, mesh: MeshInPath, body: Rotating) -> Response:
    """Replace this node's WireGuard key, and with it its address, as soon as an admin has signed the new one."""
    arguments = {"end_old": True} if body.end_old else {"overlap": body.overlap}
    return json(daemon.ask("rotate-key", {"mesh": mesh, **arguments}), 202)
