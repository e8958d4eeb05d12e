"""The base class of request bodies, and the bodies that give a node its rights: invitations and grants.

A request with an unknown field is rejected. Its values may be in any notation that `notations` accepts.
"""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field

from smeg.api.notations import (
    DURATION,
    WHOLE,
    Name,
    Prefix,
    Tag,
    Truth,
    choice,
)
from smeg.limits import MAX_USES
from smeg.model.tags import MAX_TAGS as MOST_TAGS
from smeg.requests import TOKEN_HOURS

MAX_PREFIXES = 64


class Body(BaseModel):
    model_config = ConfigDict(extra="forbid", strict=True)


Prefixes = Annotated[list[Prefix], Field(max_length=MAX_PREFIXES, examples=[["2001:db8:1::/48"]])]


Tags = Annotated[list[Tag], Field(max_length=MOST_TAGS, examples=[["server"]])]


class Rights(Body):
    """The rights of a node that joins."""

    role: Annotated[Literal["peer", "client"], choice("peer", "client")] = Field("peer", examples=["peer"])
    prefixes: Prefixes = Field([], description="Prefixes that the new node may advertise.")
    exit: Truth = Field(False, description="Whether the new node may be an exit.", examples=[False])
    tags: Tags = Field([], description="The tags of the new node, which rules can name.")


class Inviting(Rights):
    uses: Annotated[int, Field(ge=1, le=MAX_USES), WHOLE] = Field(
        1, description="How many nodes may join with it.", examples=[1]
    )
    expires: Annotated[int, Field(ge=1, le=10 * 365 * 86400), DURATION] = Field(
        TOKEN_HOURS * 3600, description="seconds, or a duration like `24h`", examples=[3600]
    )


class Revoking(Body):
    node: Name = Field(description="A member.", examples=["tokyo"])
    prefixes: Prefixes = Field([], description="Prefixes to allow, or to take back.")
    exit: Truth = Field(False, description="Whether to allow being an exit, or to take that back.", examples=[True])
    tags: Tags = Field([], description="Tags to give, or to take back.")


class Granting(Revoking):
    role: Annotated[Literal["peer", "client"], choice("peer", "client")] | None = Field(
        None, description="With `client`, the member can only be a client.", examples=["peer"]
    )
