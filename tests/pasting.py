"""Extracts the shell commands that a reader of the documentation pastes into a terminal."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[1]
EXAMPLE = "7-amber-fox@203.0.113.7"
"""The short code in the examples of the documentation. Readers type their own code in its place."""


def recipes(page: str) -> dict[str, list[str]]:
    """The blocks of shell commands below each heading. Each block is for one machine."""
    sections = re.split(r"^## (.+)\n", (ROOT / page).read_text(), flags=re.MULTILINE)[1:]
    pairs = zip(sections[::2], sections[1::2], strict=True)
    return {heading: re.findall(r"^```sh\n(.*?)^```", text, re.MULTILINE | re.DOTALL) for heading, text in pairs}


def with_code(block: str, output: str) -> str:
    """The block with the example code replaced by the one in `output`, which another machine has printed."""
    found = re.search(r"\d+-[a-z]+-[a-z]+@\S+", output)
    assert EXAMPLE not in block or found, output
    return block.replace(EXAMPLE, found[0]) if found else block
