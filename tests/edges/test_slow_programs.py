"""A program that is too slow is reported as slow."""

from smeg.edges.system.commands import run
from smeg.model.nftables_hint import nftables_hint


def test_a_timeout_is_not_blamed_on_the_version_of_nftables():
    error = run(["sleep", "60"], timeout=0.01).error
    assert error == "sleep did not finish within 0.01 s"
    assert "version" not in nftables_hint(error)
