"""The sign-on service, with a third party's provider and real daemons."""

import re
import time

import pytest
from joserfc.jwk import RSAKey

from smeg.client.sign_on_client import SignOnClient
from smeg.errors import LocalError
from smeg.model.settings.owners import NEEDS_SIGN_IN, ordinary_tags
from smeg.sso.guard import BURST
from smeg.sso.policy import DAY
from tests.helpers.nodes import wait_for
from tests.sso.site import POLICY, Visitor

# The provider uses deprecated parts of Authlib.
pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def in_about(seconds):
    return pytest.approx(time.time() + seconds, abs=300)


def is_refused(visitor, page):
    return not page.ok and "code=" not in page.url and "signed in as" not in visitor.open("/").text


# Setup.


def test_setup_says_how_to_fix_each_mistake(site):
    site.founder.ask("new-mesh", name="open")
    before = site.folders.settings.read_bytes()
    done = site.setup("--socket", str(site.founder.socket), "--mesh", "open", secret="wrong")
    assert done.exit_code == 1
    for remedy in ("recovery-code home", "recovery-code open", "rules edit", "valid client id and secret"):
        assert remedy in done.output
    assert "its issuer is" in site.setup("--issuer", site.provider.issuer + "/").output
    assert "does not use HTTPS" in site.setup("--issuer", "http://127.0.0.1:9").output
    assert site.folders.settings.read_bytes() == before


def test_nobody_is_allowed_by_default_or_by_a_broken_policy(site):
    site.folders.policy.unlink()
    assert "nobody may join" in site.setup().output
    ada = Visitor(site)
    assert ada.sign_in().status_code == 403
    site.folders.policy.write_text(POLICY + "leese: 1d")
    assert is_refused(ada, ada.sign_in())
    assert "leese" in site.run("status").output
    assert not list((site.folders.state / "people").iterdir())


# Signing in.


@pytest.mark.parametrize(
    "claims",
    [{"iss": "https://other.example"}, {"aud": "other"}, {"nonce": "other"}, {"nonce": None}, {"exp": 1}, {"sub": "x"}],
    ids=str,
)
def test_a_wrong_id_token_is_refused(site, claims, caplog):
    ada, site.provider.id_claims = Visitor(site), claims
    assert is_refused(ada, ada.sign_in())
    assert re.search(f"(ID token|UserInfo) failed: .*{next(iter(claims))}", caplog.text)


def test_only_the_providers_signature_counts(site):
    ada, site.provider.signing_key = Visitor(site), RSAKey.generate_key()
    assert is_refused(ada, ada.sign_in())
    site.provider.signing_key, site.provider.id_claims = None, {"harmless": True}
    assert ada.sign_in().ok


def test_naming_this_client_as_the_party_does_not_replace_the_audience(site):
    ada, site.provider.id_claims = Visitor(site), {"aud": "other", "azp": site.provider.client["client_id"]}
    assert is_refused(ada, ada.sign_in())


def test_a_callback_works_once_and_only_in_its_browser(site):
    ada, eve = Visitor(site), Visitor(site)
    assert is_refused(ada, ada.open(ada.callback().replace("state=", "state=x")))
    assert is_refused(ada, ada.open(ada.callback() + "&iss=https://other.example"))
    callback = ada.callback()
    assert is_refused(eve, eve.open(callback))
    assert ada.open(callback).url == f"{site.url}/"
    assert not ada.open(callback).ok
    for stolen in (callback, ada.callback()):
        assert is_refused(eve, eve.open(re.sub(r"code=\w+", re.search(r"code=\w+", stolen)[0], eve.callback())))


def test_a_code_works_once_and_only_for_its_command(site):
    ada, command, other = Visitor(site), SignOnClient(site.url), SignOnClient(site.url)

    def refuses(client, code):
        with pytest.raises(LocalError, match="not a valid code"):
            client.redeem(code, "new")

    refuses(other, code := ada.code(command.link))
    assert command.redeem(f" {code.lower()}\r\n", "new")["token"]
    refuses(command, code)
    for guess in ["AAAA-AAAA"] * 5 + [ada.code(other.link)]:
        refuses(other, guess)


