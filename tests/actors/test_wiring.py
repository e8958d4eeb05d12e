"""The table of listeners has no row that nobody uses."""

from __future__ import annotations

import re
from pathlib import Path

from actors.wiring import LISTENERS, STATES, UNCOMPARED

ROOT = Path(__file__).parents[2]


def test_every_message_with_listeners_is_made_somewhere() -> None:
    files = [file for folder in ("smeg", "actors") for file in (ROOT / folder).rglob("*.py")]
    lines = (line for file in files for line in file.read_text().splitlines())
    code = "\n".join(line for line in lines if not line.lstrip().startswith(("case ", "class ")))
    assert {message.__name__ for message in LISTENERS} <= set(re.findall(r"(\w+)\(", code))


def test_every_state_has_listeners() -> None:
    assert UNCOMPARED <= STATES <= LISTENERS.keys()
