"""Declares the commands that create, list and cancel join tokens. `declaration.py` explains `Command`'s options."""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME, MAX_USES
from smeg.commands.declaration import Command, Http
from smeg.commands.members import MemberPermissions, RoleName
from smeg.commands.values import CHANGE_TIMEOUT_SECONDS, Changed, Constraints, Delivered, InMesh, ProblemRow

TOKEN_HOURS = 24
"""How long a token is valid by default."""
Prefixes = Annotated[list[str], Constraints("prefixes", example=["2001:db8:1::/48"])]
Tags = Annotated[list[str], Constraints("tags", example=["server"])]
Lasts = Annotated[int, Constraints("duration", low=1, high=ADMIN_CERTIFICATE_LIFETIME, example=2592000)]
Destinations = Annotated[list[str], Constraints(low=1, high=64, example=["nas:ssh"])]


class WithOwner(TypedDict):
    owner: NotRequired[Annotated[str, Constraints("owner", example="ada")] | None]
    """The person to whom the machine belongs. Access rules name that person's machines as `user:NAME`."""


class WithReach(TypedDict):
    reach: NotRequired[Destinations]
    """Make the new machine a guest, and add these to what its `owner` may reach: `nas` for all ports, `nas:ssh`,
    `tag:web:80,443` or `192.168.1.0/24:53/udp`."""


class NewcomerOptions(InMesh, WithOwner, WithReach):
    """The options that invitations and new devices share. With `reach`, the daemon only makes the machine a guest:
    `smeg/client/guests.py` adds to the reach."""

    tags: NotRequired[Tags]
    """The ACL tags of the new machine."""
    lasts: NotRequired[Lasts]
    """How long the new machine has access, counted from now. Default: permanently, or until the latest expiry of an
    `owner` who is a guest."""
    never_expires: NotRequired[bool]
    """Whether the access is permanent even if the `owner` is a guest."""


class CheckNewcomerRequest(NewcomerOptions):
    meshes: NotRequired[dict[str, str]]
    """The daemon sets this: the names of this node's meshes, by id."""


class CheckedNewcomer(TypedDict):
    is_guest: bool
    """Whether the request has an owner, and makes a guest."""
    owner_id: NotRequired[str]
    destinations: list[str]
    """For a guest: the destinations in the reach that she will have, and their ids."""
    subnets: list[str]
    """For a guest: the subnets in that reach."""
    uses_exit: bool
    """Whether the request's `reach` has the internet."""
    widening: NotRequired[str]
    """Says which machines and invitations of an existing guest would gain by the request's `reach`, if any."""
    warnings: list[ProblemRow]


CHECK_NEWCOMER = Command(
    "check-newcomer", CheckNewcomerRequest, CheckedNewcomer, "Validate an invitation or a new device.",
    actor="mesh",
)  # fmt: skip


class AdmissionArguments(NewcomerOptions):
    role: NotRequired[RoleName]
    """With `client`, the new node can only be a client. Default: `peer`, but `client` with `reach`, or if the `owner`
    is a guest."""
    prefixes: NotRequired[Prefixes]
    """The subnets that the new node may share or advertise."""
    exit: NotRequired[bool]
    """Whether the new node may be an exit node."""
    ephemeral: NotRequired[bool]
    """Whether the new node leaves when its daemon is stopped, and is hidden when it has been offline for ten
    minutes."""
    via: NotRequired[Annotated[list[str], Constraints(example=["mesh.example.org"])]]
    """Up to four names or addresses, with or without a port, at which any peer may admit the new node."""
    member: NotRequired[bool]
    """Whether a guest may get her first member, which can read the whole mesh. A device cannot."""


MEMBER_NEEDED = "member-needed"
"""The code of the error for a guest's first member without `member`."""


class CheckedMember(TypedDict):
    is_guest: bool


GUEST_READS_MESH = (
    "a guest who joins as a member can read the whole mesh: the names, owners and public addresses of all "
    "machines, the access rules, and the reasons for evictions"
)
CHECK_MEMBER = Command(
    "check-member", AdmissionArguments, CheckedMember, "Validate the terms of a new member.", actor="mesh"
)


