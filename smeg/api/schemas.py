"""Converts the `TypedDict`s of requests and responses into pydantic models, from which FastAPI validates requests and
generates the OpenAPI document. The docstring of a field becomes its description."""

from __future__ import annotations

import ast
import sys
from collections.abc import Collection
from functools import cache, reduce
from inspect import getsource
from itertools import pairwise
from operator import or_
from types import GenericAlias, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin, is_typeddict

from pydantic import BaseModel, ConfigDict, Field, create_model

from smeg.api.request_types import request_type
from smeg.commands.checking import constraints_of, fields_of

_SCHEMA_NAMES = {
    "AddRecordRequest": "NewName",
    "AddedAdmin": "MadeAdmin",
    "AdmissionArguments": "Admitting",
    "AliasRequest": "NewAlias",
    "ChangedProfile": "ChangedCard",
    "CreateFilesRequest": "WantedFiles",
    "CreatedDevice": "MadeDevice",
    "DaemonPrivileges": "Rights",
    "DescriptionRequest": "NewDescription",
    "DraftRequest": "Drafting",
    "EvictRequest": "Evicting",
    "ForgetRequest": "ChoosingDead",
    "ForwardDomainRequest": "NewForward",
    "GrantArguments": "Granting",
    "InviteWithQrRequest": "InvitingWithQr",
    "JoinRequest": "Joining",
    "JoinedMesh": "MadeMesh",
    "MemberArguments": "OneMember",
    "MemberPermissions": "MemberRights",
    "NodePermissions": "RightsOfNode",
    "PermissionArguments": "NamingRights",
    "PingRequest": "Pinging",
    "RenameRequest": "Renaming",
    "RenewFilesRequest": "RenewedFiles",
    "RotateKeyRequest": "Rotating",
    "ServiceRequest": "ServiceHere",
    "ShareSubnetRequest": "Sharing",
    "UseExitArguments": "UsingExit",
}
"""The released OpenAPI schema names of renamed classes. Generated clients depend on them, so they never change."""


class Body(BaseModel):
    """A request with an unknown field is rejected."""

    model_config = ConfigDict(extra="forbid", strict=True)


def body_model(typed: type, names: Collection[str]) -> type[BaseModel]:
    """The model of a request body that has the fields `names` of `typed`."""
    fields = {name: (request_type(field.type), _field(typed, name)) for name, field in fields_of(typed).items()}
    chosen: dict[str, Any] = {name: fields[name] for name in names}
    return create_model(_SCHEMA_NAMES.get(typed.__name__, typed.__name__) + "Body", __base__=Body, **chosen)


@cache
def response_model(typed: type) -> type[BaseModel]:
    """The model of a response. It is only for OpenAPI: the daemon's response is forwarded without validation."""
    fields: dict[str, Any] = {
        name: (response_type(each.type), _field(typed, name)) for name, each in fields_of(typed).items()
    }
    return create_model(_SCHEMA_NAMES.get(typed.__name__, typed.__name__), **fields)


def response_type(hint: Any) -> Any:
    """`hint` with a model in place of each `TypedDict`."""
    origin, inner = get_origin(hint), get_args(hint)
    if is_typeddict(hint):
        return response_model(hint)
    if origin in (Union, UnionType):
        return reduce(or_, map(response_type, inner))
    if origin in (None, Literal, Annotated):
        return hint
    return GenericAlias(origin, tuple(map(response_type, inner)))


def _field(typed: type, name: str) -> Any:
    optional: dict[str, Any] = {} if fields_of(typed)[name].is_required else {"default_factory": lambda: None}
    return Field(**field_documentation(typed, name), **optional)


def field_documentation(typed: type, name: str) -> dict[str, Any]:
    """The description and the example of a field, as keywords for pydantic and FastAPI."""
    value, text = constraints_of(fields_of(typed)[name].type), _docstrings(typed).get(name, "")
    if value.notation == "duration":
        text += " In seconds, or a duration like `24h`."
    return {"description": text.strip() or None, "examples": None if value.example is None else [value.example]}


@cache
def _docstrings(typed: type) -> dict[str, str]:
    """The fields' docstrings by name, parsed from the source: a `TypedDict` keeps neither them nor its bases."""
    definition = _classes(typed.__module__).get(typed.__name__)
    if definition is None:
        return {}
    docstrings: dict[str, str] = {}
    for base in definition.bases:
        if is_typeddict(inherited := getattr(sys.modules[typed.__module__], ast.unparse(base))):
            docstrings |= _docstrings(inherited)
    for pair in pairwise(definition.body):
        match pair:
            case ast.AnnAssign(target=ast.Name(name)), ast.Expr(ast.Constant(str(text))):
                docstrings[name] = " ".join(text.split())
    return docstrings


@cache
def _classes(module: str) -> dict[str, ast.ClassDef]:
    return {
        each.name: each for each in ast.parse(getsource(sys.modules[module])).body if isinstance(each, ast.ClassDef)
    }
