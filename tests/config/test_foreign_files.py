"""A file of another VPN is named as such wherever it is given, and is never quoted."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from smeg.acl.parser import read as read_rules
from smeg.cli.main import main
from smeg.config.reading import read

SECRET = "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2U="
FILES = {
    f"[Interface]\nPrivateKey = {SECRET}\n": "wg-quick",
    f"# office\r\nPrivateKey={SECRET}\r\nListenPort=51820\r\n": "wg-quick",
    f"tskey-auth-{SECRET}\n": "auth key",
    '{\n  // all\n  "acls": [{"action": "accept", "src": ["*"], "dst": ["*:*"]},],\n}': "ACL policy",
    f"pki:\n  key: {SECRET}\nlighthouse:\n  am_lighthouse: true\n": "Nebula",
    "server_url: https://example.org\n": "Headscale",
    f'{{"PrivateKey": "{SECRET}", "WgIface": "wt0"}}': "NetBird",
}


@pytest.mark.parametrize("text", FILES, ids=FILES.values())
def test_as_a_configuration_as_rules_and_as_a_token(text: str, tmp_path: Path) -> None:
    joining = CliRunner().invoke(main, ["--socket", str(tmp_path / "none"), "join-mesh", "-"], input=text)
    (as_config,), (as_rules,) = read(text).mistakes, read_rules(text).mistakes
    for said in as_config[1], as_rules[1], joining.stderr:
        assert FILES[text] in said
        assert "smeg-cli " in said
        assert SECRET not in said


def test_a_comment_does_not_make_a_file_foreign() -> None:
    ((_, mistake),) = read("# was: [Interface], with acls: none\nmtu: big\n").mistakes
    assert mistake.startswith("mtu: ")
