"""The warnings of `smeg-cli name`, with a real daemon."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from tests.helpers.loopback import daemon_factory

pytestmark = pytest.mark.slow


def test_accepting_a_public_top_level_domain_or_a_domain_without_names_gets_a_warning(tmp_path: Path) -> None:
    with daemon_factory() as make:
        one = make(tmp_path / "one")
        one.start()
        one.ask("new-mesh", name="home")

        def said(*argv: str) -> str:
            result = CliRunner().invoke(main, ["--socket", str(one.socket), "name", *argv], catch_exceptions=False)
            assert result.exit_code == 0, result.output
            return " ".join(result.stderr.split())

        assert "if you meant git.one.home.smeg" in said("add", "git.one", "one")
        assert "lan is forwarded to one:5353, then to one" in said("forward", "lan", "one:5353", "--second", "one")
        said("add", "wiki.example.com", "one")
        assert "every name that ends in .com" in said("accept", "com")
        for domain in ("exmaple.com", "a.wiki.example.com"):
            assert f"no DNS record of home in {domain}" in said("accept", domain)
        assert not [each for each in ("lan", "office.lan", "Example.com.") if "name decline" in said("accept", each)]
