"""Declares the commands that edit this node's profile in a mesh: its alias, its description and its DNS-SD services."""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.members import MemberProfile
from smeg.commands.values import Changed, Constraints, InMesh

ServiceName = Annotated[str, Constraints("service name", example="http")]
ServiceProtocol = Literal["tcp", "udp"]


class ChangedProfile(MemberProfile, Changed):
    """The profile after the change."""


class AliasRequest(InMesh):
    alias: Annotated[str, Constraints("alias", example="web")]
    """A second name of this node. An empty text removes the alias."""


class ChangedAlias(ChangedProfile):
    replaced: str
    """The alias that the node had before, and has no longer. Empty if there is none."""


PUT_ALIAS = Command(
    "put-alias", AliasRequest, ChangedAlias,
    "Give this node a second name. An alias that another member has is rejected.",
    actor="mesh", effect="update", http=Http("PUT /meshes/{mesh}/alias"),
)  # fmt: skip


class DescriptionRequest(InMesh):
    description: Annotated[str, Constraints("description", example="the shop's front end")]
    """One line of text. An empty text removes the description."""


PUT_DESCRIPTION = Command(
    "put-description", DescriptionRequest, ChangedProfile, "Describe this node to the members.",
    actor="mesh", effect="update", http=Http("PUT /meshes/{mesh}/description"),
)  # fmt: skip


class OwnService(TypedDict):
    name: ServiceName
    port: Annotated[int, Constraints(low=1, high=65535, example=443)]
    protocol: NotRequired[ServiceProtocol]
    """The protocol of the service. Default: `tcp`."""
    text: NotRequired[Annotated[list[str], Constraints("txt attributes", example=["path=/"])]]
    """The attributes of the service in DNS, each written as `key=value`."""


class SetServiceRequest(InMesh):
    service: OwnService


SET_SERVICE = Command(
    "set-service", SetServiceRequest, ChangedProfile,
    "Announce a service of this node. An earlier announcement of it is replaced.",
    actor="mesh", effect="update",
)  # fmt: skip


class DeleteServiceRequest(InMesh):
    name: ServiceName
    protocol: NotRequired[ServiceProtocol | None]
    """Withdraw the service only for this protocol. Default: both protocols."""


DELETE_SERVICE = Command(
    "delete-service", DeleteServiceRequest, ChangedProfile, "Withdraw a service of this node.",
    actor="mesh", effect="update", http=Http("DELETE /meshes/{mesh}/services/{name}"),
)  # fmt: skip