def test_a_machine_joins_as_a_client_and_belongs_to_one_person(site):
    laptop, ada, bob = site.make_daemon("laptop"), Visitor(site, ["staff", "developers"]), Visitor(site)
    laptop.start()
    laptop.ask("join-mesh", token=ada.redeem()["token"])
    wait_for("the admin lists it", ada.machines, 20)
    row = site.admin.members("home")["laptop"]
    assert (row["role"], row["owner"], row["ends"]) == ("client", ada.name, in_about(7 * DAY))
    assert ordinary_tags(row["tags"]) == ["dev"]
    assert not row["rights"]["exit"]
    assert ada.redeem(row["node"])["token"] is None
    with pytest.raises(LocalError, match="does not belong"):
        bob.redeem(row["node"])
    assert bob.submit("/remove", id=row["node"]).status_code == 403
    assert "laptop" not in bob.open("/").text

    site.provider.revoke(ada.name)
    site.check()
    wait_for("status asks for a sign-in", lambda: "sign in" in str(laptop.ask("status")), 20)
    ada.sign_in()
    assert "no machines yet" in ada.submit("/remove", id=row["node"]).text


def test_a_request_from_another_site_changes_nothing(site):
    ada = Visitor(site)
    phone = ada.add_phone()["id"]
    for forged in ({"csrf": ""}, {"csrf": "é"}, {"headers": {"Origin": "https://other.example"}}):
        assert ada.submit("/remove", id=phone, **forged).status_code == 403
    assert ada.machines()
    assert ada.open("/api/v2/meshes").status_code == 404
    assert ada.submit("/remove", id=phone).ok
    assert not ada.machines()
    assert "signed in as" not in ada.submit("/sign-out").text


def test_a_name_stays_text_and_gives_no_access(site):
    ada = Visitor(site)
    ada.add_phone()
    page = Visitor(site, preferred_username=ada.name).sign_in().text
    assert "no machines yet" in page
    assert f"signed in as {ada.name}-" in page
    assert "signed in as b-zoe-b." in Visitor(site, preferred_username="<b>Zoë</b>\n").sign_in().text
    assert "&lt;b&gt;" in ada.open(re.sub(r"code=\w+", "error=<b>", ada.callback())).text


def test_unused_tokens_count_as_machines(site):
    ada = Visitor(site)
    ada.add_phone()
    ada.redeem()
    assert "at most 2 machines" in ada.submit("/devices", name="tablet").text


@pytest.mark.slow
def test_the_requests_of_one_source_are_limited(site):
    eve = Visitor(site)
    assert eve.open("/api/join", "[" * 4000).status_code == eve.open("/api/join", "x" * 5000).status_code == 400
    pages = (eve.open("/", headers={"X-Forwarded-For": f"10.0.{n // 256}.{n % 256}"}) for n in range(int(9 * BURST)))
    assert any(page.status_code == 429 for page in pages)


# Staying in, and leaving.


def test_tags_follow_groups_except_those_from_an_admin(site):
    ada = Visitor(site, ["staff", "developers"])
    site.admin.ask("grant", mesh="home", node=ada.add_phone()["id"], tags=["ops"])
    for groups, tags in ((["operators"], ["ops"]), (["developers"], ["dev", "ops"])):
        site.provider.set(ada.name, groups=["staff", *groups])
        assert site.check().problems == []
        assert sorted(ordinary_tags(ada.phone()["tags"])) == tags
    site.provider.set(ada.name)  # Keycloak omits an empty claim.
    site.check()
    assert (ordinary_tags(ada.phone()["tags"]), ada.phone()["ends"]) == (["ops"], in_about(3600))


def test_a_lease_is_extended_at_most_daily(site):
    ada = Visitor(site)
    end = site.admin.ask("grant", mesh="home", node=ada.add_phone()["id"], lasts=6 * DAY + 3600)["ends"]
    site.check()
    assert ada.phone()["ends"] == end
    site.check(ahead=7200)
    assert ada.phone()["ends"] == in_about(7 * DAY)


