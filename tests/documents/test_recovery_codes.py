"""A recovery code is read as people copy it, and a mistake in it is named."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.recovery_codes import read_code, write_code
from smeg.errors import LocalError

SEED = bytes(range(32))
CODE = write_code(SEED)
COPIES = (
    str,
    str.upper,
    lambda code: code.replace("-", ""),
    lambda code: code.replace("-", " \xa0"),
    lambda code: code.replace("-", "\u2013"),
    lambda code: code.replace("-", "\u2011\r\n\t"),
    lambda code: f"\ufeff\u201c{code}\u201d\n",
    lambda code: f"\x1b[200~{code}\x1b[201~",
    lambda code: code.replace("o", "0").replace("b", "8").replace("l", "1", 6).replace("i", "1", 6),
)


def test_the_format_stays_because_codes_are_kept_on_paper():
    assert CODE == "aaaq-eaye-auda-ocaj-bifq-ydio-b4ib-ceqt-cqkr-mfyy-denb-wha5-dypq-3g3n"


@given(st.binary(min_size=32, max_size=32))
def test_a_code_is_read_however_it_was_copied(seed):
    code = write_code(seed)
    assert re.fullmatch(r"([a-z2-7]{4}-){13}[a-z2-7]{4}", code)
    assert {read_code(copy(code)) for copy in COPIES} == {seed}


@pytest.mark.parametrize(
    ("typed", "cause"),
    [
        (CODE[:-1], "this one has 55"),
        (CODE + "a", "this one has 57"),
        ("z" + CODE[1:], "typing error"),
        (CODE[5:10] + CODE[:5] + CODE[10:], "typing error"),
        ("1" * 56, "typing error"),
        (CODE[:11] + "9" + CODE[12:], "digit nine (U+0039), as this one has in group 3"),
        ("\u0430" + CODE[1:], "cyrillic small letter a"),
        ("\udcff" + CODE, "group 1"),
    ],
    ids=range(8),
)
def test_a_mistake_is_named_without_quoting_the_code(typed, cause):
    with pytest.raises(LocalError) as raised:
        read_code(typed)
    assert raised.value.problem.code == "wrong-root"
    assert cause in str(raised.value)
    assert CODE[20:29] not in str(raised.value)
