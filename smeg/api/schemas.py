"""Converts the `TypedDict`s of requests and responses into pydantic models, from which FastAPI validates requests and
generates the OpenAPI document. The docstring of a field becomes its description."""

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
    "AddAdminRequest": "OneMember",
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


def body_model(cls: type, names: Collection[str]) -> type[BaseModel]:
    """The model of a request body that has the fields `names` of the `TypedDict` `cls`."""
    fields: dict[str, Any] = {}
    for name in names:
        hint = fields_of(cls)[name].type
        fields[name] = request_type(hint), _field(cls, name)
    return create_model(_SCHEMA_NAMES.get(cls.__name__, cls.__name__) + "Body", __base__=Body, **fields)


@cache
def response_model(cls: type) -> type[BaseModel]:
    """The model of a response. It is only for OpenAPI: the daemon's response is forwarded without validation."""
    fields: dict[str, Any] = {}
    for name, declared in fields_of(cls).items():
        fields[name] = response_type(declared.type), _field(cls, name)
    return create_model(_SCHEMA_NAMES.get(cls.__name__, cls.__name__), **fields)


def response_type(hint: Any) -> Any:
    """`hint` with a model in place of each `TypedDict`."""
    origin = get_origin(hint)
    inner = get_args(hint)
    if is_typeddict(hint):
        return response_model(hint)
    if origin in (Union, UnionType):
        return reduce(or_, map(response_type, inner))
    if origin in (None, Literal, Annotated):
        return hint
    return GenericAlias(origin, tuple(map(response_type, inner)))


def _field(cls: type, name: str) -> Any:
    optional: dict[str, Any] = {} if fields_of(cls)[name].is_required else {"default_factory": lambda: None}
    return Field(**field_documentation(cls, name), **optional)


def field_documentation(cls: type, name: str) -> dict[str, Any]:
    """The description and the example of a field, as keywords for pydantic and FastAPI."""
    constraints = constraints_of(fields_of(cls)[name].type)
    text = _field_docstrings(cls).get(name, "")
    if constraints.format == "duration":
        text += " In seconds, or a duration like `24h`."
    examples = None if constraints.example is None else [constraints.example]
    return {"description": text.strip() or None, "examples": examples}


@cache
def _field_docstrings(cls: type) -> dict[str, str]:
    """The fields' docstrings by name, parsed from the source: a `TypedDict` keeps neither them nor its bases."""
    definition = _class_definitions(cls.__module__).get(cls.__name__)
    if definition is None:
        return {}
    docstrings: dict[str, str] = {}
    for base in definition.bases:
        inherited = getattr(sys.modules[cls.__module__], ast.unparse(base))
        if is_typeddict(inherited):
            docstrings |= _field_docstrings(inherited)

    # The docstring of a field is a string that directly follows its annotation.
    for pair in pairwise(definition.body):
        match pair:
            case ast.AnnAssign(target=ast.Name(name)), ast.Expr(ast.Constant(str(text))):
                docstrings[name] = " ".join(text.split())
    return docstrings


@cache
def _class_definitions(module: str) -> dict[str, ast.ClassDef]:
    module_tree = ast.parse(getsource(sys.modules[module]))
    return {each.name: each for each in module_tree.body if isinstance(each, ast.ClassDef)}
