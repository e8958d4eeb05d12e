"""The commands about the rules that say who may reach whom."""

from typing import Annotated, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.values import Changed, InMesh, MeshName, NodeName, NodeText, Value

LONGEST_TRIAL_SECONDS = 24 * 3600
LAST_VERSION = 10**15 - 1
"""The highest version that a comment in rules can name."""


class EnforcingMember(NodeName):
    alive: bool
    state: str
    """`enforced`, `not yet`, `off` or `cannot`."""
    version: int
    problem: str


class LostRules(TypedDict):
    version: int
    by: str
    signed: int | None
    """In seconds since 1970."""
    text: str | None
    """YAML. Null if the admin had removed the rules."""


class RulesInForce(TypedDict):
    mesh: MeshName
    version: int
    """0 if the mesh never had rules."""
    highest: int
    """The highest version that was signed. It may have lost, or be a lapsed trial."""
    text: str | None
    """YAML. Null if the mesh has no rules."""
    signed: int | None
    """When they were signed, in seconds since 1970."""
    by: str
    """The name of the signer."""
    trial_until: int | None
    """When the former rules come back, in seconds since 1970."""
    members: list[EnforcingMember]
    phones: int
    unproven: list[str]
    """A sentence for each kind of allowed source whose packets can be forged."""
    gone: list[str]
    """Names in the rules whose nodes have left the mesh."""
    lost_by: list[str]
    """The admins who signed the rules in `lost`."""
    lost: list[LostRules]
    """Rules that another admin signed meanwhile, and that lost."""


RULES = Command(
    "rules", InMesh, RulesInForce, "The rules of a mesh, and which members enforce them.",
    by="control", who="viewers", needs=("members",), http=Http("GET /meshes/{mesh}/rules"),
)  # fmt: skip


class RulesText(InMesh):
    text: Annotated[str, Value("rules", example="allow: [{from: all, to: all}]")]
    """YAML."""


class RulesMistake(TypedDict):
    line: int
    message: str


RulesChange = TypedDict("RulesChange", {"gained": bool, "from": str, "to": str, "services": str})


class CheckedRules(TypedDict):
    outdated: str | None
    """Why the version that the text names needs `replace`."""
    mistakes: list[RulesMistake]
    warnings: list[RulesMistake]
    """Names that stand for nobody now."""
    blocks_everything: bool
    moved: list[str]
    """Names that stand for other machines than in the present rules."""
    changes: list[RulesChange]
    unable: list[EnforcingMember]
    """Members that cannot enforce rules."""


RULES_CHECK = Command(
    "rules-check", RulesText, CheckedRules,
    "Find mistakes in new rules, and the access that members would gain or lose by them. Nothing is changed.",
    by="control", who="viewers", needs=("members",), http=Http("POST /meshes/{mesh}/rules/check", "check_rules"),
)  # fmt: skip


class ProposedRules(RulesText):
    version: NotRequired[Annotated[int, Value(low=0, high=LAST_VERSION, example=1)] | None]
    """The version that these rules change; by default the one that the text names."""
    replace: NotRequired[bool]
    """Whether to replace newer ones by another admin."""


class ApplyingRules(ProposedRules):
    trial: NotRequired[Annotated[int, Value("duration", 0, LONGEST_TRIAL_SECONDS)] | None]
    """Unless they are confirmed, the former rules come back after this time."""
    meshes: NotRequired[dict[str, str]]
    """The names of this node's meshes by id, which rules may name. The Node actor adds them."""


class AppliedRules(Changed):
    version: int
    trial_until: int | None
    lost_by: list[str]
    """Admins whose rules had lost a conflict, which these rules settle."""
    already: NotRequired[bool]


RULES_APPLY = Command(
    "rules-apply", ApplyingRules, AppliedRules, "Apply new rules. Needs the mesh's admin key on this node.",
    by="mesh", effect="changes", needs=("members", "documents"),
)  # fmt: skip
RULES_CONFIRM = Command(
    "rules-confirm", InMesh, AppliedRules, "Keep the rules that are on trial.",
    by="mesh", effect="changes", needs=("documents",), http=Http("POST /meshes/{mesh}/rules/confirm", "confirm_rules"),
)  # fmt: skip
RULES_UNDO = Command(
    "rules-undo", InMesh, AppliedRules, "End a trial at once, and restore the previous rules.",
    by="mesh", effect="changes", needs=("documents",), http=Http("POST /meshes/{mesh}/rules/undo", "undo_rules"),
)  # fmt: skip
RULES_REMOVE = Command(
    "rules-remove", InMesh, AppliedRules, "Remove all rules, so that everybody reaches everything.",
    by="mesh", effect="changes", needs=("documents",), http=Http("DELETE /meshes/{mesh}/rules", "remove_rules"),
)  # fmt: skip


class Connection(TypedDict):
    destination: NodeText
    """A member or a phone."""
    source: NotRequired[NodeText | None]
    """By default this node."""
    port: NotRequired[Annotated[str, Value(high=40, example="443")] | None]
    """Such as `443`, `53/udp` or `ssh`."""


_Ends = TypedDict("_Ends", {"from": str, "to": str})


class Judgement(_Ends):
    allowed: bool
    line: int | None
    """The line of the rule that allows it."""
    rule: str
    services: str
    """Everything that the first reaches at the second."""
    reason: str
    """Why it is allowed or refused, if the rules for the source do not decide."""
    notes: list[str]
    """More to know, such as that another mesh decides differently."""


class Allowed(Judgement):
    mesh: str
    version: int


ALLOWED = Command(
    "why", Connection, Allowed, "Whether the rules let one member reach another, and which rule does.",
    by="control", who="viewers", needs=("members",), given=("source", "port"),
)  # fmt: skip
