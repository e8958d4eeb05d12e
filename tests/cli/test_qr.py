"""QR codes on a terminal."""

import pytest

from smeg.cli.qr import print_qr_code


def test_text_that_is_too_long_for_a_code_is_printed(capsys: pytest.CaptureFixture[str]) -> None:
    print_qr_code("x" * 3000)
    assert capsys.readouterr().out == "x" * 3000 + "\n"
