"""Defines the pydantic types of request values, which accept notations like `"443"` for a port, or `24h`.

The OpenAPI document lists these notations as alternative string patterns.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from ipaddress import ip_address
from types import GenericAlias, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from fastapi import Path, Query
from pydantic import AfterValidator, Field, GetCoreSchemaHandler, GetJsonSchemaHandler
from pydantic_core import CoreSchema, core_schema

from smeg import notation
from smeg.commands.checking import range_error
from smeg.commands.values import Constraints, ValueFormat
from smeg.config.values import granted_prefix, label, normalised_text, tag
from smeg.dns_labels import LABEL_RULE
from smeg.documents.pasted_tokens import extract_token
from smeg.documents.profile import MAX_DESCRIPTION_BYTES, MAX_TEXT, MAX_TEXTS
from smeg.errors import LocalError
from smeg.local.codes.short_codes import is_code
from smeg.model.addressing.ipv4 import parse_mesh_network
from smeg.model.routes.local_shares import read_network
from smeg.model.settings.tags import MAX_TAGS
from smeg.replacing import replace
from smeg.rules.parser import MAX_TEXT as MAX_TEXT_OF_RULES
from smeg.steps.ipv4 import NO_IPV4
from smeg.steps.joining import MAX_TOKEN

MAX_PREFIXES = 64
_SERVICE = "^[A-Za-z0-9]+(-[A-Za-z0-9]+)*$"
_BLANK = "[ \\t\\r\\n]*"


@dataclass(frozen=True, slots=True)
class FromText:
    """An `Annotated` marker: a string is first parsed with `read`, and then validated as the annotated type."""

    read: Callable[[str], object]
    pattern: str = ""
    """The regular expression of the string form for OpenAPI, if the annotated type is not itself a string."""
    limits: Constraints | None = None
    """The range of an integer. It is checked here, so that the error can quote the input as it was written."""

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        def convert(value: object) -> object:
            if isinstance(value, float) and value.is_integer():
                # JSON does not distinguish 443.0 from 443.
                value = int(value)
            parsed = self.read(value) if isinstance(value, str) else value
            if self.limits is not None and type(parsed) is int and (reason := range_error(self.limits, parsed)):
                raise ValueError(f"{notation.short_repr(value)} {reason}")
            return parsed

        return core_schema.no_info_before_validator_function(convert, handler(source))

    def __get_pydantic_json_schema__(self, schema: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        plain = handler(schema)
        text = {"type": "string", "pattern": f"^{_BLANK}(?:{self.pattern}){_BLANK}$"}
        return {"anyOf": [plain, text]} if self.pattern else plain


def case_insensitive(*words: str) -> FromText:
    """One of these words, in upper or lower case."""
    forms = "|".join(form(word) for word in words for form in (str.lower, str.upper, str.capitalize))
    return FromText(lambda text: normalised_text(text).lower(), forms)


def _whole_seconds(text: str) -> int:
    return round(notation.seconds(text))


def _network(text: str) -> str:
    try:
        return str(read_network(notation.single_spaced(text)))
    except LocalError as error:
        raise ValueError(error.problem.message) from None


def _name(text: str, read: Callable[[str], str] = label) -> str:
    """Parse a name with `read`. Its error is extended with the syntax of valid names."""
    try:
        return read(text)
    except ValueError as error:
        sent = notation.short_repr(text)
        raise ValueError(str(error).replace(f"is {sent}", f"{sent} is not {LABEL_RULE}", 1)) from None


def _service(text: str) -> str:
    if not re.fullmatch(_SERVICE, text):
        raise ValueError("should have only letters and digits, with single hyphens between them")
    return text


def _alias(text: str) -> str:
    return _name(text) if text.strip() else ""


def _ipv4_network(text: str) -> str:
    return str(parse_mesh_network(notation.single_spaced(text)))


def _prefix(text: str) -> str:
    return str(granted_prefix(notation.single_spaced(text)))


def _invitation(text: str) -> str:
    return text if is_code(text) else extract_token(text)


INTEGER = FromText(notation.whole_number, "[0-9]{1,9}")
SECONDS = FromText(notation.seconds, f"[0-9]{{1,9}}(\\.[0-9]{{1,6}})?|{notation.DURATION_PATTERN}")
DURATION = FromText(_whole_seconds, f"[0-9]{{1,9}}|{notation.DURATION_PATTERN}")
Label = Annotated[str, FromText(_name)]
"""A name, possibly in Unicode, converted to a DNS label."""
Alias = Annotated[str, FromText(_alias)]
"""A label, or an empty string."""
Name = Annotated[str, Field(min_length=1, max_length=128), AfterValidator(lambda text: text.strip() or text)]
"""A mesh or a node: its name, its id, or a unique prefix of its id."""
Token = Annotated[str, Field(min_length=1, max_length=MAX_TOKEN), AfterValidator(extract_token)]
"""A join token. Text that was pasted around it is removed."""
MeshInPath = Annotated[
    Name, Path(description="The mesh: its name, its id or a unique beginning of the id.", examples=["paris"])
]
MeshFilter = Annotated[Name | None, Query(alias="mesh", description="Only this mesh.", examples=["paris"])]
_NOTATIONS: Mapping[ValueFormat, Any] = {
    "name": Name,
    "label": Label,
    "typed label": Annotated[str, FromText(lambda text: _name(text) and text)],  # Validated, but kept as typed.
    "alias": Alias,
    "description": Annotated[str, Field(max_length=MAX_DESCRIPTION_BYTES)],
    "service": Annotated[
        str, Field(min_length=1, max_length=15, json_schema_extra={"pattern": _SERVICE}), AfterValidator(_service)
    ],
    "texts": Annotated[list[Annotated[str, Field(max_length=MAX_TEXT)]], Field(max_length=MAX_TEXTS)],
    "tags": Annotated[list[Annotated[str, FromText(partial(_name, read=tag))]], Field(max_length=MAX_TAGS)],
    "prefixes": Annotated[list[Annotated[str, AfterValidator(_prefix)]], Field(max_length=MAX_PREFIXES)],
    "network": Annotated[str, AfterValidator(_network)],
    "range": Annotated[str, AfterValidator(_ipv4_network)],
    "range or none": Annotated[str, AfterValidator(lambda text: text if text == NO_IPV4 else _ipv4_network(text))],
    "addresses": Annotated[
        list[Annotated[str, AfterValidator(lambda text: str(ip_address(text.strip())))]], Field(max_length=8)
    ],
    "invitation": Annotated[str, Field(min_length=1, max_length=MAX_TOKEN), AfterValidator(_invitation)],
    "rules": Annotated[str, Field(max_length=MAX_TEXT_OF_RULES)],
}


def request_type(hint: Any) -> Any:
    """The pydantic type that parses an argument declared as `hint` in `smeg/commands/`."""
    if get_origin(hint) in (Union, UnionType):
        return request_type(get_args(hint)[0]) | None
    hint, value = get_args(hint) if get_origin(hint) is Annotated else (hint, Constraints())
    if value.notation in _NOTATIONS:
        return _NOTATIONS[value.notation]
    if value.notation == "plain":
        return hint
    if hint is bool:
        return Annotated[bool, FromText(notation.read_boolean, notation.BOOLEAN_PATTERN)]
    if hint is int:
        from_text = replace(DURATION if value.notation == "duration" else INTEGER, limits=value)
        return Annotated[int, Field(ge=value.low, le=value.high), from_text]
    if get_origin(hint) is Literal:
        return Annotated[hint, case_insensitive(*get_args(hint))]
    if get_origin(hint) is list:
        hint = GenericAlias(list, request_type(get_args(hint)[0]))
    return Annotated[hint, Field(min_length=value.low, max_length=value.high)]
