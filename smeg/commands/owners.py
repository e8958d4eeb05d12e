"""Declares the queries for what belongs to a person and what she may reach, and the commands that change her reach."""

from typing import Annotated, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.values import CHANGE_TIMEOUT_SECONDS, Changed, Constraints, Delivered, InMesh, ProblemRow


class OwnedMachinesRequest(InMesh):
    owner: NotRequired[str]
    """An owner's id. Default: all owners."""
    called: NotRequired[str]
    """An owner's name or id. It selects all people who have it."""
    departed: NotRequired[bool]
    """Whether to include the nodes that have left, and the devices that no peer serves."""
    tokens: NotRequired[bool]
    """Whether to list the tokens that can still admit a machine."""


class ExpiryGrant(TypedDict):
    name: str
    """The admin that has set the present expiry."""
    self: bool
    online: bool
    at: int


class OwnedMachine(TypedDict):
    id: str
    """The id of a node, or the IPv6 address of a device."""
    name: str
    device: bool
    owner: str
    owner_id: str
    tags: list[str]
    ends: int | None
    state: NotRequired[str]
    """Its state in the inventory of access, such as `present`, `expired` or `left`."""
    granted: NotRequired[ExpiryGrant]


class OwnedToken(TypedDict):
    id: str
    owner: str
    owner_id: str
    tags: list[str]
    ends: NotRequired[int | None]
    """When the access of its users ends."""


class OwnedRole(TypedDict):
    key: str
    """The id of the admin's key."""
    name: str
    """The name of the machine that has the key."""
    owner: str
    owner_id: str


class OwnedReach(TypedDict):
    owner: str
    owner_id: str
    reach: list[str]
    """All destinations to which this person's guest machines may connect, besides those that rules give them.
    A machine has its present name."""
    gone: list[str]
    """Those of them whose machine or person is gone."""


class OwnedMachines(TypedDict):
    machines: list[OwnedMachine]
    """A machine with concurrent owners is listed for each of them."""
    tokens: list[OwnedToken]
    admin_roles: list[OwnedRole]
    """With `departed`: the admin roles of machines that this person owned, and that have joined again without her."""
    reaches: list[OwnedReach]
    """With `departed`: each reach that is not empty, also of a person who has no machine any more."""
    void_reach: list[str]
    """The destinations of reaches that do not give the internet although they name it, as the rules use `via`."""


OWNED_MACHINES = Command(
    "owned-machines", OwnedMachinesRequest, OwnedMachines,
    "The members and devices that have an owner, including expired, hidden and forgotten ones.",
    actor="mesh", requires=("documents",),
)  # fmt: skip


ReachedRow = TypedDict("ReachedRow", {"owner_id": str, "from": str, "to": str, "services": str})


class OwnerAccessRows(TypedDict):
    access: list[ReachedRow]
    """`from`, `to` and `services` are text for people. `from` is empty if all of her machines have this access."""


OWNER_ACCESS = Command(
    "owner-access", InMesh, OwnerAccessRows,
    "What each person's machines and open invitations may reach, by the access rules and by her reach as a guest.",
    actor="control", requires=("members",), http=Http("GET /meshes/{mesh}/owner-access"),
)  # fmt: skip


class OfOwner(InMesh):
    owner: Annotated[str, Constraints("name or id", example="priya")]


class ReachChange(OfOwner):
    reach: Annotated[list[str], Constraints(low=1, high=64, example=["nas:ssh"])]
    """Destinations: `nas` for all ports, `nas:ssh`, `tag:web:80,443` or `192.168.1.0/24:53/udp`."""


class GrantReachRequest(ReachChange):
    meshes: NotRequired[dict[str, str]]
    """The names of this node's meshes by id, which a reach may name. The Node actor adds them."""


class RevokeReachRequest(ReachChange):
    exact: NotRequired[bool]
    """Remove only the items that are listed with exactly these texts, whatever other items they overlap."""


class ChangedReach(OwnedReach, Changed, Delivered):
    warnings: list[ProblemRow]


GRANT_REACH = Command(
    "grant-reach", GrantReachRequest, ChangedReach, "Add destinations to the reach of a guest.",
    actor="mesh", effect="update", requires=("members", "documents"),
)  # fmt: skip
REVOKE_REACH = Command(
    "revoke-reach", RevokeReachRequest, ChangedReach, "Remove destinations from the reach of a guest.",
    actor="mesh", effect="update", requires=("documents",),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip
END_REACH = Command(
    "end-reach", OfOwner, ChangedReach, "Remove all of a guest's reach, also what is added concurrently.",
    actor="mesh", effect="update", requires=("documents",),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip
END_OWNER = Command(
    "end-owner", OfOwner, Changed, "Retire a person's id, so that the next owner of that name is another person.",
    actor="mesh", effect="update", requires=("documents",),
)  # fmt: skip
