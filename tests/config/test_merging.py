"""The configuration from a backup is added to this host's, and whatever cannot apply here is commented out."""

import pwd
import re

import pytest

from smeg.client.portable_settings import Adapter, Origin
from smeg.config.configuration import parse
from smeg.config.merging import Merged, merge
from smeg.documents.addresses import overlay_prefix

MESH = overlay_prefix("a" * 32)
ORIGIN = Origin(user_names={7001: "nobody", 7002: "no-such-user"}, own_endpoints=("192.0.2.1",))
PORTABLE = f"""\
# Mine.
remoteDevices: false  # Not from afar.
exitUse: paris
exitExcept: [203.0.113.0/24, "user:nobody"]
publicEndpoint: [vpn.example.org, 198.51.100.1]
proxy: http://me:p%40ss@proxy.example:3128
metricsListen: "[{MESH[1]}]:9100"
gossipAddress: "*"
hostsFile: /etc/hosts
dnsAddress: none
share:
  - {{network: 192.168.1.0/24, site: oslo}}
notify: {{url: "https://hooks.example.org/topic", after: 30s}}
meshes:
  home:
    services: [web:80]
"""
USERSPACE = "backend: netstack\npublish: [80, '443:8443']\nlocalForward: 5432:db.home.smeg:5432\n"


def merged(existing: str | None, saved: str) -> Merged:
    return merge(existing, saved, Adapter(ORIGIN, [MESH]).adapt)


@pytest.mark.parametrize("saved", [PORTABLE, USERSPACE])
def test_a_host_without_a_file_gets_the_saved_text(saved: str) -> None:
    assert merged(None, saved) == (saved, [], {})


@pytest.mark.parametrize("saved", [PORTABLE, USERSPACE])
def test_an_existing_file_keeps_its_text_and_gets_the_keys_that_it_lacks(saved: str) -> None:
    existing = "# Jumbo frames.\nmtu: 8000  # Tested.\n"
    text, differing, commented_out = merged(existing, f"{saved}mtu: 1300\n")
    assert text.startswith(existing)
    assert parse(text, "") == parse(existing + saved, "")
    assert (differing, commented_out) == (["mtu"], {})


@pytest.mark.parametrize("existing", [None, "weight: 1\n"])
@pytest.mark.parametrize(
    ("saved", "key", "remains"),
    [
        ("postUp:\n  - /bin/true\n  - /bin/false\n", "postUp", ""),
        ("meshes:\n  home:\n    preUp: /bin/true\n    alias: a\n", "meshes.home.preUp", "meshes: {home: {alias: a}}"),
        ("{postUp: /bin/true, mtu: 1300}", "postUp", "mtu: 1300"),
        ("stateDir: /no/such/folder\n", "stateDir", ""),
        ("tokenFile: /no/such/file\n", "tokenFile", ""),
        ("controlGroup: no-such-group\n", "controlGroup", ""),
        ("gossipAddress: 192.0.2.1\n", "gossipAddress", ""),
        ("metricsListen: '[2001:db8::1]:9100'\n", "metricsListen", ""),
        ("publicEndpoint: [192.0.2.1, vpn.example.org]\n", "publicEndpoint", "publicEndpoint: vpn.example.org"),
        ("exitExcept: [user:7001, user:7002, user:1, user:root]\n", "exitExcept", "exitExcept: user:nobody"),
        ("socksUsers: [7001, 7002]\n", "socksUsers", f"socksUsers: {pwd.getpwnam('nobody').pw_uid}"),
        ("fromTheFuture: 1\nmtu: 1300\n", "line 1", "mtu: 1300"),
    ],
)
def test_what_cannot_apply_here_is_commented_out(existing: str | None, saved: str, key: str, remains: str) -> None:
    text, _, commented_out = merged(existing, saved)
    assert list(commented_out) == [key]
    assert parse(text, "") == parse(remains, "")
    first_key = re.findall(r"\w+", saved)[0]
    assert re.search(rf"(?m)^#.*({first_key}|preUp):", text)


@pytest.mark.parametrize(
    ("existing", "saved"), [("backend: netstack\n", "exitUse: any"), ("{mtu: 1300}\n", "weight: 2")]
)
def test_a_key_that_would_make_the_file_invalid_is_commented_out(existing: str, saved: str) -> None:
    text, _, commented_out = merged(existing, saved)
    assert parse(text, "") == parse(existing, "")
    assert len(commented_out) == 1
    assert merged(text, saved).text == text
