"""Writes `docs/reference/problems.md` from the catalogue: `python -m tests.problems.page`."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from smeg.problems.catalogue import BY_SUBJECT
from smeg.problems.kind import ProblemKind
from smeg.problems.nftables import NFT_REMEDIES
from smeg.problems.tunnels import NO_PEER

FILE = Path(__file__).parents[2] / "docs/reference/problems.md"
_BEGINNING = """<!-- `python -m tests.problems.page` writes this page from `smeg/problems/`. -->
# Problems and notes

This page lists the problems and notes that `smeg-cli status` can show, and what to do about each. If you know only
what does not work, begin with [Troubleshooting](../guides/troubleshooting.md).

`status` prints causes before their effects, each with a hint and with its code in brackets. The API and the metrics
have the same codes. An unexpected error of the daemon can have a code that is not listed here, and always counts as a
problem.

| Gravity | Meaning |
|---|---|
| problem | The node is not healthy, and `status` ends with exit status 3. |
| note | The node stays healthy. |
| explanation | The finding is harmless by itself. It is shown only in place of a problem or a note that it explains. |

If a code has several hints, `status` prints the hint that fits, and fills in the words in capitals.
"""
_HINTS_ELSEWHERE = {NO_PEER.code: "see [Troubleshooting](../guides/troubleshooting.md#a-machine-reaches-nobody)"}
"""The codes whose hints depend on a result, so that a table of results serves the reader better than a list."""


def page() -> str:
    lines = [_BEGINNING]
    for title, kinds in BY_SUBJECT.items():
        lines += [f"## {title}\n", "| Code | Gravity | Meaning | Hints |", "|---|---|---|---|", *_rows(kinds), ""]
    return "\n".join([*lines, "## When nft fails\n", *(f"- {hint}" for hint in NFT_REMEDIES.values()), ""])


def _rows(kinds: Sequence[ProblemKind]) -> Iterator[str]:
    for kind in kinds:
        explained = ", ".join(f"`{code}`" for code in sorted(kind.explains))
        meaning = kind.meaning + (f" It explains {explained}." if explained else "")
        hints = _HINTS_ELSEWHERE.get(kind.code) or "<br>".join(_without_repetition(kind, kinds))
        yield f"| `{kind.code}` | {kind.gravity} | {meaning} | {hints} |"


def _without_repetition(kind: ProblemKind, table: Sequence[ProblemKind]) -> list[str]:
    """The hints of a code. If they include all hints of another code with several hints, they refer to that code."""
    hints = _hints(kind)
    included = (other for other in table if len(_hints(other)) > 1 and set(_hints(other)) <= set(hints))
    other = min(included, key=lambda each: len(_hints(each)), default=kind)
    if other is kind:
        return hints
    return [f"as for `{other.code}`", *(hint for hint in hints if hint not in _hints(other))]


def _hints(kind: ProblemKind) -> list[str]:
    return list(dict.fromkeys(map(_as_shown, kind.remedies.values())))


def _as_shown(hint: str) -> str:
    is_about_nft = hint in NFT_REMEDIES.values()
    return "[when nft fails](#when-nft-fails)" if is_about_nft else re.sub("{(.*?)}", lambda m: m[1].upper(), hint)


if __name__ == "__main__":
    FILE.write_text(page())
