"""A person's whole life with real providers, and with imitations of the answers of others."""

import shutil
import time
from contextlib import ExitStack

import pytest

from smeg.model.settings.owners import NEEDS_SIGN_IN, ordinary_tags
from smeg.sso.accounts import STRIKES
from smeg.sso.people import People
from smeg.sso.policy import DAY
from tests.helpers.nodes import wait_for
from tests.sso.real_providers import Keycloak, OidcProvider
from tests.sso.site import POLICY, Site, Visitor

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")
WEEK = 7 * 24
INVALID_GRANT = {"error": "invalid_grant"}, 400
HABITS = {
    "zitadel": {"refusal": ({"error": "invalid_request"}, 400)},
    "dex": {"refusal": ({"error": "invalid_request"}, 500)},
    "pocket-id": {"refusal": ({"error": "access_denied"}, 403)},
    "entra-id": {"refusal": ({"error": "interaction_required"}, 400)},
    "consent": {"needs_consent": True},
}


def hours(*people):
    return [round((each.phone()["ends"] - time.time()) / 3600) for each in people]


def status(site):
    done = site.run("status")
    return done.exit_code, " ".join(done.output.split())


def live(site, monkeypatch):
    assert site.setup(secret="wrong").exit_code == 1
    assert site.setup().exit_code == 0
    ada, bob, cy = people = [Visitor(site, ["staff", "developers"]) for _ in range(3)]
    for each in people:
        assert "dev" in each.add_phone()["tags"]
    backup = shutil.copytree(site.folders.people, site.folders.state / "backup")

    site.provider.set(ada.name, groups=["staff"])
    site.check()
    assert ordinary_tags(ada.phone()["tags"]) == []

    with monkeypatch.context() as outage:
        outage.setenv("no_proxy", "none.invalid")
        outage.setenv("http_proxy", "http://127.0.0.1:9")
        assert site.check(rounds=STRIKES).problems
    assert hours(*people) == [WEEK] * 3

    shutil.copytree(backup, site.folders.people, dirs_exist_ok=True)
    site.check()
    ada.sign_in()
    for _restart in range(STRIKES):
        site.check()
    assert (hours(*people), NEEDS_SIGN_IN in bob.phone()["tags"]) == ([WEEK] * 3, True)
    assert f"problem: {', '.join(sorted([bob.name, cy.name]))}: frozen" in status(site)[1]
    bob.sign_in(), cy.sign_in()

    site.provider.revoke(ada.name)
    site.check(rounds=STRIKES)
    assert (hours(*people), status(site)[0]) == ([1, WEEK, WEEK], 0)


@pytest.mark.parametrize("habits", HABITS)
def test_a_life_with_an_imitated_provider(site, monkeypatch, habits):
    vars(site.provider).update(HABITS[habits], rotates=True)
    live(site, monkeypatch)


@pytest.mark.long
@pytest.mark.parametrize("provider", [Keycloak, OidcProvider])
def test_a_life_with_a_real_provider(site, monkeypatch, tmp_path, provider):
    with ExitStack() as stack:
        other = Site(tmp_path, site.admin, stack, lambda redirect_uri: provider(redirect_uri, tmp_path, stack))
        done = other.setup()
        assert done.exit_code == 0, done.output
        live(stack.enter_context(other.serving(tmp_path / "state")), monkeypatch)


@pytest.mark.long
def test_keycloak_accepts_the_old_token_of_an_account_that_is_enabled_again(site, tmp_path):
    with ExitStack() as stack:
        other = Site(tmp_path, site.admin, stack, lambda redirect_uri: Keycloak(redirect_uri, tmp_path, stack))
        assert other.setup().exit_code == 0
        stack.enter_context(other.serving(tmp_path / "state"))
        (ada := Visitor(other)).add_phone()

        def hours_if(is_enabled):
            other.provider.set_enabled(ada.name, is_enabled)
            other.check(rounds=2)
            return hours(ada)

        assert hours_if(is_enabled=False) == [1]
        assert hours_if(is_enabled=True) == [WEEK]
        assert hours_if(is_enabled=False) == [1]
        other.provider.revoke_tokens(ada.name)
        assert hours_if(is_enabled=True) == [1]
        ada.sign_in()
        assert hours(ada) == [WEEK]


@pytest.mark.parametrize(
    ("error", "is_refusal"),
    [
        (({"error": "server_error"}, 500), True),
        (({"error": "invalid_client"}, 400), False),
        (({"error": "x"}, 429), False),
    ],
)
def test_only_an_error_about_the_person_shortens_her_lease_and_that_heals(site, error, is_refusal):
    ada, bob = Visitor(site), Visitor(site)
    ada.add_phone(), bob.add_phone()
    site.provider.errors = {ada.name: error}
    assert site.check(rounds=STRIKES - 1).problems
    assert hours(ada) == [WEEK]
    site.check()
    assert hours(ada) == [1 if is_refusal else WEEK]
    site.provider.reset()
    site.check()
    assert hours(ada) == [WEEK]


def test_a_refused_token_is_tried_for_one_lease(site):
    ada, bob = Visitor(site), Visitor(site)
    ada.add_phone(), bob.add_phone()
    store = People(site.folders.people, read_only=True)
    site.provider.errors = {ada.name: INVALID_GRANT}
    site.check()
    site.check(ahead=6 * DAY)
    assert hours(ada) == [1]
    site.provider.reset()
    site.check()
    assert (hours(ada), NEEDS_SIGN_IN in ada.phone()["tags"]) == ([WEEK], False)

    site.provider.errors = {ada.name: INVALID_GRANT}
    for days, is_kept in ((2, True), (8, True), (10, False)):
        site.check(ahead=days * DAY)
        assert bool(store.get(ada.phone()["owner_id"]).refresh_token) is is_kept


