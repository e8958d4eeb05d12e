"""The failure of a program gets the remedy that fits it."""

from smeg.edges.firewalls.nftables import nft_error
from smeg.edges.system.commands import find_program, run
from smeg.problems.nftables import nft_remedy


def test_a_timeout_is_not_blamed_on_the_version_of_nftables():
    error = nft_error(run(["sleep", "60"], timeout=0.01))
    assert str(error) == "sleep did not finish within 0.01 s"
    assert nft_remedy(error) == "nft_slow"


def test_only_a_missing_program_counts_as_missing():
    assert nft_remedy(nft_error(run(["no-such-program"]))) == "nft_missing"
    assert nft_remedy(nft_error(run(["sh", "-c", "echo a module is not installed >&2; false"]))) != "nft_missing"


def test_a_crash_is_told_from_a_refusal():
    assert nft_remedy(nft_error(run(["sh", "-c", "ulimit -c 0; kill -SEGV $$"]))) == "nft_crashes"


def test_an_error_is_understood_in_any_language(monkeypatch):
    monkeypatch.setenv("LC_ALL", "de_DE.UTF-8")
    monkeypatch.setenv("LANGUAGE", "de")
    assert nft_remedy(nft_error(run(["cat", "/nowhere"]))) == "nft_refuses"


def test_without_a_path_the_usual_folders_are_searched_and_not_the_current_one(monkeypatch, tmp_path):
    (tmp_path / "stray").touch(0o755)
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PATH")
    assert find_program("stray") is None
    assert find_program("sh") is not None
