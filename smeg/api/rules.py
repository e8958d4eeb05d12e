"""Operations on the rules that say who may reach whom."""

from __future__ import annotations

from typing import Annotated

from fastapi import APIRouter, Query, Response

from smeg.api import bodies
from smeg.api import models as m
from smeg.api.daemon import DaemonParam
from smeg.api.notations import Name
from smeg.api.read_operations import Mesh
from smeg.api.responses import json

router = APIRouter()


@router.get("/meshes/{mesh}/rules", response_model=m.MeshRules)
def rules(daemon: DaemonParam, mesh: Mesh) -> Response:
    """The rules of a mesh, and which members enforce them."""
    return json(daemon.ask("rules", {"mesh": mesh}))


@router.post("/meshes/{mesh}/rules/check", response_model=m.CheckedRules)
def check_rules(daemon: DaemonParam, mesh: Mesh, asked: bodies.RulesText) -> Response:
    """Find mistakes in other rules, and the access that members would gain or lose by them. Nothing is changed."""
    return json(daemon.ask("rules-check", {"mesh": mesh, "text": asked.text}))


@router.put("/meshes/{mesh}/rules", response_model=m.AppliedRules)
def apply_rules(daemon: DaemonParam, mesh: Mesh, asked: bodies.NewRules) -> Response:
    """Let other rules count. Needs the mesh's admin key on this node."""
    return json(daemon.ask("rules-apply", {"mesh": mesh, **asked.model_dump(exclude_none=True)}))


@router.post("/meshes/{mesh}/rules/confirm", response_model=m.AppliedRules)
def confirm_rules(daemon: DaemonParam, mesh: Mesh) -> Response:
    """Keep the rules that are on trial."""
    return json(daemon.ask("rules-confirm", {"mesh": mesh}))


@router.post("/meshes/{mesh}/rules/undo", response_model=m.AppliedRules)
def undo_rules(daemon: DaemonParam, mesh: Mesh) -> Response:
    """End a trial at once, and bring the former rules back."""
    return json(daemon.ask("rules-undo", {"mesh": mesh}))


@router.delete("/meshes/{mesh}/rules", response_model=m.AppliedRules)
def remove_rules(daemon: DaemonParam, mesh: Mesh) -> Response:
    """Remove all rules, so that everybody reaches everything."""
    return json(daemon.ask("rules-remove", {"mesh": mesh}))


@router.get("/allowed", response_model=m.Allowed)
def allowed(
    daemon: DaemonParam,
    destination: Annotated[Name, Query(description="A member or a phone.", examples=["tokyo"])],
    source: Annotated[Name | None, Query(description="By default this node.", examples=["paris"])] = None,
    port: Annotated[str, Query(max_length=40, description="Such as `443`, `53/udp` or `ssh`.", examples=["443"])] = "",
) -> Response:
    """Whether the rules let one member reach another, and which rule does."""
    return json(daemon.ask("why", {"source": source, "destination": destination, "port": port}))
