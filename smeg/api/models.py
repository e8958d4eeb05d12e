"""The types of responses, for the description of the API. Some files of operations have further ones.

Responses are the daemon's own and are not made from these types. The tests check that they agree.
"""

from __future__ import annotations

from typing import Literal

from pydantic import BaseModel, ConfigDict, Field

from smeg.moved import departed

__getattr__ = departed(__name__)

State = Literal["alive", "daemon-down", "pruned", "quarantined"]


class Problem(BaseModel):
    code: str = Field(description="Stable, for programs.", examples=["unknown-mesh"])
    message: str = Field(description="What is wrong.", examples=["no mesh here is called 'rome'"])
    hint: str = Field(description="What to do next; may be empty.", examples=["meshes of this node: paris"])


class Losses(BaseModel):
    losses: list[Problem]


class Failure(BaseModel):
    error: Problem


class MeshName(BaseModel):
    name: str = Field(examples=["paris"])
    id: str = Field(examples=["mfrggzdfmztwq2lknnwg23tpoa"])


class NodeName(BaseModel):
    node: str
    name: str


class Mesh(MeshName):
    interface: str = Field(examples=["smeg-paris"])
    backend: str = Field(examples=["kernel"])
    address: str = Field(examples=["fd62:9d3f:20f1:4d0:8e21:5f0a:77c1:3b9e"])
    role: str = Field("", description="This node's role: peer or client.", examples=["peer"])
    role_reason: str = Field("", description="The reason for the role, if it is known.")
    via: list[NodeName] = Field(description="If this node is a client: its relay, then the peers with a direct tunnel.")
    members: int
    alive: int
    leader: str | None = Field(description="The id of the leader.")
    leader_name: str = ""
    epoch: int
    state: str = Field(examples=["active"])


class Meshes(BaseModel):
    meshes: list[Mesh]


class MadeMesh(BaseModel):
    mesh: MeshName
    address: str
    interface: str


class LeftMesh(BaseModel):
    mesh: MeshName
    keys: str | None = Field(None, description="The folder that its root and admin keys are kept in.")


class Service(BaseModel):
    name: str
    port: int
    protocol: str
    text: list[str]


class Card(BaseModel):
    alias: str
    description: str
    services: list[Service]


class Member(Card):
    node: str
    name: str
    address: str
    ipv4: str | None = Field(None, description="Its IPv4 address, if the mesh has IPv4.")
    tags: list[str] = Field([], description="Rules name members by these.", examples=[["server"]])
    role: Literal["peer", "client"]
    role_reason: str = Field("", description="The reason for the role, if it is known.")
    state: State
    leader: bool
    self: bool
    wireguard: str = Field(description="Its public key in this mesh.")
    via: list[NodeName]
    warm: NodeName | None
    endpoints: list[str]
    found_at: str | None = Field(None, description="Where its short code was answered, if this node joined by one.")
    protocol: int = Field(description="The version of the gossip protocol that its program speaks.")
    admitted_by: NodeName | None = Field(None, description="The member that admitted it; null if an admin did.")
    expires: int = Field(0, description="Seconds since 1970 when its certificate ends, if no admin renews it.")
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
    round_trip_ms: float | None = Field(None, description="This and the next two exist only while there is traffic.")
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
    state: State | Literal["never-connected", "unknown"] = Field(
        description="If its peer is not alive, the peer's state. `unknown`: only the peer knows whether it connected."
    )
    via: str
    wireguard: str
    expires: int = Field(description="seconds since 1970")
    handshake_age: float | None
    received: int
    sent: int


class MadeDevice(BaseModel):
    name: str
    address: str
    expires: int
    configuration: str = Field(description="For WireGuard on the device; holds its private key.")
    qr: str | None = Field(None, description="The same as a QR code in SVG; only on request.")


class DeletedDevice(BaseModel):
    name: str


class Members(BaseModel):
    mesh: MeshName
    members: list[Member]
    statics: list[Device] = Field([], description="Devices without a daemon; left out where there are none.")


class Invite(BaseModel):
    token: str = Field(description="A secret: anyone who has it can join.")
    qr: str | None = Field(None, description="The token as a QR code in SVG; only on request.")


class Exit(NodeName):
    mesh: str
    state: Literal["alive", "pruned"]
    used: bool
    ipv4: bool = Field(False, description="Whether it carries IPv4, too.")


class MeshOfExit(MeshName):
    may_offer: bool = Field(description="Whether this node may be an exit there.")


class Exits(BaseModel):
    uses: bool = Field(description="Whether this node is set to use an exit.")
    offers: bool = Field(description="Whether this node is set to be one.")
    exits: list[Exit]
    meshes: list[MeshOfExit]


class UsedExits(BaseModel):
    exits: list[str] = Field(description="Names.")
    or_direct: bool


