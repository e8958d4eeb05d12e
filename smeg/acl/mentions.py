"""Finds where the text of access rules spells a name: to take a person out of them, or to sign a service's name."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from smeg.acl.parser import MAX_TEXT, canonical_name
from smeg.config.yaml_diagnostics import LINE_BREAK
from smeg.config.yaml_nodes import compose

_AMONG_OTHERS = "take only this person, or their machine, out of that list"
_ONLY_IN_GROUP = "replace this person in that group, which has nobody else"
# Without its only name, a `from` or `to` would be left out, and that means everybody.
_ONLY_IN_RULE = "remove that whole rule"
_IN_TEST = "remove that test"


class Mention(NamedTuple):
    line: int
    text: str
    advice: str


def mentions(text: str, names: Collection[str]) -> list[Mention]:
    """The lines of signed rules with one of these names. A rule that only uses a group of hers is not among them."""
    lines = LINE_BREAK.split(text)
    found: dict[int, Mention] = {}
    for values, advice_if_alone in _name_lists(text):
        hers = [value for value in values if _name_in(value) in names]
        advice = advice_if_alone if len(hers) == len(values) else _AMONG_OTHERS
        for value in hers:
            index = value.start_mark.line
            shown = " ".join(lines[index].split()).removeprefix("- ")
            found.setdefault(index, Mention(index + 1, shown, advice))
    return sorted(found.values())


def as_sites(text: str, names: Collection[str]) -> str:
    """The text with `site:` before each use of these names, except one that YAML escapes spell. Lines stay in place."""
    offsets = set()  # An alias repeats the node of its anchor.
    for values, _ in _name_lists(text):
        for value in values:
            if _name_in(value) in names:
                # The node also spans its anchor and quotes.
                offsets.add(text.rfind(value.value.strip(), value.start_mark.index, value.end_mark.index))
    for offset in sorted(offsets - {-1}, reverse=True):
        text = f"{text[:offset]}site:{text[offset:]}"
    return text


def _name_lists(text: str) -> Iterator[tuple[list[Node], str]]:
    """Each group, `from`, `to` and `via`, with the advice for a person who is alone in it."""
    sections = _fields(compose(text, MAX_TEXT, lambda *mistake: None))  # Signed rules have no syntax errors.
    for group in _fields(sections.get("groups")).values():
        yield _items(group), _ONLY_IN_GROUP
    for section, advice in (("allow", _ONLY_IN_RULE), ("tests", _IN_TEST)):
        for entry in _items(sections.get(section)):
            fields = _fields(entry)
            yield _items(fields.get("from")), advice
            yield _items(fields.get("to")), advice
            yield _items(fields.get("via")), advice


def _fields(node: Node | None) -> dict[str, Node]:
    pairs = node.value if isinstance(node, MappingNode) else ()
    return {key.value: value for key, value in pairs if isinstance(key, ScalarNode)}


def _items(node: Node | None) -> list[Node]:
    if node is None:
        return []
    return list(node.value) if isinstance(node, SequenceNode) else [node]


def _name_in(node: Node) -> str | None:
    """None for anything that the parser of rules ignores."""
    try:
        return canonical_name(node.value) if isinstance(node, ScalarNode) else None
    except ValueError:
        return None
