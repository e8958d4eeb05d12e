"""Appends a rule to the text of an access rules file, preserving the rest of the text and its comments."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence

from yaml.nodes import MappingNode, Node, SequenceNode

from smeg.config.yaml_nodes import compose, is_empty
from smeg.errors import LocalError
from smeg.rules.parser import MAX_TEXT, Rule, read

_UNQUOTED_SCALAR = re.compile(r"(?!null$)\w[\w./-]*(:\w[\w-]*)?", re.IGNORECASE)
"""Values that need no quotes. The parser reads `yes` and `010` as text."""
_HEADER = "allow:\n"


def with_rule(text: str, source: str, destination: str, ports: Sequence[str]) -> tuple[str, int]:
    """The text with one more rule at the end of `allow`, and the line of that rule. Without ports, the rule allows all
    traffic. Raises `LocalError`."""
    entry = _entry(source, destination, ports)
    parsed_entry = read(f"{_HEADER}- {entry}")
    if parsed_entry.mistakes:
        raise LocalError("bad-argument", "; ".join(message for _, message in parsed_entry.mistakes))
    text += "\n" if text and not text.endswith("\n") else ""
    changed = _insert_entry(text, entry)
    # YAML has more layouts than `_insert_entry` knows, so the result is read again.
    before, after = read(text).rules, read(changed).rules
    if [*map(_without_position, after.allow)] != [*map(_without_position, (*before.allow, *parsed_entry.rules.allow))]:
        hint = f"add `- {entry}` under `allow:` yourself"
        raise LocalError("bad-rules", "cannot insert a rule: the text has errors or an unusual layout", hint)
    return changed, after.allow[-1].line


def _without_position(rule: Rule) -> object:
    return rule.sources, rule.destinations, rule.services


def _entry(source: str, destination: str, ports: Sequence[str]) -> str:
    fields = {"from": _scalar(source), "to": _scalar(destination)}
    if ports:
        joined = ", ".join(map(_scalar, ports))
        fields["ports"] = joined if len(ports) == 1 else f"[{joined}]"
    return "{" + ", ".join(f"{key}: {value}" for key, value in fields.items()) + "}"


def _scalar(value: str) -> str:
    return value if _UNQUOTED_SCALAR.fullmatch(value) else json.dumps(value, ensure_ascii=False)


def _insert_entry(text: str, entry: str) -> str:
    root = compose(text, MAX_TEXT, lambda *mistake: None)
    pairs: list[tuple[Node, Node]] = root.value if isinstance(root, MappingNode) else []
    key, rules = next((pair for pair in pairs if pair[0].value == "allow"), (None, None))
    if key is None or rules is None:
        return f"{text}{_HEADER}  - {entry}\n"
    start, end = rules.start_mark.index, rules.end_mark.index
    if isinstance(rules, SequenceNode) and not rules.flow_style:
        offset = _after_last_value(text, end)
        return f"{text[:offset]}{' ' * rules.start_mark.column}- {entry}\n{text[offset:]}"
    if isinstance(rules, SequenceNode) and rules.value:
        last = rules.value[-1]
        gap = " " if last.start_mark.line == key.start_mark.line else "\n" + " " * last.start_mark.column
        return f"{text[: last.end_mark.index]},{gap}{entry}{text[last.end_mark.index :]}"
    if isinstance(rules, SequenceNode) and not re.fullmatch(r"allow: *\[ *\]", text[key.start_mark.index : end]):
        return f"{text[: start + 1]}{entry}{text[start + 1 :]}"
    if isinstance(root, MappingNode) and root.flow_style:
        return f"{text[:start].rstrip(' ')} [{entry}]{text[end:]}"
    if isinstance(rules, SequenceNode) or is_empty(rules):
        comment, _, rest = text[end:].partition("\n")
        return f"{text[:start].rstrip(' ')}{comment}\n{' ' * key.start_mark.column}  - {entry}\n{rest}"
    return text


def _after_last_value(text: str, end: int) -> int:
    """The offset after a block sequence, before any comments that belong to the next key."""
    lines = text[:end].splitlines(keepends=True)
    while lines[-1].strip()[:1] in ("", "#"):
        lines.pop()
    return sum(map(len, lines))
