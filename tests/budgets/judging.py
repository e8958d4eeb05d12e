"""Compares counts with their limits in `limits.toml`, and explains a difference."""

import textwrap
import tomllib
from collections import Counter
from collections.abc import Mapping
from pathlib import Path

import pytest

LIMITS_FILE = Path(__file__).with_name("limits.toml")
MAX_UNUSED = 0.12
"""A limit is too loose if the count leaves more than this share of the limit unused."""


def check(counts: Mapping[str, Counter[str]], headroom: float, limits_file: Path = LIMITS_FILE) -> None:
    """Fail the test unless each count fits its limit. `counts` has the parts of each count, by the name of its budget.
    A failure proposes a limit that is the share `headroom` above the count."""
    budgets = tomllib.loads(limits_file.read_text(encoding="utf-8"))
    complaints = []
    for name, parts in counts.items():
        budget, count = budgets.get(name, {"limit": 0, "parts": ""}), parts.total()
        if count > budget["limit"]:
            verdict = f"{name} rose to {count}, above its limit of {budget['limit']}."
            advice = f"Lower the count. Or put this into {limits_file}, and say in the commit why the limit rises:"
        elif count < budget["limit"] * (1 - MAX_UNUSED):
            verdict = f"{name} fell to {count}, far below its limit of {budget['limit']}."
            advice = f"To keep this gain, put this into {limits_file}:"
        else:
            continue
        changes = _changes(_read_parts(budget["parts"]), parts)
        complaints += [verdict, "Since the limit was set:", *changes, advice, "", _entry(name, parts, headroom)]
    if complaints:
        pytest.fail("\n".join(complaints), pytrace=False)


def _changes(before: Counter[str], today: Counter[str]) -> list[str]:
    """A line for each part that has changed. The largest rise comes first."""
    falls = sorted((before[part] - today[part], part) for part in before | today)
    return [f"  {-fall:+} {part}" for fall, part in falls if fall]


def _read_parts(text: str) -> Counter[str]:
    words = (word.partition("=") for word in text.split())
    return Counter({part: int(count or 1) for part, _, count in words})


def _entry(name: str, parts: Counter[str], headroom: float) -> str:
    words = " ".join(part if count == 1 else f"{part}={count}" for part, count in sorted(parts.items()))
    lines = textwrap.fill(words, 120, break_long_words=False, break_on_hyphens=False)
    return f'[{name}]\nlimit = {round(parts.total() * (1 + headroom))}\nparts = """\n{lines}\n"""\n'