class InviteRequest(AdmissionArguments):
    uses: NotRequired[Annotated[int, Constraints(low=1, high=MAX_USES, example=1)]]
    """How many nodes may join with the token. Default: 1."""
    expires: NotRequired[Annotated[int, Constraints("duration", low=1, high=ADMIN_CERTIFICATE_LIFETIME, example=3600)]]
    """How long the token is valid. Default: a day."""


class NewToken(Changed):
    token: str
    """The token. Keep it secret, because anyone who has it can join."""
    id: str
    """The id that `list-tokens` shows. It is not secret."""
    ends: NotRequired[int]
    """When the access of the token's users ends, in seconds since 1970, unless it is permanent."""
    guest: bool
    """Whether the token's users are guests."""
    role: RoleName
    warnings: list[ProblemRow]
    """The members that do not enforce the expiry, that no rules limit a temporary member, and `GUEST_INHERITED`."""


GUEST_INHERITED = "guest-inherited"
"""The code of the notice that says what a new machine has got from an owner who is a guest."""


INVITE = Command(
    "invite", InviteRequest, NewToken,
    "Create a token with which others can join. Needs the mesh's admin key on this node.",
    actor="mesh", effect="create",
)  # fmt: skip


class CodePeer(TypedDict):
    name: str
    """Empty if no peer is easier to reach than this node."""
    endpoints: list[str]
    """The peer's gossip endpoints."""


CODE_PEER = Command("code-peer", InMesh, CodePeer, "The peer that serves this node's join codes.", actor="mesh")


class PublishCodeRequest(InMesh):
    token: str
    """The id of the token."""
    box: str
    """The encrypted token, in base64."""


PUBLISH_CODE = Command(
    "publish-code", PublishCodeRequest, Changed, "Have the peers serve a long code.", actor="mesh", effect="create"
)

TokenState = Literal["valid", "expired", "cancelled", "used up"]


class TokenTags(TypedDict):
    tags: list[str]
    """The ACL tags of the token's users."""
    owner: NotRequired[str]
    """The name of the person to whom their machines belong, if any."""


class TokenRow(MemberPermissions, TokenTags):
    id: str
    state: TokenState
    made: int
    """When the token was created, in seconds since 1970."""
    expires: int
    """When the token expires, in seconds since 1970."""
    uses: int
    """How many nodes may join with the token in all."""
    used: int
    """How many nodes have joined with the token, whether they are still members or not."""
    used_by: list[str]
    """The names of the members that have joined with the token."""
    ephemeral: bool
    ends: int | None
    """When the access of the token's users ends, in seconds since 1970. It is null if the access is permanent."""


class OtherToken(TokenTags):
    id: str
    state: TokenState
    expires: int | None
    """When the token expires, in seconds since 1970. It is null if its admin's version has not published that."""
    ends: int | None
    """When the access of the token's users ends. It is null if the access is permanent."""


class Tokens(TypedDict):
    tokens: list[TokenRow]
    other_tokens: list[OtherToken]
    """Other admins' unused tokens. Only those with an owner, tags or temporary access are known here."""


LIST_TOKENS = Command(
    "list-tokens", InMesh, Tokens, "The tokens that this node has created, and all used tokens.", actor="mesh"
)


class CancelTokenRequest(InMesh):
    token: Annotated[str, Constraints("name or id", example="mfrggzdfmztw")]
    """The id of the token, as the list of tokens shows it."""


class CancelledToken(Changed, Delivered):
    id: str
    used_by: list[str]
    """The names of the members that have joined with the token. They stay in the mesh."""


CANCEL_TOKEN = Command(
    "cancel-token", CancelTokenRequest, CancelledToken, "Cancel a token. Nodes that have joined with it stay.",
    actor="mesh", effect="update", requires=("documents",), http=Http("DELETE /meshes/{mesh}/tokens/{token}"),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip
