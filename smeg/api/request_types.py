"""Defines the pydantic types of request fields, which also accept strings such as `"443"` for a port, or `24h`.

The OpenAPI document lists these string forms as alternative patterns.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from ipaddress import ip_address
from types import GenericAlias, NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from fastapi import Path, Query
from pydantic import AfterValidator, Field, GetCoreSchemaHandler, GetJsonSchemaHandler
from pydantic_core import CoreSchema, core_schema

from smeg.acl.parser import MAX_TEXT as MAX_RULES_TEXT
from smeg.client.codes.short_codes import is_code
from smeg.client.ipv4 import NO_IPV4
from smeg.client.joining import MAX_TOKEN
from smeg.commands.checking import range_error
from smeg.commands.values import Constraints, ValueFormat
from smeg.config.values import label, normalised_text, parse_granted_prefix, parse_tag
from smeg.documents.pasted_tokens import extract_token
from smeg.documents.profile import MAX_ATTRIBUTE_BYTES, MAX_ATTRIBUTES, MAX_DESCRIPTION_BYTES
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import parse_mesh_network
from smeg.model.routes.local_shares import read_network
from smeg.model.settings.owners import owner_tag
from smeg.model.settings.tags import MAX_TAGS
from smeg.util import notation
from smeg.util.dns_labels import LABEL_RULE
from smeg.util.replacing import replace

MAX_PREFIXES = 64
_SERVICE_PATTERN = "^[A-Za-z0-9]+(-[A-Za-z0-9]+)*$"
_SERVICE_LIMITS = Field(min_length=1, max_length=15, json_schema_extra={"pattern": _SERVICE_PATTERN})
_WHITESPACE = "[ \\t\\r\\n]*"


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
            if self.limits is not None and type(parsed) is int:  # `isinstance` would also accept a bool.
                reason = range_error(self.limits, parsed)
                if reason:
                    raise ValueError(f"{notation.short_repr(value)} {reason}")
            return parsed

        return core_schema.no_info_before_validator_function(convert, handler(source))

    def __get_pydantic_json_schema__(self, schema: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        plain = handler(schema)
        text = {"type": "string", "pattern": f"^{_WHITESPACE}(?:{self.pattern}){_WHITESPACE}$"}
        return {"anyOf": [plain, text]} if self.pattern else plain


def case_insensitive(*words: str) -> FromText:
    forms = "|".join(form(word) for word in words for form in (str.lower, str.upper, str.capitalize))
    return FromText(lambda text: normalised_text(text).lower() if text.strip() else text, forms)


def _subnet(text: str) -> str:
    try:
        return str(read_network(notation.single_spaced(text)))
    except LocalError as error:
        raise ValueError(error.problem.message) from None


def _dns_label(text: str, parse: Callable[[str], str] = label) -> str:
    """Parse a name. The error "is 'a_b' (did you mean a-b?)" becomes "'a_b' is not <the rule> (did you mean a-b?)".
    Like all parsers of configuration values, `parse` words its errors to follow the name of a key."""
    quoted = notation.short_repr(text)
    if not text.strip():  # `parse` would give advice for a configuration file.
        raise ValueError(f"{quoted} is not {LABEL_RULE}")
    try:
        return parse(text)
    except ValueError as error:
        raise ValueError(str(error).replace(f"is {quoted}", f"{quoted} is not {LABEL_RULE}", 1)) from None


def _owner(text: str) -> str:
    try:
        owner_tag(text)
    except LocalError as error:
        raise ValueError(error.problem.message) from None
    return text


def _dns_label_as_typed(text: str) -> str:
    """Validate a name, but keep its original spelling."""
    _dns_label(text)
    return text


def _service(text: str) -> str:
    if not re.fullmatch(_SERVICE_PATTERN, text):
        raise ValueError("should have only letters and digits, with single hyphens between them")
    return text


def _ipv4_network(text: str) -> str:
    return str(parse_mesh_network(notation.single_spaced(text)))


def _prefix(text: str) -> str:
    return str(parse_granted_prefix(notation.single_spaced(text)))


def _token_or_code(text: str) -> str:
    return text if is_code(text) else extract_token(text)


INTEGER = FromText(notation.read_whole_number, "[0-9]{1,9}")
SECONDS = FromText(notation.read_seconds, f"[0-9]{{1,9}}(\\.[0-9]{{1,6}})?|{notation.DURATION_PATTERN}")
DURATION = FromText(lambda text: round(notation.read_seconds(text)), f"[0-9]{{1,9}}|{notation.DURATION_PATTERN}")
Label = Annotated[str, FromText(_dns_label)]
"""A name, possibly in Unicode, converted to a DNS label."""
Alias = Annotated[str, FromText(lambda text: _dns_label(text) if text.strip() else "")]
Name = Annotated[str, Field(min_length=1, max_length=128), AfterValidator(lambda text: text.strip() or text)]
"""A mesh or a node: its name, its id, or a unique prefix of its id."""
Token = Annotated[str, Field(min_length=1, max_length=MAX_TOKEN), AfterValidator(extract_token)]
"""A join token. Text that was pasted around it is removed."""
MeshInPath = Annotated[
    Name, Path(description="The mesh: its name, its id or a unique beginning of the id.", examples=["paris"])
]
MeshFilter = Annotated[Name | None, Query(alias="mesh", description="Only this mesh.", examples=["paris"])]
_TYPE_BY_FORMAT: Mapping[ValueFormat, Any] = {
    "name or id": Name,
    "dns label": Label,
    "dns label as typed": Annotated[str, FromText(_dns_label_as_typed)],
    "owner": Annotated[str, FromText(_owner)],
    "alias": Alias,
    "description": Annotated[str, Field(max_length=MAX_DESCRIPTION_BYTES)],
    "service name": Annotated[str, _SERVICE_LIMITS, AfterValidator(_service)],
    "txt attributes": Annotated[
        list[Annotated[str, Field(max_length=MAX_ATTRIBUTE_BYTES)]], Field(max_length=MAX_ATTRIBUTES)
    ],
    "tags": Annotated[list[Annotated[str, FromText(partial(_dns_label, parse=parse_tag))]], Field(max_length=MAX_TAGS)],
    "prefixes": Annotated[list[Annotated[str, AfterValidator(_prefix)]], Field(max_length=MAX_PREFIXES)],
    "subnet": Annotated[str, AfterValidator(_subnet)],
    "ipv4 network": Annotated[str, AfterValidator(_ipv4_network)],
    "ipv4 or none": Annotated[str, AfterValidator(lambda text: text if text == NO_IPV4 else _ipv4_network(text))],
    "ip addresses": Annotated[
        list[Annotated[str, AfterValidator(lambda text: str(ip_address(text.strip())))]], Field(max_length=8)
    ],
    "token or code": Annotated[str, Field(min_length=1, max_length=MAX_TOKEN), AfterValidator(_token_or_code)],
    "acl yaml": Annotated[str, Field(max_length=MAX_RULES_TEXT)],
}


def request_type(hint: Any) -> Any:
    """The pydantic type that parses an argument declared as `hint` in `smeg/commands/`."""
    if get_origin(hint) in (Union, UnionType):
        assert get_args(hint)[1:] == (NoneType,), "the only supported union is `X | None`"
        return request_type(get_args(hint)[0]) | None

    if get_origin(hint) is Annotated:
        hint, constraints = get_args(hint)
    else:
        constraints = Constraints()
    if constraints.format in _TYPE_BY_FORMAT:
        return _TYPE_BY_FORMAT[constraints.format]
    if constraints.format == "unparsed":
        return hint
    if hint is bool:
        return Annotated[bool, FromText(notation.read_boolean, notation.BOOLEAN_PATTERN)]
    if hint is int:
        from_text = replace(DURATION if constraints.format == "duration" else INTEGER, limits=constraints)
        return Annotated[int, Field(ge=constraints.low, le=constraints.high), from_text]
    if get_origin(hint) is Literal:
        return Annotated[hint, case_insensitive(*get_args(hint))]
    if get_origin(hint) is list:
        hint = GenericAlias(list, request_type(get_args(hint)[0]))
    return Annotated[hint, Field(min_length=constraints.low, max_length=constraints.high)]
