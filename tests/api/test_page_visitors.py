"""The web page for others than an admin with a mouse."""

import re
from contextlib import ExitStack

import pytest

from tests.api.api_service import api_service
from tests.api.pages import choose, open_tab, opened, press, row
from tests.api.remote_browsers import open_in
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for, wait_for_value
from tests.sso.provider import adapt_to_authlib
from tests.sso.site import Site, Visitor

pytestmark = pytest.mark.long

TABS = "Machines", "People", "Map", "Routes", "DNS", "Rules", "History", "Settings"


@pytest.fixture
def pair(tmp_path):
    """The admin ada and the member cy."""
    with daemon_factory() as make:
        ada, cy = make(tmp_path / "ada"), make(tmp_path / "cy")
        ada.start()
        cy.start()
        form_mesh("home", ada, cy)
        yield ada, cy


def tab_to(page, target):
    for _ in range(80):
        if target.evaluate("(element) => element === document.activeElement"):
            return
        page.keyboard.press("Tab")
    pytest.fail(f"the key Tab does not reach {target}")


def press_by_keys(page, name):
    within = page.locator("dialog[open], body:not(:has(dialog[open]))")
    tab_to(page, within.get_by_role("button", name=name, exact=True))
    page.keyboard.press("Enter")


def admin_buttons(page):
    names = r"^(Invite…|Add|Add (a person…|rule|the service)|Apply|Undo|(Tag|Owner|Make admin|Evict|Forget).*)$"
    return (
        page.get_by_role("button", name=re.compile(names)).filter(has_not_text=re.compile("^Owner$")).all_inner_texts()
    )


def test_a_member_that_is_no_admin_shows_every_tab_and_says_why_it_cannot_act(browser, pair):
    ada, cy = pair
    with api_service(cy.socket) as api, opened(browser, api, refused=[409]) as page:
        for tab in TABS:
            open_tab(page, tab)
            if tab not in ("Machines", "Map"):
                page.locator("#panel .card").first.wait_for()
            with page.expect_response("**/members"):
                page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
            assert page.locator("#panel .wrong:visible").all_inner_texts() == [], tab
            assert page.get_by_text("cy is not an admin of home").is_visible(), tab
            assert admin_buttons(page) == [], tab

        open_tab(page, "Routes")
        for card in ("Share a subnet", "Add an exit node"):
            machines = page.get_by_role("region", name=card, exact=True).locator("option")
            assert machines.all_inner_texts() == ["cy (this machine)"]

        open_tab(page, "Machines")
        choose(page, "ada")
        page.get_by_label("Select ada").check()
        page.get_by_role("button", name="Ping").wait_for()
        assert admin_buttons(page) == []

        ada.does("admin", "add", "home", "cy")
        page.get_by_role("button", name="Evict…").first.wait_for()
        assert not page.get_by_text("is not an admin").is_visible()
        assert not page.get_by_role("button", name="Make admin…").is_visible()  # ada is one already.


def test_the_keyboard_alone_signs_in_tags_a_machine_and_signs_out(browser, pair):
    ada, _ = pair
    with api_service(ada.socket) as api, browser.new_context(reduced_motion="reduce") as context:
        page = open_in(context, api.url)
        keys = page.keyboard
        page.get_by_role("textbox", name="Token").wait_for()
        keys.type(f"{api.token}\n")
        row(page, "cy").wait_for()

        for key in ("l", "ArrowDown", "ArrowDown"):
            keys.press(key)
        page.locator("#detail").get_by_role("heading", name="cy").wait_for()
        press_by_keys(page, "Tags and permissions…")
        tab_to(page, page.get_by_role("dialog").locator("[name=tags]"))
        opener = page.locator("#detail button", has_text="Tags and permissions…").element_handle()
        opener.wait_for_element_state("hidden")  # A refresh has replaced it.
        keys.type("server\n")
        row(page, "cy").get_by_text("server").wait_for()
        assert ada.members("home")["cy"]["tags"] == ["server"]
        assert page.evaluate("document.activeElement.textContent") == "Tags and permissions…"

        # The editor of the rules does not trap the focus.
        keys.press("6")
        tab_to(page, page.get_by_role("textbox", name="Rules"))
        tab_to(page, page.get_by_role("link", name="Settings"))
        keys.press("Enter")
        press_by_keys(page, "Sign out")
        page.get_by_role("textbox", name="Token").wait_for()


@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # The provider uses deprecated parts of Authlib.
def test_a_person_who_has_signed_in_is_shown_by_name_and_her_expiry_is_the_services(browser, tmp_path, monkeypatch):
    with daemon_factory() as make, ExitStack() as stack:
        ada, laptop = make(tmp_path / "ada"), make(tmp_path / "laptop")
        ada.start()
        laptop.start()
        form_mesh("home", ada)
        export = "root", "export", "home", str(tmp_path / "home.root"), "--passphrase-file", "-"
        ada.does(*export, input="a long passphrase of a test\n")
        ada.does("root", "forget", "home")
        ada.ask("rules-apply", mesh="home", text="allow: [{from: all}]")
        adapt_to_authlib(monkeypatch)
        site = Site(tmp_path, ada, stack)
        monkeypatch.setenv("SSL_CERT_FILE", site.ca_file)
        monkeypatch.setenv("no_proxy", "*")
        done = site.setup()
        assert done.exit_code == 0, done.output
        with site.serving(tmp_path / "sso"):
            laptop.ask("join-mesh", token=Visitor(site).redeem("laptop")["token"])
        wait_for("she has a machine", lambda: ada.members("home").get("laptop", {}).get("owner"), 20)

        with api_service(ada.socket) as api, opened(browser, api) as page:
            (person,) = api.get("/api/v2/meshes/home/owners")["owners"]
            choose(page, "laptop")
            page.locator("#detail").get_by_text(person["title"]).wait_for()
            assert "sso-" not in page.locator("main").inner_text()
            open_tab(page, "People")
            page.get_by_role("row", name=person["title"]).wait_for()
            assert "sso-" not in page.locator("main").inner_text()
            press(page, "Extend…")
            page.get_by_role("dialog").get_by_text("sign-on service").wait_for()
            press(page, "Close")
            press(page, "Remove…")
            page.get_by_role("dialog").get_by_text("can sign in again").wait_for()
            page.get_by_role("dialog").get_by_label("to confirm").fill(person["title"])
            press(page, "Remove")
            wait_for_value("her machine is evicted", lambda: set(ada.members("home")), {"ada"}, 20)
