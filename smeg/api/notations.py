"""The types of values in requests. They accept common notations: `"443"` for a port, or `24h` for a duration.

The OpenAPI description lists these notations, too.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Annotated, Any

from fastapi import Path, Query
from pydantic import AfterValidator, Field, GetCoreSchemaHandler, GetJsonSchemaHandler
from pydantic_core import CoreSchema, core_schema

from smeg import notation
from smeg.cli.joining import MAX_TOKEN
from smeg.config.values import granted_prefix, label, normalised_text, tag
from smeg.documents.pasted_tokens import bare_token
from smeg.errors import LocalError
from smeg.local.codes import is_code
from smeg.model.ipv4 import read_range
from smeg.model.shared_here import read_network

_BLANK = "[ \\t\\r\\n]*"


@dataclass(frozen=True, slots=True)
class FromText:
    """Marks a type whose values may also be given as text."""

    read: Callable[[str], object]
    pattern: str = ""
    """The pattern of the text, if the type itself is not text. Blanks around it are ignored."""

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        def convert(value: object) -> object:
            if isinstance(value, float) and value.is_integer():
                # JSON does not distinguish 443.0 from 443.
                return int(value)
            return self.read(value) if isinstance(value, str) else value

        return core_schema.no_info_before_validator_function(convert, handler(source))

    def __get_pydantic_json_schema__(self, schema: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        plain = handler(schema)
        text = {"type": "string", "pattern": f"^{_BLANK}(?:{self.pattern}){_BLANK}$"}
        return {"anyOf": [plain, text]} if self.pattern else plain


def choice(*words: str) -> FromText:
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


def _alias(text: str) -> str:
    return label(text) if text.strip() else ""


WHOLE = FromText(notation.whole_number, "[0-9]{1,9}")
SECONDS = FromText(notation.seconds, f"[0-9]{{1,9}}(\\.[0-9]{{1,6}})?|{notation.DURATION_PATTERN}")
DURATION = FromText(_whole_seconds, f"[0-9]{{1,9}}|{notation.DURATION_PATTERN}")
"""Whole seconds."""
Truth = Annotated[bool, FromText(notation.read_boolean, notation.BOOLEAN_PATTERN)]
Label = Annotated[str, FromText(label)]
"""A name in any script, as a DNS label."""
Tag = Annotated[str, FromText(tag)]
Alias = Annotated[str, FromText(_alias)]
"""A label, or an empty string."""
Prefix = Annotated[str, AfterValidator(lambda text: str(granted_prefix(notation.single_spaced(text))))]
Network = Annotated[str, AfterValidator(_network)]
"""An IPv4 or IPv6 network, or an address in it with the length of the network."""
MeshRange = Annotated[str, AfterValidator(lambda text: str(read_range(notation.single_spaced(text))))]
"""The IPv4 network of a mesh."""
Name = Annotated[str, Field(min_length=1, max_length=128), AfterValidator(lambda text: text.strip() or text)]
"""A mesh or a node: its name, its id, or a unique prefix of its id."""
Token = Annotated[str, Field(min_length=1, max_length=MAX_TOKEN), AfterValidator(bare_token)]
"""A token. Text that was pasted around it is removed."""
Invitation = Annotated[
    str,
    Field(min_length=1, max_length=MAX_TOKEN),
    AfterValidator(lambda text: text if is_code(text) else bare_token(text)),
]
"""A token or a short code."""
Address = Annotated[str, AfterValidator(lambda text: str(ip_address(text.strip())))]
MeshInPath = Annotated[
    Name, Path(description="The mesh: its name, its id or a unique beginning of the id.", examples=["paris"])
]
OneMesh = Annotated[Name | None, Query(alias="mesh", description="Only this mesh.", examples=["paris"])]
