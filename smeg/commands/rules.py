"""Declares the commands that show, check, apply and query a mesh's access rules (ACL).

Rules "on trial" are rolled back unless an admin confirms them in time. "Lost" rules were
overridden by another admin's concurrent change. A command that requires the `documents`, the mesh's replicated state,
is refused until that has been synced. `viewers` are users with read-only access.
"""

from typing import Annotated, Literal, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.members import PathFields
from smeg.commands.values import (
    CHANGE_TIMEOUT_SECONDS,
    Changed,
    Constraints,
    Delivered,
    InMesh,
    MayBeOffline,
    MeshName,
    NodeName,
    NodeRef,
    OfflineInMesh,
    ProblemRow,
)

NOT_ENFORCED = "rules-not-enforced"
MAX_TRIAL_SECONDS = 24 * 3600
MAX_RULES_VERSION = 10**15 - 1
"""The highest version that the comment `# version:` in a rules file may name."""


class EnforcingMember(NodeName):
    alive: bool
    state: str  # With `cannot`, `problem` has the reason.
    """Whether the member enforces the newest rules: `enforced`, `not yet`, `off` or `cannot`."""
    version: int
    problem: str
    has_tunnels: bool
    """False if the member has no tunnels to non-admins because of its `problem`."""
    needs_nftables: bool
    """Whether the member lacks nftables, and so has no tunnels to non-admins while the mesh has rules or guests."""
    lists_addresses: bool
    """Whether the member's filter lists single addresses, and so leaves out a guest who has yet to join."""


class LostRules(TypedDict):
    version: int
    by: str
    signed: int | None
    """When the lost rules were signed, in seconds since 1970."""
    text: str | None
    """The lost rules in YAML, or null if the lost change was a removal of all rules."""


class StaleBinding(TypedDict):
    use: str
    """What is bound: `rules`, `reach`, `record` or `service`."""
    subject: str
    """The name in the rules, the id of the reach's owner, or the name of the DNS record or service."""
    state: str
    """Its holder is `gone`, was `renamed`, or is a person without a machine (`unused`)."""
    can_rebind: bool
    """Whether another has this name of the rules now, to whom `rebind` would give it."""
    message: str
    hint: str


class RulesInForce(TypedDict):
    mesh: MeshName
    version: int
    """The version of the rules in force. It is 0 if the mesh has never had rules."""
    highest: int
    """The highest version that an admin has signed. That version is not in force if it has lost against another admin's
    change, or if its trial ended without a confirmation."""
    text: str | None
    """The rules in YAML, or null if the mesh has no rules."""
    signed: int | None
    """When the rules were signed, in seconds since 1970."""
    by: str
    """The name of the signer."""
    trial_until: int | None
    """If the rules are on trial: when they are rolled back, in seconds since 1970."""
    members: list[EnforcingMember]
    phones: int
    """The number of devices without a daemon."""
    unproven: list[str]
    """Warnings about sources that the rules allow, although their packets can be forged."""
    gone: list[str]
    """Names in the rules whose machine or person is gone."""
    stale: list[StaleBinding]
    """Each rule, reach, DNS record and service that is bound to somebody who is gone, or has another name."""
    rebinding_admins: list[str]
    """The admins with 2.0.0, whose `rules apply` gives each name to its present holder."""
    lost_by: list[str]
    """The admins who signed the rules in `lost`."""
    lost: list[LostRules]
    """Rules that are not in force, because another admin changed the rules at the same time."""
    owner_ids: NotRequired[dict[str, str]]
    """The id of the person for whom each `user:NAME` in the rules stands."""
    default_text: str
    """Rules in YAML that allow the same as having none."""
    limits_guests: bool
    """Whether the mesh has or awaits a guest, so that its members filter even without rules."""
    reaches: dict[str, list[str]]
    """By owner id, the destinations that this person's guest machines reach, whatever the rules say."""
    void_reach: list[str]
    """The destinations of reaches that do not give the internet although they name it, as the rules use `via`."""
    ignoring_via: list[str]
    """Always empty."""


RULES = Command(
    "rules", InMesh, RulesInForce, "The access rules (ACL) of a mesh, and which members enforce them.",
    actor="control", access="viewers", requires=("members",), http=Http("GET /meshes/{mesh}/rules"),
)  # fmt: skip


class RulesBrief(TypedDict):
    version: int
    text: str | None
    without_nftables: list[EnforcingMember]
    machine_ids: NotRequired[dict[str, str]]
    """For each name of a machine in the rules: the start of the member's id, or the device's address."""
    owner_ids: NotRequired[dict[str, str]]