class Share(NodeName):
    network: str
    range: str = Field(description="Other addresses for the same machines, in case two sites have the same network.")
    mesh: str
    state: str = Field(description="`alive`, `pruned`, or `self` for this node.")
    site: str
    translated: bool = Field(description="Whether the network needs no route back to the mesh.")
    used: bool


class MeshOfShare(MeshName):
    may_share: bool = Field(description="Whether this node may share the network that was asked about there.")
    may_ask_for_ipv4: bool = Field(description="Whether it may give all members IPv4 addresses.")
    ipv4_for_all: bool = Field(description="Whether an admin has done so, or this node asks for it.")


class Shares(BaseModel):
    shares: list[Share]
    meshes: list[MeshOfShare]


class EnforcingMember(NodeName):
    alive: bool
    state: str = Field(description="`enforced`, `not yet`, `off` or `cannot`.")
    version: int
    problem: str


class MeshRules(BaseModel):
    mesh: MeshName
    version: int = Field(description="0 if the mesh never had rules.")
    text: str | None = Field(description="YAML. Null if the mesh has no rules.")
    signed: int | None = Field(description="When they were signed, in seconds since 1970.")
    by: str = Field(description="Who signed them.")
    trial_until: int | None = Field(description="When the former rules come back, in seconds since 1970.")
    members: list[EnforcingMember]
    phones: int
    unproven: list[str] = Field(description="A sentence for each kind of allowed source whose packets can be forged.")
    gone: list[str] = Field(description="Names in the rules whose nodes have left the mesh.")
    lost_by: list[str] = Field(description="Admins who signed this version at the same time. Their rules do not count.")


class RulesMistake(BaseModel):
    line: int
    message: str


class RulesChange(BaseModel):
    model_config = ConfigDict(populate_by_name=True)

    gained: bool
    from_: str = Field(alias="from")
    to: str
    services: str


class CheckedRules(BaseModel):
    mistakes: list[RulesMistake]
    warnings: list[RulesMistake] = Field(description="Names that stand for nobody now.")
    blocks_everything: bool = Field(description="Whether they allow nothing.")
    moved: list[str] = Field(description="Names that stand for other machines than in the present rules.")
    changes: list[RulesChange]
    unable: list[EnforcingMember] = Field(description="Members that cannot enforce rules.")


class AppliedRules(BaseModel):
    version: int
    trial_until: int | None = None
    already: bool = False


class Allowed(BaseModel):
    model_config = ConfigDict(populate_by_name=True)

    mesh: str
    from_: str = Field(alias="from")
    to: str
    allowed: bool
    line: int | None = Field(description="The line of the rule that allows it.")
    rule: str
    version: int
    services: str = Field(description="Everything that the first reaches at the second.")


class Guest(NodeName):
    stays: bool = Field(description="Whether it is still a member.")


class Evicted(BaseModel):
    evicted: str
    node: str | None = Field(None, description="Its id; left out for a device.")
    guests: list[Guest] = Field([], description="The members that it had admitted; left out for a device.")
    tunnels: list[str] = Field([], description="The WireGuard keys of all evicted nodes.")


class Answer(BaseModel):
    """An answer of the daemon with further fields. docs/command-line.md describes it under its command."""

    model_config = ConfigDict(extra="allow")


class Reloaded(Answer):
    changed: list[str]
    restart: list[str] = Field(description="Keys that take effect when smeg-node is restarted.")


class Status(Answer):
    version: str
    node: str
    name: str
    healthy: bool
    uptime: float = Field(description="seconds")
    problems: list[Problem]
    notes: list[Problem] = Field(default=[], description="Remarks that do not make it unhealthy.")
    meshes: list[Mesh]


class Routes(Answer):
    routes: list[Answer]
    offers: list[Answer]


class Why(Answer):
    destination: str
    reached: bool
    steps: list[Answer]


class Plan(Answer):
    mesh: MeshName
    interface: str
    public_key: str
    peers: list[Answer]
    changes: list[Answer]


class Convergence(Answer):
    mesh: MeshName
    digest: str
    converged: bool
    agreeing: int
    heard: int
    alive: int
    whole: bool
    lacking: list[NodeName]


class Event(BaseModel):
    number: int
    time: int = Field(description="seconds since 1970")
    kind: str
    mesh: str
    node: str
    name: str
    text: str
    code: str = Field("", description="of a problem")


class Events(BaseModel):
    run: str
    next: int
    missed: int
    events: list[Event]


class Pinged(Why):
    sent: int
    received: int
    least_ms: float | None
    mean_ms: float | None
    most_ms: float | None


class GraphNode(BaseModel):
    key: str
    kind: str
    label: str
    state: str
    marks: list[str]


class Graph(BaseModel):
    nodes: list[GraphNode]
    edges: list[Answer]


class Found(BaseModel):
    found: object = Field(description="The result of the expression.")


class Configuration(BaseModel):
    configuration: str


class Checked(Answer):
    predecessor: bool


class Checkup(BaseModel):
    healthy: bool
    checks: list[Answer]
