"""Appends a rule to the text of an access rules file. The rest stays, with its comments."""

import json
import re
from collections.abc import Iterable, Sequence
from operator import attrgetter

from yaml.nodes import MappingNode, Node, SequenceNode

from smeg.acl.parser import ALL, MAX_TEXT, Rule, read
from smeg.config.yaml_nodes import compose, is_empty
from smeg.errors import LocalError

_UNQUOTED_SCALAR = re.compile(r"(?!null$)\w[\w./-]*(:\w[\w-]*)?", re.IGNORECASE)
"""Values that need no quotes. The parser reads `yes` and `010` as text."""
_HEADER = "allow:\n"
_without_position = attrgetter("sources", "destinations", "services", "via")


def with_rule(text: str, source: str, destination: str, ports: Sequence[str], via: str = "") -> tuple[str, int]:
    """The text with one more rule at the end of `allow`, and the line of that rule. Without ports, the rule allows all
    traffic. A text that has the rule already stays as it is. Raises `LocalError`."""
    rules = read(text).rules
    is_needless = via == ALL and not rules.uses_via  # The first `via` makes all rules for the internet need one.
    entry = _entry(source, destination, ports, "" if is_needless else via)
    parsed_entry = read(f"{_HEADER}- {entry}")
    if parsed_entry.mistakes:
        raise LocalError("bad-argument", "; ".join(message for _, message in parsed_entry.mistakes))

    present = rules.allow
    for rule in present:
        if _are_same_rules([rule], parsed_entry.rules.allow):
            return text, rule.line

    if text and not text.endswith("\n"):
        text += "\n"
    changed = _insert_entry(text, entry)
    if changed is not None:
        # YAML has more layouts than `_insert_entry` knows, so the result is read again.
        expected = (*present, *parsed_entry.rules.allow)
        found = read(changed).rules.allow
        if _are_same_rules(found, expected):
            return changed, found[-1].line
    hint = f"add `- {entry}` under `allow:` yourself"
    raise LocalError("bad-rules", "cannot insert a rule: the text has errors or an unusual layout", hint)


def _are_same_rules(found: Iterable[Rule], expected: Iterable[Rule]) -> bool:
    return list(map(_without_position, found)) == list(map(_without_position, expected))


def _scalar_or_list(values: Sequence[str]) -> str:
    joined = ", ".join(map(_scalar, values))
    return joined if len(values) == 1 else f"[{joined}]"


def rules_from(sources: Iterable[str]) -> str:
    """The text of rules that allow everything to these sources."""
    return _HEADER + "".join(f"  - {{from: {_scalar(source)}}}\n" for source in sources)


def _entry(source: str, destination: str, ports: Sequence[str], via: str) -> str:
    fields = f"from: {_scalar(source)}, to: {_scalar(destination)}"
    if ports:
        fields += f", ports: {_scalar_or_list(ports)}"
    if via:
        fields += f", via: {_scalar(via)}"
    return "{" + fields + "}"


def _scalar(value: str) -> str:
    return value if _UNQUOTED_SCALAR.fullmatch(value) else json.dumps(value, ensure_ascii=False)


def _insert_entry(text: str, entry: str) -> str | None:
    """The text with the entry at the end of `allow`, in the same YAML style. None if `allow` is not a list."""
    root = compose(text, MAX_TEXT, lambda *mistake: None)  # Errors are ignored: the caller parses the result.
    pairs: list[tuple[Node, Node]] = root.value if isinstance(root, MappingNode) else []
    key, rules = next((pair for pair in pairs if pair[0].value == "allow"), (None, None))
    if key is None or rules is None:
        return f"{text}{_HEADER}  - {entry}\n"

    start = rules.start_mark.index
    end = rules.end_mark.index
    if isinstance(rules, SequenceNode) and not rules.flow_style:  # A block list, with `- entry` lines.
        offset = _after_last_value(text, end)
        return f"{text[:offset]}{' ' * rules.start_mark.column}- {entry}\n{text[offset:]}"
    if isinstance(rules, SequenceNode) and rules.value:  # `[one, other]`, on one line or on several.
        last = rules.value[-1]
        gap = " " if last.start_mark.line == key.start_mark.line else "\n" + " " * last.start_mark.column
        return f"{text[: last.end_mark.index]},{gap}{entry}{text[last.end_mark.index :]}"

    is_empty_list = isinstance(rules, SequenceNode)
    if is_empty_list and not re.fullmatch(r"allow: *\[ *\]", text[key.start_mark.index : end]):
        # The brackets may hold a comment or a line break, so they stay, and the entry follows the opening one.
        return f"{text[: start + 1]}{entry}{text[start + 1 :]}"

    before = text[:start].rstrip(" ")
    after = text[end:]
    if isinstance(root, MappingNode) and root.flow_style:  # `{allow: []}` cannot hold a block list.
        return f"{before} [{entry}]{after}"
    if is_empty_list or is_empty(rules):  # `allow: []` and `allow:` become a block list.
        comment, _, rest = after.partition("\n")
        return f"{before}{comment}\n{' ' * key.start_mark.column}  - {entry}\n{rest}"
    return None


def _after_last_value(text: str, end: int) -> int:
    """The offset after a block sequence, before any comments that belong to the next key."""
    lines = text[:end].splitlines(keepends=True)
    while lines[-1].strip()[:1] in ("", "#"):
        lines.pop()
    return sum(map(len, lines))