@pytest.mark.slow
def test_an_outage_of_the_user_directory_cuts_only_those_who_left_meanwhile(site):
    ada, _, _ = people = [Visitor(site) for _ in range(3)]
    for each in people:
        each.add_phone()
    checks = site.checks()
    checks.check_all()
    site.provider.answers = {"/oauth2/token": INVALID_GRANT}
    for _round in range(STRIKES):
        checks.check_all()
    exit_code, said = status(site)
    assert (hours(*people), exit_code, "user directory" in said) == ([24] * 3, 3, True)

    site.provider.reset()
    site.provider.revoke(ada.name)
    for _restart in range(2):
        site.check()
    assert (hours(*people), status(site)[0]) == ([1, WEEK, WEEK], 0)
    assert [NEEDS_SIGN_IN in each.phone()["tags"] for each in people] == [True, False, False]


@pytest.mark.slow
def test_a_dismissed_team_is_out_within_a_day_even_if_the_service_stops_after_its_verdict(site, monkeypatch):
    people = [Visitor(site) for _ in range(4)]
    for each in people:
        each.add_phone()
    checks = site.checks()
    checks.check_all()
    site.provider.errors = {each.name: INVALID_GRANT for each in people[1:]}
    with monkeypatch.context() as stop:
        stop.setattr("smeg.sso.accounts.Accounts.apply", lambda *_: None)
        checks.check_all()
    site.check(ahead=4 * 3600)
    assert hours(*people) == [WEEK, 20, 20, 20]

    people[1].sign_in()
    assert hours(*people) == [WEEK, WEEK, 20, 20]


def test_without_the_provider_the_policy_only_takes_access_away(site):
    ada = Visitor(site, ["staff", "developers"])
    ada.add_phone()
    site.provider.answers = {"/oauth2/token": ("", 503)}
    for groups, left in (("[staff]", WEEK), ("staff, guests", WEEK), ("[guests]", 1), ("[staff]", 1)):
        site.folders.policy.write_text(f"allow:\n  groups: {groups}\ntags: {{staff: [new]}}")
        site.check(ahead=2 * DAY)
        assert (hours(ada), ordinary_tags(ada.phone()["tags"])) == ([left], [])


def test_user_info_overrules_a_stale_id_token(site):
    site.provider.id_claims = {"groups": ["staff", "developers"]}
    assert ordinary_tags(Visitor(site, {"staff": {"1": "example.org"}}).add_phone()["tags"]) == []


def test_addresses_tell_namesakes_apart_and_stay_out_of_the_mesh(site, caplog):
    ada = Visitor(site, email="ada@partner.example", email_verified=True)
    assert "partner" not in str(ada.add_phone())
    assert "ada@partner.example" in status(site)[1]
    assert "smeg-sso status" in str(
        site.admin.ask("rules-check", mesh="home", text=f"allow: [{{from: user:{ada.name}}}]")
    )
    site.folders.policy.write_text("allow: {emails: [eve@example.org]}")
    assert "unverified: eve@example.org" in Visitor(site, email="eve@example.org").sign_in().text
    assert "has not verified it" in caplog.text


def test_a_service_reports_the_people_of_another_while_that_one_is_down(site, tmp_path):
    second = site.make_daemon("second")
    second.start()
    second.ask("join-mesh", token=site.founder.invite("home"))
    wait_for("it is appointed", lambda: site.founder.cli("admin", "add", "second")[0] == 0, 20)
    wait_for("it is an admin", lambda: second.cli("invite")[0] == 0, 20)
    with ExitStack() as stack:
        other = Site(tmp_path, second, stack, site.provider.with_client)
        assert other.setup().exit_code == 0
        stack.enter_context(other.serving(tmp_path / "state"))
        other.folders.policy.write_text(POLICY + "peers: [admin]")
        (ada := Visitor(other)).add_phone()
        site.check()
        wait_for("the lease arrives", lambda: "extended by second" in status(site)[1], 20)
        assert status(site)[0] == 0
    second.kill9()
    wait_for("she is reported", lambda: f"problem: {ada.name}: not checked" in status(site)[1], 60)
    ada.site = site
    ada.sign_in()
    assert status(site)[0] == 0
    site.provider.revoke(ada.name)
    site.check()
    assert hours(ada) == [1]


def test_a_refused_person_with_a_long_lease_is_reported(site):
    (ada := Visitor(site)).add_phone()
    site.provider.revoke(ada.name)
    site.check()
    assert site.admin.cli("grant", ada.phone()["name"], "--lasts", "30d")[0] == 0
    assert f"problem: {ada.name}: refused, but" in status(site)[1]


def test_a_leaver_with_an_open_page_adds_no_device(site):
    (ada := Visitor(site)).sign_in()
    site.provider.revoke(ada.name)
    assert "no longer valid" in ada.submit("/devices", name="tablet").text


def test_an_outage_that_begins_with_errors_for_some_freezes_them_too(site):
    people = [Visitor(site) for _ in range(3)]
    for each in people:
        each.add_phone()
    site.provider.errors = {each.name: ({"error": "server_error"}, 500) for each in people[:1]}
    site.check()
    site.provider.reset()
    for each in people:
        site.provider.revoke(each.name)
    site.check()
    assert hours(*people) == [WEEK] * 3


def test_status_blames_nobody_for_a_policy_that_was_corrected_since_the_last_check(site):
    Visitor(site).add_phone()
    for text in ("", "\tallow:"):
        site.folders.policy.write_text(text)
        site.check()
    site.folders.policy.write_text(POLICY + "grace: 1m")
    assert status(site)[0] == 0
