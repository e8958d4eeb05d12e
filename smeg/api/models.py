"""The types that the responses of several files of operations share.

Response types only describe the API. A response is the daemon's own answer, and is not built from its type.
`tests/api/test_api_schema.py` checks that both agree.
"""

from __future__ import annotations

from pydantic import BaseModel, ConfigDict, Field


class Problem(BaseModel):
    code: str = Field(description="Stable, for programs.", examples=["unknown-mesh"])
    message: str = Field(description="What is wrong.", examples=["no mesh here is called 'rome'"])
    hint: str = Field(description="What to do next; may be empty.", examples=["meshes of this node: paris"])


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


class Answer(BaseModel):
    """An answer of the daemon with further fields. docs/command-line.md describes it under its command."""

    model_config = ConfigDict(extra="allow")


class Configuration(BaseModel):
    configuration: str
