"""`smeg-cli` passes its configuration to the `smeg-node` that changes the kill switch."""

import pytest

from smeg.cli.network.kill_switch import change_kill_switch
from smeg.util.text_decoding import decode


@pytest.mark.slow
def test_a_comment_that_is_not_utf_8_does_no_harm(tmp_path):
    text = decode("# Büro\nmtu: 1380\n".encode("cp1252"))
    assert change_kill_switch("rearm", tmp_path, text) is False
