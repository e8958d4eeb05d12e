"""Operations on the rules that say who may reach whom."""

from __future__ import annotations

from typing import Annotated

from fastapi import APIRouter, Query, Response
from pydantic import BaseModel, ConfigDict, Field

from smeg.api.bodies import Body
from smeg.api.daemon import DaemonParam
from smeg.api.models import MeshName, NodeName
from smeg.api.notations import (
    DURATION,
    WHOLE,
    MeshInPath,
    Name,
    Truth,
)
from smeg.api.responses import json
from smeg.commands.rules import LONGEST_TRIAL_SECONDS
from smeg.rules.reading import MAX_TEXT as MAX_TEXT_OF_RULES

router = APIRouter()


MAX_VERSION = 2**31 - 1


class RulesText(Body):
    text: str = Field(max_length=MAX_TEXT_OF_RULES, description="YAML.", examples=["allow: [{from: all, to: all}]"])


class NewRules(RulesText):
    version: Annotated[int, Field(ge=0, le=MAX_VERSION), WHOLE] | None = Field(
        None, description="The version that these rules change; by default the one that the text names.", examples=[1]
    )
    replace: Truth = Field(False, description="Whether to replace newer ones by another admin.", examples=[False])
    trial: Annotated[int, Field(ge=1, le=LONGEST_TRIAL_SECONDS), DURATION] | None = Field(
        None,
        alias="confirm_within",
        description="Unless they are confirmed, the former rules come back after this time.",
        examples=[60],
    )


class EnforcingMember(NodeName):
    alive: bool
    state: str = Field(description="`enforced`, `not yet`, `off` or `cannot`.")
    version: int
    problem: str


class LostRules(BaseModel):
    version: int
    by: str
    signed: int | None = Field(description="In seconds since 1970.")
    text: str | None = Field(description="YAML. Null if the admin had removed the rules.")


class MeshRules(BaseModel):
    mesh: MeshName
    version: int = Field(description="0 if the mesh never had rules.")
    highest: int = Field(0, description="The highest version that was signed. It may have lost, or be a lapsed trial.")
    text: str | None = Field(description="YAML. Null if the mesh has no rules.")
    signed: int | None = Field(description="When they were signed, in seconds since 1970.")
    by: str = Field(description="Who signed them.")
    trial_until: int | None = Field(description="When the former rules come back, in seconds since 1970.")
    members: list[EnforcingMember]
    phones: int
    unproven: list[str] = Field(description="A sentence for each kind of allowed source whose packets can be forged.")
    gone: list[str] = Field(description="Names in the rules whose nodes have left the mesh.")
    lost_by: list[str] = Field(description="The admins who signed the rules in `lost`.")
    lost: list[LostRules] = Field([], description="Rules that another admin signed meanwhile, and that lost.")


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
    outdated: str | None = Field(None, description="Why the version that the text names needs `replace`.")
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
    lost_by: list[str] = Field([], description="Admins whose rules had lost a conflict, which these rules settle.")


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
    reason: str = Field("", description="Why it is allowed or refused, if the rules for the source do not decide.")
    notes: list[str] = Field([], description="More to know, such as that another mesh decides differently.")


@router.get("/meshes/{mesh}/rules", response_model=MeshRules)
def rules(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """The rules of a mesh, and which members enforce them."""
    return json(daemon.ask("rules", {"mesh": mesh}))


@router.post("/meshes/{mesh}/rules/check", response_model=CheckedRules)
def check_rules(daemon: DaemonParam, mesh: MeshInPath, body: RulesText) -> Response:
    """Find mistakes in new rules, and the access that members would gain or lose by them. Nothing is changed."""
    return json(daemon.ask("rules-check", {"mesh": mesh, "text": body.text}))


@router.put("/meshes/{mesh}/rules", response_model=AppliedRules)
def apply_rules(daemon: DaemonParam, mesh: MeshInPath, body: NewRules) -> Response:
    """Apply new rules. Needs the mesh's admin key on this node."""
    return json(daemon.ask("rules-apply", {"mesh": mesh, **body.model_dump(exclude_none=True)}))


@router.post("/meshes/{mesh}/rules/confirm", response_model=AppliedRules)
def confirm_rules(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """Keep the rules that are on trial."""
    return json(daemon.ask("rules-confirm", {"mesh": mesh}))


@router.post("/meshes/{mesh}/rules/undo", response_model=AppliedRules)
def undo_rules(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """End a trial at once, and restore the previous rules."""
    return json(daemon.ask("rules-undo", {"mesh": mesh}))


@router.delete("/meshes/{mesh}/rules", response_model=AppliedRules)
def remove_rules(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """Remove all rules, so that everybody reaches everything."""
    return json(daemon.ask("rules-remove", {"mesh": mesh}))


@router.get("/allowed", response_model=Allowed)
def allowed(
    daemon: DaemonParam,
    destination: Annotated[Name, Query(description="A member or a phone.", examples=["tokyo"])],
    source: Annotated[Name | None, Query(description="By default this node.", examples=["paris"])] = None,
    port: Annotated[str, Query(max_length=40, description="Such as `443`, `53/udp` or `ssh`.", examples=["443"])] = "",
) -> Response:
    """Whether the rules let one member reach another, and which rule does."""
    return json(daemon.ask("why", {"source": source, "destination": destination, "port": port}))
