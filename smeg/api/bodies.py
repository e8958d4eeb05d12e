"""The types of the bodies of requests. They describe the API, and requests are parsed with them.

A request with an unknown field is rejected. Its values may be in any notation that `notations` accepts.
"""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field

from smeg.api.notations import (
    DURATION,
    WHOLE,
    Address,
    Invitation,
    Label,
    MeshRange,
    Name,
    Network,
    Prefix,
    Tag,
    Truth,
    choice,
)
from smeg.api.notations import Alias as AliasText
from smeg.documents.certificates import MAX_USES
from smeg.documents.profile import MAX_DESCRIPTION, MAX_TEXT, MAX_TEXTS
from smeg.local.mesh_rules import LONGEST_TRIAL
from smeg.model.new_keys import MAX_OVERLAP
from smeg.model.static_clients import MOST
from smeg.model.tags import MOST as MOST_TAGS
from smeg.requests import TOKEN_HOURS
from smeg.rules.reading import MAX_TEXT as MAX_TEXT_OF_RULES

MAX_PREFIXES = 64
MAX_REASON = 200
MAX_VERSION = 2**31 - 1


class Body(BaseModel):
    model_config = ConfigDict(extra="forbid", strict=True)


class NewMesh(Body):
    name: Label = Field(examples=["paris"])
    ipv4: MeshRange | Literal["none"] | None = Field(
        None, description="The IPv4 network of the members. Default: an unused one.", examples=["10.20.0.0/16"]
    )


class Joining(Body):
    token: Invitation = Field(
        description="A token, also with other text around it; or a short code.", examples=["smeg1.AAAA"]
    )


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


class NewAdmin(Body):
    node: Name = Field(description="A member.", examples=["tokyo"])


class UsingExit(Body):
    node: Name | None = Field(None, description="Without it, all exits share the traffic.", examples=["tokyo"])
    or_direct: Truth = Field(False, description="Let traffic leave directly while there is no exit.", examples=[False])


class RulesText(Body):
    text: str = Field(max_length=MAX_TEXT_OF_RULES, description="YAML.", examples=["allow: [{from: all, to: all}]"])


class NewRules(RulesText):
    version: Annotated[int, Field(ge=0, le=MAX_VERSION), WHOLE] | None = Field(
        None, description="The version that these rules change; by default the one that the text names.", examples=[1]
    )
    replace: Truth = Field(False, description="Whether to replace newer ones by another admin.", examples=[False])
    trial: Annotated[int, Field(ge=1, le=LONGEST_TRIAL), DURATION] | None = Field(
        None,
        alias="confirm_within",
        description="Unless they are confirmed, the former rules come back after this time.",
        examples=[60],
    )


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


class Rotating(Body):
    overlap: Annotated[int, Field(ge=0, le=MAX_OVERLAP), DURATION] = Field(
        86400, description="How long the old address works, too: seconds, or a duration like `24h`.", examples=[86400]
    )
    end_old: Truth = Field(False, description="Keep the present key, and end the one before it.", examples=[False])


class Evicting(Body):
    node: Name = Field(description="A member, or a device by its name or address.", examples=["tokyo"])
    reason: str = Field("", max_length=MAX_REASON, description="Kept in the signed eviction.", examples=["lost"])
    with_guests: Truth = Field(
        False,
        description="Also evict the members that it admitted, those that they admitted, and so on.",
        examples=[False],
    )


class Alias(Body):
    alias: AliasText = Field(description="A second name of the node; empty removes it.", examples=["web"])


class Description(Body):
    description: str = Field(
        max_length=MAX_DESCRIPTION, description="One line; empty removes it.", examples=["the shop's front end"]
    )


class ServiceHere(Body):
    port: Annotated[int, Field(ge=1, le=65535), WHOLE] = Field(examples=[443])
    protocol: Annotated[Literal["tcp", "udp"], choice("tcp", "udp")] = Field("tcp", examples=["tcp"])
    text: list[Annotated[str, Field(max_length=MAX_TEXT)]] = Field(
        [], max_length=MAX_TEXTS, description="Attributes, `key=value`.", examples=[["path=/"]]
    )


class NewDevice(Body):
    name: Label = Field(examples=["phone"])
    expires: Annotated[int, Field(ge=1, le=MOST), DURATION] | None = Field(
        None, description="seconds, or a duration like `30d`; a year without it", examples=[2592000]
    )
    dns: list[Address] = Field([], max_length=8, description="DNS servers for the device.", examples=[["9.9.9.9"]])


class Pinging(Body):
    node: Name = Field(description="A member or an address.", examples=["tokyo"])
    count: Annotated[int, Field(ge=1, le=10), WHOLE] = Field(3, examples=[1])


class ConfigurationText(Body):
    text: str = Field(max_length=32 * 1024, description="A YAML file.", examples=["name: paris-1\n"])
