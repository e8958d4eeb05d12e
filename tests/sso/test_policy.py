"""The sign-on policy file, and the limits of the service's memory."""

import pytest

from smeg.errors import LocalError
from smeg.sso.claims import read_claims
from smeg.sso.policy import TEMPLATE, Policy, load_policy, misspelling_problems
from smeg.sso.sessions import LIFETIME, MAX_PER_HOLDER, Expiring
from tests.helpers.pasting import blocks

TEXT = "allow:\n  groups: [Büro, no, 007]\n  emails: Kim@example.org\n  googleDomains: [Example.com]\n"


@pytest.fixture
def load(tmp_path):
    def load(text, encoding="utf-8"):
        (tmp_path / "policy.yaml").write_bytes(text.encode(encoding))
        return load_policy(tmp_path / "policy.yaml")

    return load


def test_the_policy_in_the_guide_is_valid_and_shows_the_defaults(load):
    (text,) = blocks("docs/guides/sso.md#The policy", "yaml")
    tags = {"developers": {"dev"}, "operators": {"dev", "ops"}}
    assert load(text) == Policy(groups={"staff"}, emails={"kim@partner.example"}, tags=tags)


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
     "allow: {domains: [a]}", "allow: {groups: ['']}", "grace: 2h", "dns: [pi.hole]", "exit: vpn",
     "emailTags: {'@example.org': [dev]}"],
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


@pytest.mark.parametrize(
    ("line", "meant"),
    [("groups: staff, guests", "[staff, guests]"), ("googleDomains: ['@Example.com']", "[example.com]"),
     ("googleDomains: ['*.example.com']", "[example.com]"), ("emails: [Ada <ada@example.com>]", "[ada@example.com]"),
     ("emails: ada@example.com, bo@example.com", "[ada@example.com, bo@example.com]")],
)  # fmt: skip
def test_a_misspelt_entry_neither_allows_nor_refuses_and_the_rest_works(load, line, meant):
    policy = load(f"allow:\n  {line}\n  {'emails: kim@x.org' if 'groups' in line else 'groups: ops'}")
    ada = {"groups": ["staff"], "email": "ada@example.com", "hd": "example.com"}
    assert (policy.allows(ada), policy.refuses(ada)) == (False, False)
    assert policy.allows({"groups": ["ops"], "email": "kim@x.org"})
    assert policy.refuses({"groups": ["left"], "email": "eve@x.org", "hd": "x.org"})
    assert f"did you mean {meant}?" in str(*policy.misspellings)


@pytest.mark.parametrize(
    "line", ["emails: [josé@example.com]", "emails: [bo @example.com]", "googleDomains: [example]"]
)
def test_a_misspelt_entry_without_a_guess_is_reported_and_protects_nobody(load, line):
    policy = load(f"allow:\n  groups: [staff]\n  {line}")
    assert policy.refuses({"groups": ["left"], "email": "eve@x.org", "hd": "x.org"})
    (problem,) = misspelling_problems("policy.yaml", policy)
    assert problem.message.startswith("policy.yaml:3: ")
    assert "protects nobody" in problem.hint


@pytest.mark.parametrize("text", ["cn=staff,ou=groups", "'Sales, Europe'"])
def test_a_name_is_never_split(load, text):
    assert load(f"allow:\n  groups: {text}") == Policy(groups={text.strip("'")})


def test_tags_follow_a_verified_address_and_the_google_domain(load):
    policy = load("emailTags: {Ada@example.com: [ops]}\ngoogleDomainTags: {example.com: [staff]}")
    raw = [{}, {"email_verified": True}, {"hd": "example.com"}]
    tags = [policy.tags_for(read_claims({"email": "ada@example.com", **each}, "groups")) for each in raw]
    assert tags == [set(), {"ops"}, {"staff"}]


@pytest.mark.parametrize(
    ("text", "said"),
    [("\n  developers, ops: [dev]", "one group"), ("{developers: web, dev}", "without tags"),
     ("\n  'Sales, Europe': [dev]\n  interns:", None)],
)  # fmt: skip
def test_a_comma_that_spoils_an_entry_of_tags_is_reported(load, text, said):
    problems = misspelling_problems("policy.yaml", load(f"tags: {text}"))
    assert [said in each.message for each in problems] == ([True] if said else [])
