"""The table of listeners has no row that nobody uses, and no listener that no message reaches."""

import re
from pathlib import Path

import pytest

from actors.runtime.address import ActorKind
from actors.runtime.wiring import ALWAYS_SENT_STATES, LISTENERS, STATES, ActorRegistry
from smeg import messages as m

ROOT = Path(__file__).parents[3]


@pytest.mark.slow
def test_every_message_with_listeners_is_made_somewhere() -> None:
    files = [file for folder in ("smeg", "actors") for file in (ROOT / folder).rglob("*.py")]
    lines = (line for file in files for line in file.read_text().splitlines())
    code = "\n".join(line for line in lines if not line.lstrip().startswith(("case ", "class ")))
    assert {message.__name__ for message in LISTENERS} <= set(re.findall(r"(\w+)\(", code))


def test_a_message_about_the_host_reaches_its_listeners_in_every_mesh() -> None:
    slots = [(ActorKind.CONTROL, ""), (ActorKind.PATHS, "home"), (ActorKind.PATHS, "work")]
    directory = ActorRegistry(1, {slot: slot for slot in slots})
    assert list(directory.addresses(m.SleptOrMoved(has_slept=True, has_moved=False))) == slots


def test_every_state_has_listeners() -> None:
    assert ALWAYS_SENT_STATES <= STATES <= LISTENERS.keys()
