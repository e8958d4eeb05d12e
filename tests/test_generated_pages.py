"""The manual lists the commands, problems, configuration keys and metrics that the code has."""

import pytest

from tests.actors import picture
from tests.generated_pages import COMMAND, FOLDER, PARTS, current_text


@pytest.mark.parametrize("page", PARTS)
def test_a_generated_page_is_current(page: str) -> None:
    assert (FOLDER / page).read_text() == current_text(page), f"run `{COMMAND}`"


def test_the_picture_of_the_actors_is_current() -> None:
    assert picture.FILE.read_text() == picture.current_picture(), f"run `{COMMAND}`"