def test_a_refused_refresh_token_shortens_leases_and_cancels_tokens(site):
    ada = Visitor(site)
    ada.add_phone()
    before = {row["id"] for row in site.admin.ask("list-tokens", mesh="home")["tokens"]}
    ada.redeem()
    site.provider.revoke(ada.name)
    assert [row.state for row in site.check().people] == ["has to sign in again"]
    assert ada.phone()["ends"] == in_about(3600)
    assert {
        row["id"] for row in site.admin.ask("list-tokens", mesh="home")["tokens"] if row["state"] == "valid"
    } <= before
    assert "signed in as" not in ada.open("/").text
    ada.sign_in()
    assert ada.phone()["ends"] == in_about(7 * DAY)
    assert NEEDS_SIGN_IN not in ada.phone()["tags"]


def test_other_errors_change_nothing_and_are_reported(site):
    ada = Visitor(site, ["staff", "developers"])
    before = ada.add_phone()
    for answer in (({"error": "invalid_client"}, 401), ("<html>", 502), ("<html>", 200), ([], 200), ({}, 200)):
        site.provider.answers = {"/oauth2/token": answer}
        assert [problem.code for problem in site.check(ahead=2 * DAY).problems] == ["provider-failed"]
        assert ada.phone() == before
    site.provider.reset()
    assert site.run("status").exit_code == 3
    site.check()
    assert site.run("status").exit_code == 0


def test_a_rotated_token_is_on_disk_before_the_next_step_can_fail(site):
    Visitor(site).add_phone()
    site.provider.rotates, site.provider.answers = True, {"/userinfo": ("", 500)}
    assert site.check().problems
    site.provider.answers = {}
    assert [row.state for row in site.check().people] == ["accepted"]
    assert [file.stat().st_mode & 0o777 for file in (site.folders.state / "people").iterdir()] == [0o600]


def test_a_machine_that_has_left_is_neither_counted_nor_extended_but_shortened(site):
    laptop, ada = site.make_daemon("leaver"), Visitor(site)
    laptop.start()
    laptop.ask("join-mesh", token=ada.redeem()["token"])
    wait_for("the admin lists it", ada.machines, 20)
    laptop.ask("leave-mesh", mesh="home")
    wait_for("it has left", lambda: not ada.machines(), 20)
    site.admin.does("grant", "leaver", "--lasts", "1d")

    def ends_after_check():
        assert site.check().problems == []
        rows = site.admin.ask("owned-machines", mesh="home", departed=True)["machines"]
        return [row["ends"] for row in rows if row["owner"] == ada.name]

    assert ends_after_check() == [in_about(DAY)]
    site.provider.revoke(ada.name)
    assert ends_after_check() == [in_about(3600)]


def test_only_her_id_gives_a_machine_to_a_person_who_has_signed_in(site):
    ada, admin = Visitor(site), site.admin
    id_ = ada.add_phone()["owner_id"]
    for command in (["invite"], ["device", "add", "travel"], ["grant", "founder"]):
        assert id_ in admin.refuses(*command, "--owner", ada.name).hint
    assert admin.refuses("invite", "--owner", "sso--nobody").code == "unknown-owner"
    admin.does("device", "add", "travel", "--owner", id_)
    site.provider.revoke(ada.name)
    site.check()
    assert [row["ends"] for row in ada.machines()] == [in_about(3600)] * 2
    assert admin.does("revoke", "travel", "--owner", ada.name)["tags"] == []


# Owners without a provider.


def test_an_admin_filters_and_evicts_by_owner(installed):
    admin = installed.admin
    for name in ("one", "two", "three"):
        admin.does("device", "add", name, "--owner", "Kim")
    admin.does("grant", "three", "--owner", "lee")
    assert {row["name"] for row in admin.does("members", "--owner", "kim")["statics"]} == {"one", "two"}
    assert admin.refuses("evict-owner", "kimm").hint
    admin.does("evict-owner", "kim")
    assert {row["name"] for row in admin.does("members")["statics"]} & {"one", "two", "three"} == {"three"}
