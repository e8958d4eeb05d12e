"""QR codes on a terminal."""

from random import Random
from string import ascii_letters

import pytest

from smeg.cli.qr import print_qr_code
from tests.helpers.qr_codes import BLACK, draw_terminal, scanned


def test_text_that_is_too_long_for_a_code_is_printed(capsys: pytest.CaptureFixture[str]) -> None:
    print_qr_code("x" * 3000)
    assert capsys.readouterr().out == "x" * 3000 + "\n"


@pytest.mark.parametrize("length", [500, 600, 700, 900])
def test_a_code_scans_in_80_columns(length, capsys, monkeypatch, tmp_path):
    monkeypatch.setenv("COLUMNS", "80")
    text = "".join(Random(length).choices(ascii_letters, k=length))
    print_qr_code(text)
    draw_terminal(capsys.readouterr().out, 80, BLACK, tmp_path / "code.pgm")
    assert scanned(tmp_path / "code.pgm") == text
