"""A real Keycloak on the router of a test bed. It runs on the host's Java, and Maven fetches it."""

import hashlib
import json
import shlex
import subprocess

from tests.helpers.cache import BUILD_SECONDS, cached
from tests.helpers.left_out import need
from tests.machines.router import ADDRESS

ARTIFACT = "org.keycloak:keycloak-quarkus-dist:26.5.6:tar.gz"
SHA256 = "fa3dd5df90b9ac006712c2f0991be4e8a6cb30ac538e0439ce2f45fc40f4c692"
ORIGIN = f"https://{ADDRESS}:8443"
ISSUER = f"{ORIGIN}/realms/team"
SECRET = "only-for-this-test"
JAVA_OPTIONS = "-XX:TieredStopAtLevel=1 -Djava.net.preferIPv4Stack=true -XX:-UseContainerSupport"
_START = f"""
cd /run/keycloak
export KC_BOOTSTRAP_ADMIN_USERNAME=admin KC_BOOTSTRAP_ADMIN_PASSWORD={SECRET}
export JAVA_OPTS_APPEND='{JAVA_OPTIONS}'
setsid bin/kc.sh start-dev --import-realm --https-certificate-file=tls.pem --https-certificate-key-file=tls.key \
  >log 2>&1 </dev/null &
"""


def _download(folder):
    command = ["mvn", "-q", "-B", "dependency:copy", f"-Dartifact={ARTIFACT}", f"-DoutputDirectory={folder}"]
    subprocess.run(command, cwd=folder, check=True, timeout=BUILD_SECONDS)
    assert [hashlib.sha256(file.read_bytes()).hexdigest() for file in folder.glob("*.tar.gz")] == [SHA256]


def archive():
    return next(cached("keycloak", [SHA256], _download).glob("*.gz"))


def realm(redirect_uri, people):
    """With the settings of docs/guides/sso.md. Each refresh token works only once."""
    config = {"claim.name": "groups", "full.path": "false", "id.token.claim": "true", "userinfo.token.claim": "true"}
    mapper = {"name": "groups", "protocol": "openid-connect", "protocolMapper": "oidc-group-membership-mapper"}
    client = {"clientId": "smegmesh", "secret": SECRET, "redirectUris": [redirect_uri]}
    client |= {"attributes": {"pkce.code.challenge.method": "S256"}, "protocolMappers": [{**mapper, "config": config}]}
    account = {
        "enabled": True,
        "realmRoles": ["offline_access"],
        "credentials": [{"type": "password", "value": SECRET}],
    }
    names = ("id", "username", "firstName", "lastName")
    return {
        "realm": "team",
        "enabled": True,
        "revokeRefreshToken": True,
        "clients": [client],
        "groups": [{"id": group, "name": group} for group in set().union(*people.values())],
        "users": [
            {**account, **dict.fromkeys(names, name), "email": f"{name}@example.com", "groups": groups}
            for name, groups in people.items()
        ],
    }


class Keycloak:
    def __init__(self, router, authority, redirect_uri, people):
        """Begins to start it. `people` has the groups of each person."""
        need("mvn", "java", "curl")
        self._router, folder = router, router.file("/run/keycloak")
        (folder / "data/import").mkdir(parents=True)
        (folder / "data/import/team-realm.json").write_text(json.dumps(realm(redirect_uri, people)))
        certificate = authority.issue_cert(ADDRESS)
        authority.cert_pem.write_to_path(folder / "ca.pem")
        certificate.cert_chain_pems[0].write_to_path(folder / "tls.pem")
        certificate.private_key_pem.write_to_path(folder / "tls.key")
        router.run(f"tar -xf {archive()} -C /run/keycloak --strip-components=1")
        router.run(_START)

    def wait_until_ready(self):
        said = self._router.eventually("cat /run/keycloak/log; grep -Eq 'Listening on|ERROR' /run/keycloak/log", 600)
        assert "ERROR" not in said, said

    def _curl(self, path, *options):
        return self._router.run(
            shlex.join(["curl", "-fsS", "--cacert", "/run/keycloak/ca.pem", *options, ORIGIN + path])
        )

    def manage(self, method, path, **body):
        login = f"client_id=admin-cli&grant_type=password&username=admin&password={SECRET}"
        token = json.loads(self._curl("/realms/master/protocol/openid-connect/token", "-d", login))["access_token"]
        self._curl(f"/admin/realms/team/{path}", "-X", method, "--oauth2-bearer", token, "--json", json.dumps(body))
