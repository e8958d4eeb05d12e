"""The operation that queries the members of a mesh."""

from __future__ import annotations

from typing import Annotated, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.api.query import evaluate
from smeg.commands.declaration import Http
from smeg.commands.members import MEMBERS
from smeg.commands.values import InMesh, Value
from smeg.steps.queries import MAX_EXPRESSION_CHARACTERS

router = APIRouter()


class Querying(InMesh):
    expression: Annotated[str, Value(low=1, high=MAX_EXPRESSION_CHARACTERS, example="[?leader].name")]
    """JMESPath."""


class Found(TypedDict):
    found: object
    """The result of the expression."""


@operation(router, Http("GET /meshes/{mesh}/query"))
def query(daemon: Daemon, arguments: Querying) -> Found:
    """Evaluate a JMESPath expression over the members, with at most five seconds and 1 GiB."""
    return {"found": evaluate(arguments["expression"], daemon.ask(MEMBERS({"mesh": arguments["mesh"]}))["members"])}
