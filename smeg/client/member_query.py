"""Evaluates a JMESPath expression over the members of a mesh. Source: the JMESPath specification, jmespath.org."""

import re
import warnings
from collections.abc import Callable, Mapping
from typing import Any

import jmespath
from jmespath.exceptions import JMESPathError

from smeg.commands.members import MemberRow
from smeg.errors import LocalError

MAX_EXPRESSION_CHARACTERS = 4096
_HINT = "see jmespath.org; `smeg-cli members MESH --json` shows the fields, e.g. [?state=='alive'].[name,address]"
SMEGD_FIELDS: Mapping[str, Callable[[MemberRow], Any]] = {
    "publicKey": lambda row: row["wireguard"],
    "wgHost": lambda row: f"{row['address']}/128",
    "wgEndpoint": lambda row: next(iter(row["endpoints"]), None),
    "type": lambda row: row["role"],
}
"""The field names of smegd, the predecessor of smegmesh. Each is added only if the expression uses it."""


def search(expression: str, members: list[MemberRow]) -> Any:
    """Returns JSON values. Raises `LocalError` (`bad-query`)."""
    if len(expression) > MAX_EXPRESSION_CHARACTERS:
        raise LocalError("bad-query", f"the expression has more than {MAX_EXPRESSION_CHARACTERS} characters", _HINT)
    # The lookahead skips calls, because `type` is also a JMESPath function.
    legacy = [name for name in SMEGD_FIELDS if re.search(rf"\b{name}\b(?!\s*\()", expression)]
    rows: list[dict[str, Any]] = []
    for row in members:
        if isinstance(row, dict):
            legacy_fields = {name: SMEGD_FIELDS[name](row) for name in legacy}
            rows.append({**legacy_fields, **row})

    try:
        with warnings.catch_warnings():
            # jmespath warns of deprecated ways to write literals.
            warnings.simplefilter("ignore", PendingDeprecationWarning)
            result = jmespath.search(expression, rows)
    except (JMESPathError, ValueError, TypeError, LookupError, AttributeError, ArithmeticError) as error:
        raise LocalError("bad-query", f"cannot evaluate this JMESPath expression: {error}", _HINT) from None
    except RecursionError:
        raise LocalError("bad-query", "the expression is nested too deeply", _HINT) from None
    if isinstance(result, jmespath.visitor._Expression):
        raise LocalError("bad-query", "an expression reference (&…) has no value by itself", _HINT)
    return result
