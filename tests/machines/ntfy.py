"""A real ntfy server on the router of a test bed, with TLS and a login. micromamba fetches it from conda-forge."""

import json

import pytest
from click import ClickException

from smeg.edges.packaging.tools import BUILD_HOST, conda_create, find_micromamba
from tests.helpers.cache import cached
from tests.helpers.left_out import need
from tests.machines.router import INTERNET, INTERNET_NAME

PACKAGE = "ntfy=2.21"
USER = "admin"
PASSWORD = "only-for-this-test"
_START = f"""
cd /run/ntfy
export NTFY_AUTH_FILE=$PWD/users.db NTFY_AUTH_DEFAULT_ACCESS=deny-all
export NTFY_VISITOR_REQUEST_LIMIT_EXEMPT_HOSTS=127.0.0.1  # The test polls from there.
setsid ./ntfy serve --config=empty.yml --cache-file=cache.db --listen-http=127.0.0.1:80 \
  --listen-https={INTERNET}:443 --cert-file=tls.pem --key-file=tls.pem >log 2>&1 </dev/null &
"""
_ADD_USER = f"""
cd /run/ntfy
NTFY_AUTH_FILE=$PWD/users.db NTFY_PASSWORD={PASSWORD} ./ntfy user --config=empty.yml add --role=admin {USER}
"""


def _program():
    try:
        find_micromamba()
    except ClickException:
        pytest.skip("not installed: micromamba")
    folder = cached("ntfy", [PACKAGE], lambda folder: conda_create(folder / "env", BUILD_HOST, "--no-deps", PACKAGE))
    return folder / "env/bin/ntfy"


class Ntfy:
    def __init__(self, router, authority):
        need("curl")
        self._router = router
        folder = router.file("/run/ntfy")
        folder.mkdir()
        (folder / "ntfy").symlink_to(_program())
        (folder / "empty.yml").touch()
        authority.issue_cert(INTERNET_NAME).private_key_and_cert_chain_pem.write_to_path(folder / "tls.pem")
        router.run(_START)
        router.eventually("cat /run/ntfy/log; curl -fsS http://127.0.0.1/v1/health")
        router.run(_ADD_USER)

    def url(self, topic, password=PASSWORD):
        return f"https://{USER}:{password}@{INTERNET_NAME}/{topic}"

    def messages(self, topic):
        """The texts that a subscriber gets."""
        lines = self._router.run(f"curl -fsS --user {USER}:{PASSWORD} 'http://127.0.0.1/{topic}/json?poll=1'")
        return [json.loads(line)["message"] for line in lines.splitlines()]
