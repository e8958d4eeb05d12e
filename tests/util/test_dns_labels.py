"""Names in any script are stored as DNS labels, and shown to people in their own script."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.util.dns_labels import is_label, label, label_or_text, readable
from tests.helpers.builders import QUICK

LABELS = {
    "paris-1": "paris-1",
    " Paris ": "paris",
    "Zürich": "xn--zrich-kva",
    "Zu\u0308rich": "xn--zrich-kva",
    "straße": "xn--strae-oqa",
    "Москва": "xn--80adxhks",
    "東京": "xn--1lqs71d",
    "büro-2": "xn--bro-2-kva",
    "xn--zrich-kva": "xn--zrich-kva",
    "\uff50\uff41\uff52\uff49\uff53": "paris",
}
WRONG = {
    "": "is ''",
    "-paris": "did you mean paris",
    "paris_1": "did you mean paris-1",
    "my büro": "did you mean my-büro",
    "paris.example": "did you mean paris-example",
    "🐻": "is '🐻'",
    "ü" * 63: "is 'üü",
    "a" * 64: "is 'aa",
}


@pytest.mark.parametrize("name", LABELS)
def test_a_name_is_kept_as_a_label(name: str) -> None:
    assert label(name) == label_or_text(name) == LABELS[name]


@pytest.mark.parametrize("name", ["Zürich", "straße", "Москва", "東京", "büro-2", "القاهرة", "कखग"])
def test_labels_are_those_of_idna(name: str) -> None:
    idna = pytest.importorskip("idna")
    assert label(name) == idna.encode(name, uts46=True).decode()
    assert readable(f"{label(name)}.home") == f"{name.lower()}.home"


@pytest.mark.parametrize("name", WRONG)
def test_an_invalid_name_is_refused_with_a_suggestion(name: str) -> None:
    with pytest.raises(ValueError, match=WRONG[name]):
        label(name)


def test_a_name_that_mixes_scripts_is_shown_as_it_is_kept() -> None:
    """Such a name may imitate another one."""
    mixed = label("p\u0430ris")
    assert mixed.startswith("xn--")
    assert readable(mixed) == mixed
    assert readable("xn--no-such-label-99999999") == "xn--no-such-label-99999999"


@QUICK
@given(st.text(max_size=20))
def test_any_text_is_a_label_or_refused(text: str) -> None:
    found = label_or_text(text)
    if found != text:
        assert is_label(found)
        assert label(found) == found
        assert label(readable(found)) == found
