"""Diagnoses the YAML syntax errors that a single line does not show: brackets, commas, colons and indentation.

PyYAML often gives up some lines after such a mistake. Each function returns the index of the line to change, from 0.
"""

import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from yaml import Mark
from yaml.tokens import Token

from smeg.config.yaml_diagnostics import LINE_BREAK, Diagnosis

Finding = tuple[int, Diagnosis]
_CLOSING = {"{": "}", "[": "]"}
_BEGINNING = r"(?P<indent> *)(?P<dash>-(?: +|$))?(?P<key>[^\s#\[{][^:#]*:(?= |$))?"


class _Level(NamedTuple):
    """Where a list entry or a key begins."""

    line: int
    column: int
    is_entry: bool
    begins_line: bool = True


def unmatched_bracket(tokens: Iterable[Token]) -> Finding | None:
    """The first bracket without its partner, among the tokens of a whole text."""
    opened: list[tuple[str, int]] = []
    previous = ""
    for token in tokens:
        kind = str(token.id)  # type: ignore[attr-defined]  # The stubs lack it.
        assert token.start_mark is not None, "the scanner sets it"
        line = token.start_mark.line
        if kind == "<tag>":  # Text that begins with ! swallows a bracket after it.
            return None
        if kind in _CLOSING:
            opened.append((kind, line))
        elif kind in _CLOSING.values():
            if not opened:
                # Any other may begin a value that needs quotes.
                stray = Diagnosis(f"a {kind} has no opening bracket", "brackets in pairs")
                return (line, stray) if previous in _CLOSING.values() else None
            if _CLOSING[opened[-1][0]] != kind:
                break
            opened.pop()
        previous = kind
    if not opened:
        return None
    bracket, line = opened[-1]
    return line, Diagnosis(f"a {bracket} is not closed", f"a {_CLOSING[bracket]} after its last value")


def missing_comma(text: str, context: Mark, problem: Mark) -> Finding | None:
    """For an error within brackets, which begin at `context`."""
    if text[context.index : context.index + 1] not in _CLOSING or text[problem.index : problem.index + 1] != ":":
        return None
    found = re.search(r"\S(\s+)([\w-]+)$", text[max(context.index, problem.index - 200) : problem.index])
    if found is None:
        return None
    return problem.line, Diagnosis(f"a comma is missing before {found[2]}", "a comma after each value")


def missing_colon(text: str, context: Mark, problem: Mark) -> Finding | None:
    """A key without a colon is taken for a value, so the error comes with a later line."""
    lines = LINE_BREAK.split(text)
    earlier = [index for index in range(problem.line) if lines[index].strip()[:1] not in ("", "#")]
    for index in (context.line, *earlier[-1:]):
        if found := re.fullmatch(r" *(\w[\w-]*)( [^:]*)?", lines[index]):
            return index, Diagnosis(f"{found[1][:60]} has no colon", f"{found[1][:60]}:{(found[2] or '')[:60]}")
    return None


def wrong_indentation(text: str, problem: Mark) -> Finding | None:
    """For an error at the beginning of a line or at the colon of its key, if no line above has that indentation."""
    lines = LINE_BREAK.split(text)
    beginning = re.match(_BEGINNING, lines[problem.line])
    levels = list(_levels(lines))
    own = next((level for level in levels if level.line == problem.line), None)
    if own is None or beginning is None or problem.column > beginning.end():
        return None

    above = [level for level in levels if level.line < own.line]
    siblings = [level for level in _open_levels(above) if level.is_entry == own.is_entry]
    if not siblings:
        return None
    column = own.column
    model = min(siblings, key=lambda level: abs(level.column - column))
    if model.column == own.column:
        return None

    # If the first of several lines is the odd one, PyYAML complains about the second.
    columns = [level.column for level in levels if level.is_entry == own.is_entry]
    if model.begins_line and columns.count(model.column) == 1 and columns.count(own.column) > 1 and model.line:
        own, model = model, own
    what = "the -" if model.is_entry else "the key"
    mistake = f"the line is indented by {own.column} {'space' if own.column == 1 else 'spaces'}"
    return own.line, Diagnosis(mistake, f"{model.column}, to line up with {what} on line {model.line + 1}")


def _levels(lines: list[str]) -> Iterator[_Level]:
    for index, line in enumerate(lines):
        found = re.match(_BEGINNING, line)
        assert found is not None, "all parts are optional"
        if found["dash"]:
            yield _Level(index, found.start("dash"), is_entry=True)
        if found["key"]:
            yield _Level(index, found.start("key"), is_entry=False, begins_line=not found["dash"])


def _open_levels(above: list[_Level]) -> Iterator[_Level]:
    """The lists and mappings that the next line could continue, the innermost first."""
    limit = None
    for level in reversed(above):
        # A list may be in the column of its key, and is then within it.
        depth = (level.column, level.is_entry)
        if limit is None or depth < limit:
            limit = depth
            yield level
