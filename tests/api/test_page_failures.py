"""A failure looks like one in the web page, and the page recovers. The tests share two real daemons."""

import re

import pytest

from smeg.api.advice import with_advice
from smeg.problems.catalogue import KINDS
from smeg.problems.kind import Severity
from tests.api.api_service import api_service
from tests.api.pages import choose, open_tab, opened, press, row
from tests.api.remote_browsers import open_in
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for, wait_for_value

pytestmark = pytest.mark.slow

NOT_READY = {"error": {"code": "mesh-not-ready", "message": "the members are still being loaded", "hint": ""}}


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    """The admin ada, the member cyrus, and the API of ada."""
    folder = tmp_path_factory.mktemp("failures")
    with daemon_factory() as make:
        ada, cyrus = make(folder / "ada"), make(folder / "cyrus")
        ada.start()
        cyrus.start()
        form_mesh("home", ada, cyrus)
        with api_service(ada.socket) as api:
            yield ada, cyrus, api


def refresh(page):
    """The page refreshes when the user returns to it."""
    page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")


def test_a_failed_request_for_members_keeps_the_list_and_never_shows_an_empty_mesh(browser, home):
    ada, _, api = home
    with opened(browser, api, refused=[503]) as page:
        failure = page.locator("#live.bad", has_text="Cannot load the members of home")
        page.route("**/members", lambda route: route.fulfill(status=503, json=NOT_READY))
        refresh(page)
        assert "This is the state of" in failure.inner_text()
        assert row(page, "cyrus").is_visible()

        # An event shows that the stream works, which says nothing about the list.
        with page.expect_response("**/members"):
            ada.ask("grant", mesh="home", node="cyrus", tags=["server"])
        assert failure.is_visible()

        page.reload()
        failure.wait_for()
        assert not re.search(r"0 members|online 0|not in a mesh", page.locator("body").inner_text())
        page.unroute("**/members")
        refresh(page)
        row(page, "cyrus").wait_for()
        page.locator("#live.good").wait_for()


@pytest.mark.long
def test_the_page_waits_for_the_daemon_without_asking_for_a_token(browser, home):
    ada, _, api = home
    with opened(browser, api, refused=[503]) as page:
        not_connected = page.locator("#live.bad", has_text="Not connected: smeg-node is not running")
        for is_reloaded in (False, True):
            ada.stop()
            if is_reloaded:
                page.reload()
            not_connected.wait_for()
            assert row(page, "cyrus").is_visible() != is_reloaded
            assert not page.get_by_role("dialog").is_visible()
            ada.start()
            page.locator("#live.good").wait_for()
            row(page, "cyrus").wait_for()


def test_requests_without_an_answer_end_the_word_live(browser, home):
    with opened(browser, home[2]) as page:
        page.clock.install()
        held = []
        page.route("**/status", lambda route: held.append(route))
        with page.expect_request("**/status"):
            refresh(page)
        page.clock.fast_forward(20_000)
        page.locator("#live.bad", has_text="cannot reach the web UI").wait_for()
        for route in held:
            route.continue_()
        page.unroute("**/status")
        page.locator("#live.good").wait_for()


def test_a_proxys_error_is_named_by_its_status(browser, home):
    with opened(browser, home[2], refused=[502]) as page:
        page.route("**/status", lambda route: route.fulfill(status=502, body="<h1>nginx</h1>"))
        refresh(page)
        page.locator("#live.bad", has_text="a proxy has answered with HTTP status 502").wait_for()
        assert row(page, "cyrus").is_visible()


def test_a_link_is_tried_again_after_a_rate_limit(browser, home):
    busy = {"error": {"code": "too-many-requests", "message": "too many requests at once"}}
    with browser.new_context() as context:
        context.route("**/sign-in", lambda route: route.fulfill(status=429, json=busy))
        page = open_in(context, f"{home[2].url}/#link=unknown")
        page.locator("#live.bad", has_text="too many requests").wait_for()
        assert not page.get_by_role("dialog").is_visible()

        context.unroute("**/sign-in")
        page.get_by_role("textbox", name="Token").wait_for()
        assert page.get_by_text("This link does not work at this address").is_visible()
        assert not page.locator("#live").is_visible()


