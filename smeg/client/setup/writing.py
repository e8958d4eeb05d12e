"""Prints a mesh's set-up as a file for `reading.py`. The same set-up always gives the same text."""

import re
from operator import itemgetter
from typing import TypedDict

import orjson

from smeg.acl.signed_rules import SignedRules
from smeg.client.setup.reading import NO_RULES, TARGET_KEYS
from smeg.commands.declaration import Ask
from smeg.commands.rules import RULES_BRIEF
from smeg.commands.setup import SECTIONS, SETUP_ENTRIES, SetupEntry

_PLAIN = re.compile(r"(?!null$)[\w/][\w./-]*(:\d+)?")
"""Text that needs no quotes. The reader ignores YAML's implicit types, except null."""


class Setup(TypedDict):
    text: str
    """The access rules, services, DNS records and split DNS domains, in YAML."""


def show_setup(ask: Ask, mesh: str) -> Setup:
    """Raises `LocalError`."""
    rules = ask(RULES_BRIEF({"mesh": mesh}))
    names = ask(SETUP_ENTRIES({"mesh": mesh}))
    versions = "".join(f" {admin}.{number}" for admin, number in sorted(names["versions"].items()))
    lines = [f"# version: rules {rules['version']}" + (f", names{versions}" if versions else "")]
    lines += _rules_lines(SignedRules(rules["text"]).without_version().text)
    for section in SECTIONS:
        entries = sorted((each for each in names["entries"] if each["section"] == section), key=itemgetter("name"))
        lines.append(f"{section}:" if entries else f"{section}: {{}}")
        lines += [f"  {_scalar(each['name'])}: {value_text(each)}" for each in entries]
    return {"text": "\n".join(lines) + "\n"}


def _rules_lines(text: str | None) -> list[str]:
    """A literal block keeps any text, with its comments."""
    if text is None:
        return [f"rules: {NO_RULES}"]
    header = "rules: |2" if text[:1].isspace() else "rules: |"
    return [header, *(f"  {line}" if line else "" for line in text.split("\n"))]


def value_text(entry: SetupEntry) -> str:
    """What follows the entry's name, on one line."""
    targets = [_scalar(each) for each in entry["targets"]]
    if entry["section"] == "services":
        fields = {"servedBy": _sequence(targets), "ports": _sequence([_scalar(each) for each in entry["ports"]])}
    else:
        fields = dict(zip(TARGET_KEYS[entry["section"]], targets, strict=False))
    options = {"site": entry["site"], "check": entry["check"]}
    fields |= {key: _scalar(value) for key, value in options.items() if value}
    flags = {"failback": entry["failback"], "balance": entry["balance"]}
    fields |= {key: "true" for key, is_set in flags.items() if is_set}

    if len(fields) == 1:
        return targets[0]
    return "{" + ", ".join(f"{key}: {value}" for key, value in fields.items()) + "}"


def _sequence(items: list[str]) -> str:
    return f"[{', '.join(items)}]"


def _scalar(text: str) -> str:
    return text if _PLAIN.fullmatch(text) else orjson.dumps(text).decode()  # JSON is YAML.
