"""Suggests corrections for invalid names and characters in an access rules file. Users follow a hint without much
thought, so none may allow more than the author meant. `services.py` has the hints for ports."""

import re
from collections.abc import Iterator

from smeg.config.yaml_diagnostics import LINE_BREAK
from smeg.util.text_decoding import character_name

NO_EXCEPTIONS = "rules have no exceptions: list only what is allowed"
_SIGN_OF_NEGATION = r"^[!^~-]|[\s,;][!^~]"
_WORD_OF_NEGATION = r"(?<![\w-])(not|no|except|but|without)[\s:]"
_ALL_MINUS = r"^(all|any|\*)\s*[!^~-]\W"
NEGATION = re.compile(f"{_SIGN_OF_NEGATION}|{_WORD_OF_NEGATION}|{_ALL_MINUS}", re.IGNORECASE)
"""The ways in which users try to write an exception."""
_MAX_NAME_CHARACTERS = 200
"""A longer text is not matched against `_ADVICE_BY_PATTERN`, because some of the patterns would take long."""
_IPV4_RANGE = r"[0-9]+\.[0-9]+\.[0-9.]*[^a-z0-9./:].*"
_LIKE_IPV4 = r"[0-9]+(\.[0-9x]+){2,}\.?"
_IPV6_RANGE = r"[0-9a-f]*:[0-9a-f]*:[0-9a-f:]* ?-.*"
_WITH_WILDCARD = r".*[*?].*"
_WITH_PORT = r"((?:tag:|site:)?[^:]+):([0-9]+)"
_DNS_NAME = r"([^\W\d][\w-]*|[\w-]*[^\W\d][\w-]*)(\.|\.[\w-]+\.[\w.-]*)"
_SEVERAL_WORDS = r".*\S[\s;]+\S.*"
_ADVICE_BY_PATTERN = (
    (r"autogroup:internet(:\*)?", "did you mean internet?"),
    (r"autogroup:self(:\*)?", "did you mean user:self?"),
    (r"autogroup:.*", "there are no autogroups: use a tag, as `smeg-cli manual from-tailscale` shows"),
    (r"[^@\s]+@[^@\s]*", "a person is written user:NAME, as `smeg-cli members` shows it"),
    (r"\*", "did you mean all?"),
    (r"\*:([0-9]+)", r"did you mean all, with `ports: \1`?"),
    (f"{_IPV4_RANGE}|{_LIKE_IPV4}|{_IPV6_RANGE}", "write a network such as 192.168.1.8/29, or a list of addresses"),
    (_WITH_WILDCARD, "names have no wildcards: write a list, a group or a tag"),
    (r"group:([\w-]+)", r"did you mean \1?"),
    (_WITH_PORT, r"did you mean \1, with `ports: \2`?"),
    (_DNS_NAME, r"did you mean \1?"),
    (_SEVERAL_WORDS, "a list is written [one, other]"),
)
"""Names in the syntax of other tools, and the advice for each."""
_MISLEADING_CHARACTER = re.compile("[\u202a-\u202e\u2066-\u2069\x85\u2028\u2029]")
"""Characters that reorder the text around them, and line breaks that YAML sees and editors do not."""


def advice_for_name(name: str) -> str:
    """The advice for a text that is no valid name. Empty if there is none."""
    if NEGATION.search(name):
        return NO_EXCEPTIONS
    for pattern, advice in _ADVICE_BY_PATTERN:
        if len(name) <= _MAX_NAME_CHARACTERS and (found := re.fullmatch(pattern, name, re.IGNORECASE)):
            return found.expand(advice)
    return ""


def misleading_characters(text: str) -> Iterator[tuple[int, str]]:
    """The line number and an error for each line that a user would read differently than the parser."""
    for number, line in enumerate(re.split(r"\r\n|[\r\n]", text), 1):
        if found := _MISLEADING_CHARACTER.search(line):
            is_break = LINE_BREAK.match(found[0])
            effect = "begins a line that editors do not show" if is_break else "reorders the text after it"
            yield number, f"file: holds {character_name(found[0])}, which {effect}; expected the line without it"
