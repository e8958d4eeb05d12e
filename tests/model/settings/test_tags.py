"""A tag that is not valid is refused, with the tag that was probably meant."""

import pytest

from smeg.errors import LocalError
from smeg.model.settings import tags


@pytest.mark.parametrize(("written", "meant"), [("tag:server", "server"), ("tag:Web 1", "web-1"), ("Web_1", "web-1")])
def test_an_invalid_tag_gets_a_suggestion(written: str, meant: str) -> None:
    with pytest.raises(LocalError) as caught:
        tags.parse_tags([written])
    assert caught.value.problem.message.endswith(f"(did you mean {meant}?)")