def test_signing_out_leaves_only_the_form(browser, home):
    api = home[2]
    with opened(browser, api) as page:
        choose(page, "cyrus")
        open_tab(page, "Settings")
        press(page, "Sign out")
        token = page.get_by_role("textbox", name="Token")
        token.wait_for()
        for _ in range(3):
            page.keyboard.press("Escape")
        token.wait_for()
        assert not re.search(r"cyrus|home|fd\w\w:", page.content())
        assert api.token not in page.evaluate("JSON.stringify([sessionStorage, localStorage])")
        token.fill(api.token)
        press(page, "Sign in")
        open_tab(page, "Machines")
        row(page, "cyrus").wait_for()


def test_each_outage_is_a_declared_note(browser, home):
    with opened(browser, home[2]) as page:
        codes = page.evaluate("import('./attention.js').then((module) => module.OUTAGES)")
    assert {KINDS[code].severity for code in codes} == {Severity.NOTE}


def test_revoking_an_exit_node_says_how_to_end_its_offer_and_raises_no_alarm(browser, home):
    ada, cyrus, api = home
    ada.ask("grant", mesh="home", node="cyrus", exit=True)
    wait_for("cyrus may be an exit node", lambda: cyrus.members("home")["cyrus"]["rights"]["exit"], 20)
    cyrus.does("exit", "offer")
    wait_for("ada knows", lambda: ada.members("home")["cyrus"]["exit"], 20)
    with opened(browser, api) as page:
        choose(page, "cyrus")
        press(page, "Tags and permissions…")
        page.get_by_label("Action").select_option("Revoke")
        page.get_by_label("Permission to be an exit node").check()
        press(page, "Save")
        page.get_by_text("Press Save again").wait_for()
        press(page, "Save")
        command = page.locator("#toasts code", has_text="smeg-cli exit offer --stop")
        command.wait_for()
        # A toast's colors are inverted, so the usual background of a command would hide it.
        assert command.evaluate("(code) => getComputedStyle(code).backgroundColor") == "rgba(0, 0, 0, 0)"
        wait_for_value("the problems", lambda: (ada.problems(), cyrus.problems()), ([], ["advertise-refused"]), 20)
        refresh(page)
        page.locator("#attention .problem").wait_for(state="detached")
    cyrus.does("exit", "offer", "--stop")


@pytest.mark.long
def test_the_outage_of_a_peer_that_devices_need_has_a_banner(browser, home, tmp_path):
    ada, cyrus, api = home
    cyrus.does("export", "home", "--static", "tablet", "--output", str(tmp_path / "tablet.conf"))
    with opened(browser, api) as page:
        row(page, "tablet").wait_for()
        # A third member shows that ada is not the one that is cut off.
        with daemon_factory() as make:
            third = make(tmp_path / "third")
            third.start()
            third.ask("join-mesh", token=ada.invite("home"))
            cyrus.kill9()
            banner = page.locator("#attention .outage", has_text=re.compile("cyrus.*needed for.*devices"))
            banner.wait_for()
            assert "needed for" not in page.locator("#notes").text_content()
            banner.get_by_role("button", name="Show them").click()
            row(page, "ada").wait_for(state="detached")
            assert row(page, "cyrus").is_visible()
            cyrus.start()
            banner.wait_for(state="detached")


def test_a_change_that_no_member_has_confirmed_is_not_shown_as_done(browser, home):
    ada, _, api = home
    ada.ask("grant", mesh="home", node="cyrus", tags=["staff"])

    def undelivered(route):
        route.fulfill(json=with_advice({**route.fetch().json(), "delivered": False}))

    with opened(browser, api) as page:
        page.route("**/revocations", undelivered)
        choose(page, "cyrus")
        page.get_by_role("button", name="Tags and permissions…").click()
        page.locator("dialog input[name=tags]").fill("")
        press(page, "Save")
        page.get_by_role("dialog").get_by_text("saved here, but not yet in force").wait_for()
        assert page.locator("#toasts p").count() == 0