RULES_BRIEF = Command(
    "rules-brief", InMesh, RulesBrief, "The access rules (ACL) of a mesh, without a row for each member.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class RulesLoaded(TypedDict):
    highest: int
    """The highest version that an admin has signed, as far as this node knows."""
    loaded: bool
    """Whether this host enforces the rules in force, or the mesh has none."""
    problem: ProblemRow | None
    """Why the last attempt to load rules has failed."""


RULES_LOADED = Command(
    "rules-loaded", InMesh, RulesLoaded, "Whether this host has loaded the newest rules.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class LaggingMembers(TypedDict):
    waiting: int
    """How many online members have not confirmed a change."""
    first: list[EnforcingMember]
    """The first few of them."""
    offline: str
    """The offline members that have not either, as an abridged list of names. Empty if there are none."""


class RulesProgress(LaggingMembers):
    failed: int
    """How many of the `waiting` members report a problem. They come `first`."""
    report_delay: float
    """The seconds by which a member of this mesh may delay its report."""


RULES_PROGRESS = Command(
    "rules-progress", InMesh, RulesProgress, "The members that have not confirmed that they enforce the newest rules.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip
GUEST_FILTERS = Command(
    "guest-filters", InMesh, LaggingMembers, "The members that have not confirmed that they limit guests.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class RulesText(InMesh):
    text: Annotated[str, Constraints("acl yaml", example="allow: [{from: all, to: all}]")]
    """The rules in YAML."""


class OpenConnection(TypedDict):
    client: NotRequired[Annotated[str, Constraints(high=64, example="10.77.0.1")] | None]
    """The source address of an open TCP connection to this node. See `ends_connection` in the answer."""
    server: NotRequired[Annotated[str, Constraints(high=64, example="10.77.0.2")] | None]
    """The destination address of that connection."""
    port: NotRequired[Annotated[int, Constraints(low=1, high=65535, example=22)] | None]
    """The destination port of that connection."""


class Rebinding(TypedDict):
    rebind: NotRequired[Annotated[list[str], Constraints(high=256, example=[])]]
    """Names in the rules, such as `nas` or `user:ada`, to give to those who have them now. Others keep their holder."""


class BindingOptions(Rebinding):
    bindings: NotRequired[dict[str, str]]
    """The ids for names, from the answer of `previous-rules`."""


class CheckRulesRequest(RulesText, OpenConnection, BindingOptions):
    pass


class RulesMistake(TypedDict):
    line: int
    message: str


_ChangeInWords = TypedDict("_ChangeInWords", {"gained": bool, "from": str, "to": str, "services": str})


class RulesChange(_ChangeInWords):
    from_names: list[str]
    """The whole list if `from` shortens it, as with `and 4 others`; else empty. All rows together have at most 100,000
    names."""
    to_names: list[str]
    """Like `from_names`, for `to`."""


class CheckedRules(TypedDict):
    outdated: str | None
    """The reason why the text can only be applied with `replace`, if its comment `# version:` is out of date."""
    mistakes: list[RulesMistake]
    warnings: list[RulesMistake]
    """Warnings about names in the rules that match nobody at the moment."""
    blocks_everything: bool
    is_current: bool
    """Whether the mesh has exactly these rules already."""
    moved: list[str]
    """The names that `rebind` gives to another machine or person than in the present rules."""
    rebindable: list[str]
    """The names that stay with their holder, although another has them now."""
    changes: list[RulesChange]
    affected: list[NodeName]
    """The members that protect a destination to which somebody loses access."""
    unable: list[EnforcingMember]
    """Members that cannot enforce rules."""
    ends_connection: bool
    """Whether the rules would end the connection that `client`, `server` and `port` describe."""
    guest_changes: list[RulesChange]
    """Always empty."""
    older: list[NodeName]
    """Always empty."""
    replaces_non_guests: NotRequired[bool]
    """Whether the current rules use `non-guests`."""


RULES_CHECK = Command(
    "rules-check", CheckRulesRequest, CheckedRules,
    "Validate new rules, and preview the access that members would gain or lose by them. Nothing is changed.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class PreviewRulesRequest(InMesh, OpenConnection):
    change: Literal["remove", "undo"]
    """`remove` stands for `rules-remove`, and `undo` for `rules-undo`, which ends a trial."""


RULES_PREVIEW = Command(
    "rules-preview", PreviewRulesRequest, CheckedRules,
    "Preview the access that members would gain or lose by removing the rules, or by rolling back their trial.",
    actor="control", access="viewers", requires=("members",),
)  # fmt: skip


class ProposedRules(RulesText, Rebinding):
    version: NotRequired[Annotated[int, Constraints(low=0, high=MAX_RULES_VERSION, example=1)] | None]
    """The version on which the new rules are based. Default: the version in the text's comment `# version:`."""
    strict: NotRequired[bool]
    """Refuse the rules after any change since that version. Otherwise only another admin's change is a reason."""
    replace: NotRequired[bool]
    """Apply the rules even if the rules have changed meanwhile."""


class ApplyRulesRequest(ProposedRules, BindingOptions, MayBeOffline):
    trial: NotRequired[Annotated[int, Constraints("duration", low=0, high=MAX_TRIAL_SECONDS)] | None]
    """Roll back after this time, unless an admin confirms the new rules."""
    meshes: NotRequired[dict[str, str]]
    """The names of this node's meshes by id, which rules may name. The Node actor adds them."""


class AppliedRules(Changed, Delivered):
    version: int
    trial_until: int | None
    lost_by: list[str]
    """The admins whose changes were lost in an earlier conflict. The new rules end that conflict."""
    already: NotRequired[bool]  # The same rules were in force before the request.
    overwritten: NotRequired[int]
    """The version that was replaced, if this admin had signed it after the version on which the rules are based."""
    problem: NotRequired[ProblemRow]
    """Present if this host or an online member has failed to load the rules, or has not confirmed them in time."""
    warning: NotRequired[ProblemRow]
    """Names the members that were not waited for: offline ones, and during a trial also slow ones."""


class RemoveRulesRequest(OfflineInMesh):
    replaces: NotRequired[Annotated[int, Constraints(low=0, high=MAX_RULES_VERSION, example=1)]]
    """Refuse the removal after any change since this version."""


RULES_APPLY = Command(
    "rules-apply", ApplyRulesRequest, AppliedRules, "Apply new rules. Needs the mesh's admin key on this node.",
    actor="mesh", effect="update", requires=("members", "documents", "sync"),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip
RULES_CONFIRM = Command(
    "rules-confirm", InMesh, AppliedRules, "Keep the rules that are on trial.",
    actor="mesh", effect="update", requires=("documents",),
    http=Http("POST /meshes/{mesh}/rules/confirm", "confirm_rules"),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip
RULES_UNDO = Command(
    "rules-undo", OfflineInMesh, AppliedRules, "Roll back the rules that are on trial now.",
    actor="mesh", effect="update", requires=("documents", "sync"),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip
RULES_REMOVE = Command(
    "rules-remove", RemoveRulesRequest, AppliedRules, "Remove all rules, which allows all traffic except from guests.",
    actor="mesh", effect="update", requires=("documents", "sync"),
    timeout_seconds=CHANGE_TIMEOUT_SECONDS,
)  # fmt: skip


class PreviousRules(TypedDict):
    text: str | None
    """Null if the mesh had no rules."""
    replaces: int
    """The version of the current rules."""
    bindings: NotRequired[dict[str, str]]
    """The ids that names in `text` stood for."""


PREVIOUS_RULES = Command(
    "previous-rules", InMesh, PreviousRules, "The rules that this admin last saw in force before the current ones.",
    actor="mesh", requires=("documents",),
)  # fmt: skip


class Connection(TypedDict):
    destination: NodeRef
    """The member or device that receives the connection."""
    source: NotRequired[NodeRef | None]
    """The member or device that opens the connection. Default: this node."""
    port: NotRequired[Annotated[str, Constraints(high=40, example="443")] | None]
    """The port or service to ask about, such as `443`, `53/udp` or `ssh`."""


_Ends = TypedDict("_Ends", {"from": str, "to": str})


class OwnPath(PathFields):
    to: NodeName


class Findings(TypedDict):
    """What is known of a connection apart from the rules."""

    blocked: NotRequired[str]
    """Why it fails although the rules allow it, such as an end that is offline, or a missing path or route."""
    remedy: NotRequired[str]
    source_node: NotRequired[str]
    """The id of the source, if it is a member."""
    via: list[NodeName]
    """The online members that deliver the packets: the destination, or its peer, subnet routers or providers."""
    own_path: NotRequired[OwnPath]
    """If this node is at one end, its path to the member at the other."""


class AccessVerdict(_Ends, Findings):
    allowed: bool
    line: int | None
    """The line number of the rule that allows the connection."""
    rule: str
    services: str
    """All ports and services that the source may reach at the destination."""
    reason: str
    """Why the connection is allowed or refused, if the rules for the source do not decide that."""
    notes: list[str]
    """Further remarks, for example that another mesh decides differently."""
    unpublished: NotRequired[bool]
    """Only if the destination uses userspace networking: whether it does not publish the port."""
    unserved: NotRequired[bool]
    """True if the destination is a service from `name add --served-by`, and the port is not one of its ports."""


class Allowed(AccessVerdict):
    mesh: str
    version: int
    machines: list[AccessVerdict]
    """For a group, a tag or `user:NAME`, the verdict for each machine. The other fields are those of the worst."""


# `smeg-cli why` shares this name with the path trace in `routes.py`. A `source` or `port` argument selects this one.
ALLOWED = Command(
    "why", Connection, Allowed, "Whether the rules let one member reach another, and which rule does.",
    actor="control", access="viewers", requires=("members",), selected_by=("source", "port"),
)  # fmt: skip
