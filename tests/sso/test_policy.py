"""The sign-on policy file, and the limits of the service's memory."""

import pytest

from smeg.errors import LocalError
from smeg.sso.claims import read_claims
from smeg.sso.policy import TEMPLATE, Policy, load_policy
from smeg.sso.sessions import LIFETIME, MAX_PER_HOLDER, Expiring

TEXT = "allow:\n  groups: [Büro, no, 007]\n  emails: Kim@example.org\n  googleDomains: [Example.com]\n"


@pytest.fixture
def load(tmp_path):
    def load(text, encoding="utf-8"):
        (tmp_path / "policy.yaml").write_bytes(text.encode(encoding))
        return load_policy(tmp_path / "policy.yaml")

    return load


@pytest.mark.parametrize(
    ("claims", "is_allowed"),
    [
        ({"groups": ["x", "Büro"]}, True),
        ({"groups": "007"}, True),
        ({"groups": ["no"]}, True),
        ({"groups": [7, None, {}, "nobody"]}, False),
        ({"email": "KIM@example.org", "email_verified": True}, True),
        ({"email": "kim@example.org"}, False),
        ({"email": "kim@example.org", "email_verified": "false"}, False),
        ({"email": "\N{KELVIN SIGN}im@example.org", "email_verified": True}, False),
        ({"email": "eve@example.com", "email_verified": True}, False),
        ({"hd": "example.com"}, True),
        ({}, False),
    ],
)
def test_who_is_allowed(load, claims, is_allowed):
    assert load(TEXT).allows(read_claims(claims, "groups")) is is_allowed


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_from_windows_means_the_same(load, encoding):
    assert load(TEXT.replace("\n", "\r\n"), encoding) == load(TEXT)


def test_the_template_states_the_defaults(load):
    assert load(TEMPLATE) == Policy()


@pytest.mark.parametrize(
    "line",
    ["tags: {a: [user--ada]}", "tags: [dev]", "lease: 1h", "lease:", "machines: 0", "allow: {emails: ['*@a.example']}",
     "allow: {domains: [a]}", "allow: {groups: ['']}", "grace: 2h", "dns: [pi.hole]", "exit: vpn"],
)  # fmt: skip
def test_a_mistake_is_named_with_its_line(load, line):
    with pytest.raises(LocalError, match=r"policy\.yaml:2: "):
        load(f"grace: 1h\n{line}\n")


def test_a_source_displaces_only_its_own_sign_ins():
    now = 0
    pending = Expiring(lambda: now)
    key = pending.add("ada", "hers")
    for number in range(3 * MAX_PER_HOLDER):
        pending.add("eve", number)
    assert (pending.get(key), len(pending.values())) == ("hers", MAX_PER_HOLDER + 1)
    now = LIFETIME
    assert pending.get(key) is None
