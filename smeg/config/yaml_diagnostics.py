"""Diagnoses common YAML mistakes: syntax errors, and text that YAML reads differently than its author intended.

PyYAML reports only where it gave up. These heuristics find the line that the user has to change, and suggest a fix.
One mistake is repaired before parsing instead, because an editor does not show it: unusual whitespace in pasted text.
"""

import re
from typing import NamedTuple

LINE_BREAK = re.compile(r"\r\n|[\n\r\x85\u2028\u2029]")
"""The line breaks of YAML 1.1."""
_INVISIBLE = "\u200b-\u200f\u202a-\u202e\u2060\ufeff"
_BLANKS = "\t\xa0\u1680\u2000-\u200a\u202f\u205f\u3000"
# These patterns are only needed for a file with errors, so they are not compiled at import time.
_UNUSUAL_WHITESPACE = rf"""(?mx)
    (?P<indent>^\ *\t[ \t]*)                              # Indentation that contains a tab.
    | (?:^|(?<=[\s\[{{,:-]))                              # Where a value can begin,
      (?P<quoted>"(?:\\.|[^"\\\n])*"|'(?:''|[^'\n])*')    # a quoted string on one line.
    | (?P<blank>[{_BLANKS}]) | (?P<invisible>[{_INVISIBLE}])"""
_QUOTED = r"\"(?:\\.|[^\"\\])*\"|'(?:''|[^'])*'"
_LINE = rf"""(?x)
    (?P<indent>[ \t]*) (?:-[ ]+)?                         # The indentation, and the dash of a list item.
    (?:(?P<key>[^\s:=#'"\[{{][^:=#]*?):(?:[ ]+|$))?       # An optional, unquoted key.
    (?P<value>(?:{_QUOTED})?.*?) (?:[ ]+\#.*)?            # The value, and an optional comment outside its quotes.
"""
_RESERVED = "!&*%@`|>,]}"
_BRACKETED = r"\[[^\[\]]*\]|\{[^{}]*\}"
_RESERVED_IN_LIST = r"\[(?:.*,)? *[!&*%@`]"
_FURTHER_KEY = r"(?:\[[^\[\]]*\]|[^\s,'\"\[{]+), *[\w-]+: "
NAME_PREFIX = "tag|user|site|mesh"
"""The words that stand before a colon within one value, as in `tag:staff`."""
_SPACE_AFTER_PREFIX = rf"[\w-]: +(?P<prefix>{NAME_PREFIX}): +(?P<name>[\w.-]+)"
_WRONG_SEPARATOR = r"(?P<key>[\w-]+)[ ]*(?P<sign>[:=\uff1a])[ ]*(?P<value>[^\s:].*)"


class Diagnosis(NamedTuple):
    mistake: str
    expected: str


def normalise_whitespace(text: str) -> str:
    """Replace tabs and Unicode spaces by plain spaces, and remove zero-width characters, except within quotes.

    Tabs in the indentation stay, except in JSON, because their intended width is unknown. YAML then rejects them.
    """
    is_json = text.lstrip()[:1] in ("{", "[")

    def replacement(found: re.Match[str]) -> str:
        if found["indent"]:
            return found["indent"].replace("\t", " ") if is_json else found["indent"]
        if found["quoted"]:
            return found["quoted"]
        return " " if found["blank"] else ""

    return re.sub(_UNUSUAL_WHITESPACE, replacement, text)


def diagnose(text: str, first: int, last: int) -> tuple[int, Diagnosis] | None:
    """The index and diagnosis of the last suspicious line from `first` to `last` (0-based, inclusive), if any."""
    lines = LINE_BREAK.split(text)
    last_existing = min(last, len(lines) - 1)
    for index in reversed(range(first, last_existing + 1)):
        if found := _diagnose_line(lines[index]):
            return index, found
    return None


def _diagnose_line(line: str) -> Diagnosis | None:
    found = re.fullmatch(_LINE, line)
    if found is None or not line.strip() or line.lstrip().startswith("#"):
        return None
    if "\t" in found["indent"]:
        return Diagnosis("the line begins with a tab", "spaces: YAML does not allow tabs there")
    unquoted = re.sub(_QUOTED, "''", line[: found.end("value")])
    if spaced := re.search(_SPACE_AFTER_PREFIX, unquoted):
        prefix, name = spaced["prefix"], spaced["name"][:60]
        return Diagnosis(f"{prefix}: {name} has a space after its colon", f"{prefix}:{name}")
    key = found["key"]
    value = found["value"]
    if key is None:
        is_list_item = line.lstrip().startswith("- ")
        return _quoting_mistake("", value) if is_list_item else _separator_mistake(value)
    if re.match(_FURTHER_KEY, value):
        return Diagnosis("the line has several keys without { }", "one key per line, or { } around all of them")
    if diagnosis := _quoting_mistake(f"{key}: ", value):
        return Diagnosis(f"{key[:60]}: {diagnosis.mistake}", diagnosis.expected)
    return None


def _quoting_mistake(key_prefix: str, value: str) -> Diagnosis | None:
    shown = value[:60]
    if quoted := re.match(_QUOTED, value):
        if quoted[0] == value:
            return None
        return Diagnosis(f"{shown} continues after its closing quote", "one pair of quotes around the whole value")
    if value.startswith(('"', "'")):
        return Diagnosis(f"{shown} has no closing quote", "the same quote at the end")
    if re.match(_RESERVED_IN_LIST, value):
        mistake = f"{shown} contains a character with a special meaning in YAML"
        return Diagnosis(mistake, "quotes around each value in the list")
    reason = _why_quotes_are_needed(value)
    escaped = value.replace("'", "''")
    return Diagnosis(f"{shown} {reason}", f"quotes around it: {key_prefix}'{escaped}'") if reason else None


def _why_quotes_are_needed(value: str) -> str | None:
    if value.startswith(tuple(_RESERVED)):
        return "begins with a character that has a special meaning in YAML"
    if re.match(f"(?:{_BRACKETED}).", value):
        return "continues after its closing bracket"
    if ": " in value and not value.startswith(("[", "{")):
        return "contains a colon and a space, which make a key in YAML"
    return "ends in a colon, which makes a key in YAML" if value.endswith(":") else None


def _separator_mistake(value: str) -> Diagnosis | None:
    """Explain a line that should be `key: value`."""
    if value.startswith("```"):
        return Diagnosis("``` is not YAML", "only the lines between the ones with ```")
    found = re.fullmatch(_WRONG_SEPARATOR, value)
    if found is None:
        return None
    signs = {":": "has no space after its colon", "=": "has = instead of a colon", "\uff1a": "has a full-width colon"}
    return Diagnosis(f"{value[:60]} {signs[found['sign']]}", f"{found['key']}: {found['value']}")
