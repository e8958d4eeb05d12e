"""A kept token is a secret, so the user is told if the token stays on the disk."""

import pytest

from smeg.cli.membership import token_cache
from smeg.client.codes.short_codes import Code
from smeg.documents.endpoints import Endpoint

CODE = Code(7, "some-words", Endpoint("192.0.2.7", 51820))


@pytest.fixture
def kept(tmp_path, monkeypatch):
    """The file of a kept token. The folders of root do not follow from the environment."""
    monkeypatch.setattr(token_cache, "default_folders", lambda *_: (tmp_path / "state", tmp_path / "run"))
    assert token_cache.try_cache_token(CODE, {"token": "secret"})
    (path,) = (tmp_path / "run-codes").iterdir()
    return path


def test_a_token_is_deleted_without_a_word_and_so_is_a_token_that_is_gone(kept, capsys):
    for _ in range(2):
        token_cache.remove_cached_token(CODE)
    assert (kept.exists(), capsys.readouterr().err) == (False, "")


def test_a_token_that_cannot_be_deleted_gives_a_warning_with_its_file(kept, capsys):
    # Root may delete any file, but nobody can unlink a folder.
    kept.unlink()
    kept.mkdir()
    token_cache.remove_cached_token(CODE)
    said = "".join(capsys.readouterr().err.split())
    assert said.startswith("".join(f"warning: the token of this code cannot be deleted from {kept}:".split()))
