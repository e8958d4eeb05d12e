"""Advice for names and files that are not understood. People follow a hint without much thought, so none may allow
more than its writer meant. `services` has the hints for ports."""

from __future__ import annotations

import re
from collections.abc import Iterator

from smeg.config.yaml_causes import BREAK
from smeg.decoding import character_name

NO_EXCEPTIONS = "rules have no exceptions: list only what is allowed"
NEGATION = re.compile(
    r"^[!^~-]|[\s,;][!^~]|(?<![\w-])(not|no|except|but|without)[\s:]|^(all|any|\*)\s*[!^~-]\W", re.IGNORECASE
)
"""The ways in which people leave something out."""
_NETWORK_OR_LIST = "write a network such as 192.168.1.8/29, or a list of addresses"
_FOREIGN_NAMES = (
    (r"\*", "did you mean all?"),
    (r"\*:([0-9]+)", r"did you mean all, with `ports: \1`?"),
    (
        r"[0-9]+\.[0-9]+\.[0-9.]*[^a-z0-9./:].*|[0-9]+(\.[0-9x]+){2,}\.?|[0-9a-f]*:[0-9a-f]*:[0-9a-f:]* ?-.*",
        _NETWORK_OR_LIST,
    ),
    (r".*[*?].*", "names have no wildcards: write a list, a group or a tag"),
    (r"group:([\w-]+)", r"did you mean \1?"),
    (r"((?:tag:|site:)?[^:]+):([0-9]+)", r"did you mean \1, with `ports: \2`?"),
    (r"([^\W\d][\w-]*|[\w-]*[^\W\d][\w-]*)(\.|\.[\w-]+\.[\w.-]*)", r"did you mean \1?"),
    (r".*\S[\s;]+\S.*", "a list is written [one, other]"),
)
"""Names as other programs write them, and the advice for each."""
_FOREIGN_FILES = (
    (r"acls|tagOwners|grants|autoApprovers", "a policy of Tailscale or Headscale"),
    (r"inbound|outbound", "a firewall of Nebula"),
)
"""Keys that only the files of other programs have."""
_MISLEADING = re.compile("[\u202a-\u202e\u2066-\u2069\x85\u2028\u2029]")
"""Characters that reorder the text around them, and line breaks that YAML sees and editors do not."""


def advice_for_name(name: str) -> str:
    """The advice for a text that is no valid name. Empty if there is none."""
    if NEGATION.search(name):
        return NO_EXCEPTIONS
    for pattern, advice in _FOREIGN_NAMES if len(name) <= 200 else ():
        if found := re.fullmatch(pattern, name, re.IGNORECASE):
            return found.expand(advice)
    return ""


def foreign_format(text: str) -> tuple[int, str] | None:
    """The line and the message for a file of another program."""
    if re.search(r"""(^|[{,])[ "']*allow["' ]*:""", text, re.MULTILINE):
        return None
    for keys, what in _FOREIGN_FILES:
        if found := re.search(rf"""(?<![\w-])({keys})["']? ?:""", text):
            message = f"file: is in another program's format, {what}; expected rules as in `smeg-cli manual rules`"
            return _line_at(text, found.start()), message
    return None


def misleading_characters(text: str) -> Iterator[tuple[int, str]]:
    """A mistake for each line that people read differently than the program does."""
    for number, line in enumerate(re.split(r"\r\n|[\r\n]", text), 1):
        if found := _MISLEADING.search(line):
            effect = "begins a line that editors do not show" if BREAK.match(found[0]) else "reorders the text after it"
            yield number, f"file: holds {character_name(found[0])}, which {effect}; expected the line without it"


def _line_at(text: str, index: int) -> int:
    return 1 + len(BREAK.findall(text[:index]))
