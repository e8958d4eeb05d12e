"""Declares the commands that make this node post to a webhook when a member goes offline (`smeg-cli notify`).

The webhook's URL is a password, so it occurs in one request, and in no response or error. All three commands are for
operators only: `notify-add` makes the daemon connect to any host, and some services put the secret into the host name.
"""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.argument_limits import LONGEST_ALERT_DELAY, MAX_ALERT_SELECTORS, SHORTEST_ALERT_DELAY
from smeg.commands.declaration import Command, Http
from smeg.commands.values import Changed, Constraints, InAnyMesh, InMesh, MeshName, NodeName

TEST_FAILED = "notify-test-failed"
"""The code of the error if the test message was not delivered. Nothing is saved then, and smeg-cli exits with 3."""
TEST_TIMEOUT_SECONDS = 55.0
"""The timeout for `notify-add`, which may post twice to find the format."""
BodyFormat = Literal["text", "json"]
Selectors = Annotated[list[str], Constraints(high=MAX_ALERT_SELECTORS, example=["tag:server"])]
Delay = Annotated[int, Constraints("duration", low=SHORTEST_ALERT_DELAY, high=LONGEST_ALERT_DELAY, example="10m")]


class WatchedMember(NodeName):
    offline: bool
    """Whether this node cannot reach the member now."""
    reported: bool
    """Whether the webhook was told that the member is offline, and not yet that it is back."""


class WatchedService(TypedDict):  # A service address, from `name add --served-by`.
    name: str
    offline: bool
    """Whether this node sees no healthy provider now."""
    reported: bool
    """Whether the webhook was told that, and not yet that the service is back."""


class WebhookRow(TypedDict):
    mesh: MeshName
    sender: NodeName
    """This node."""
    host: str
    """The host of the webhook. The rest of its URL is secret."""
    format: BodyFormat
    automatic_format: NotRequired[bool]
    """Whether nobody has chosen `format`."""
    after: int
    """The seconds for which a member must be offline before it is reported."""
    direct: bool
    """Whether alerts bypass the kill switch. Otherwise they wait while it blocks."""
    watch: list[str]
    """The names and tags to watch. If it is empty, all permanent members are watched."""
    ignore: list[str]
    """The names and tags not to watch."""
    watched: list[WatchedMember]
    """The members that are watched now, sorted by name."""
    services: list[WatchedService]
    """The services that are watched now, sorted by name."""
    configured: bool
    """Whether the webhook comes from the configuration key `notify`, and not from a command."""
    error: str
    """Why the last attempt to reach the webhook failed. A refusal stays until a post succeeds."""


class WebhookList(TypedDict):
    webhooks: list[WebhookRow]
    """At most one for each mesh."""


NOTIFY_LIST = Command(
    "notify-list", InAnyMesh, WebhookList, "The webhooks that this node tells when a member goes offline.",
    actor="node", requires=("members",), http=Http("GET /notify"),
)  # fmt: skip


class AddWebhookRequest(InMesh):
    url: Annotated[str, Constraints("unparsed", example="https://ntfy.example.org/my-topic")]
    """The URL of the webhook, with `http` or `https`. It is a secret, which no response repeats."""
    watch: NotRequired[Selectors]
    """Watch only these members: names, ids or `tag:NAME`. Default: all permanent members."""
    ignore: NotRequired[Selectors]
    """Do not watch these members."""
    after: NotRequired[Delay | None]
    """How long a member must be offline before it is reported. Default: 3 minutes."""
    direct: NotRequired[bool]
    """Let alerts bypass the kill switch, so that a failed exit node is reported. Default: they wait."""
    format: NotRequired[BodyFormat | None]
    """The body of a post. Default: what a known URL needs, else `text`, or `json` if the webhook refuses that."""


class AddedWebhook(Changed):
    webhook: WebhookRow


NOTIFY_ADD = Command(
    "notify-add", AddWebhookRequest, AddedWebhook,
    "Send a test message to a webhook. If that succeeds, it replaces the mesh's webhook on this node.",
    actor="node", effect="update", requires=("members",), timeout_seconds=TEST_TIMEOUT_SECONDS,
    http=Http("PUT /meshes/{mesh}/notify"),
)  # fmt: skip
NOTIFY_OFF = Command(
    "notify-off", InMesh, Changed, "Stop this node's alerts for a mesh, and forget the webhook.",
    actor="node", effect="update", http=Http("DELETE /meshes/{mesh}/notify"),
)  # fmt: skip
