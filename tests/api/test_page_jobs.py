"""The web UI finishes the jobs that it begins: services, alerts, DNS records and the permissions of subnets and
exit nodes."""

from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

from tests.api.api_service import api_service
from tests.api.pages import choose, open_tab, opened, press, row, until, wait_for_message
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for_value

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    """The admin ada and her API, in a mesh with cy."""
    folder = tmp_path_factory.mktemp("jobs")
    with daemon_factory() as make:
        ada, cy = make(folder / "ada"), make(folder / "cy")
        ada.start()
        cy.start()
        form_mesh("home", ada, cy)
        with api_service(ada.socket) as api:
            yield ada, cy, api


@pytest.fixture
def page(browser, home):
    with opened(browser, home[2], refused=(400, 404, 409), width=1280, height=900) as page:
        yield page


@pytest.fixture
def webhook():
    """Its URL, and the posts that it has got."""
    posts = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            posts.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.wfile.write(b"HTTP/1.0 204 No Content\r\n\r\n")

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/topic", posts
        server.shutdown()


def card(page, name):
    return page.get_by_role("region", name=name, exact=True)


def press_in_row(page, text, button):
    page.get_by_role("row").filter(has_text=text).get_by_role("button", name=button).click()


def wait_for_words(page, words):
    page.locator("#toasts").get_by_text(words).wait_for()


def test_a_service_is_added_with_its_options_changed_and_removed(page, home):
    ada, _, _ = home

    def services():
        rows = ada.ask("shares")["service_addresses"]
        return [([p["name"] for p in s["providers"]], s["ports"], s["check"], s["selection"]) for s in rows]

    open_tab(page, "Routes")
    form = card(page, "Add a service")
    form.get_by_label("Name").fill("shop")
    form.get_by_label("Provider 1").select_option(label="cy")
    form.get_by_label("Provider 2").select_option(label="ada")
    form.get_by_label("Ports").fill("80, 99999")
    form.get_by_label("Health check").fill("/up")
    form.get_by_label("Which provider").select_option("failback")
    press(page, "Add the service")
    form.locator("[name=ports][aria-invalid=true]").wait_for()
    form.locator("[name=ports]").fill("80, 7000/udp")
    press(page, "Add the service")
    wait_for_value("it exists", services, [(["cy", "ada"], ["80", "7000/udp"], "/up", "failback")], 20)

    press_in_row(page, "shop", "Edit…")
    ada.ask("add-service-address", mesh="home", name="shop", ports=["81"], replace=True)
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Provider 2").select_option("")
    dialog.get_by_label("Health check").fill("")
    dialog.get_by_label("Which provider").select_option("balance")
    press(page, "Save")
    wait_for_words(page, "The providers are now cy, instead of cy, ada")
    wait_for_value("the other change stays", services, [(["cy"], ["81"], "", "balance")], 20)

    press_in_row(page, "shop", "Edit…")
    press(page, "Remove the service…")
    press(page, "Remove")
    wait_for_value("it is gone", services, [], 20)


def test_a_record_is_edited_and_a_service_is_replaced_only_after_a_question(page, home):
    ada, _, _ = home
    ada.ask("add-service-address", mesh="home", name="wiki", providers=["cy"], ports=["80"])
    ada.ask("forward-domain", mesh="home", domain="lan", target="cy:5353", second="ada")

    def record(name):
        return next(each for each in ada.ask("list-names", mesh="home")["names"] if each["name"] == name)

    open_tab(page, "DNS")
    press_in_row(page, "wiki", "Edit…")
    page.get_by_role("heading", name="Edit the service wiki").wait_for()
    press(page, "Cancel")
    page.get_by_placeholder("wiki").fill("Wiki")
    page.locator("[name=target]").select_option(label="ada")
    press(page, "Add")
    page.get_by_role("dialog").get_by_text("is a service on cy, and this ends its failover").wait_for()
    press(page, "Cancel")
    assert record("wiki.home.smeg")["served_by"] == ["cy"]
    press(page, "Add")
    press(page, "Replace")
    wait_for_words(page, "wiki.home.smeg was changed. Before, it was a service on cy")

    press_in_row(page, "Machine", "Edit…")  # The row is that of the service until the next refresh.
    page.get_by_role("dialog").locator("[name=target]").select_option(label="cy")
    press(page, "Save")
    wait_for_words(page, "Before, it was a name for ada")
    wait_for_value("the new target", lambda: record("wiki.home.smeg")["target"], "cy", 20)

    press_in_row(page, "Split DNS", "Edit…")
    page.get_by_role("dialog").get_by_label("Second server").fill("")
    press(page, "Save")
    wait_for_words(page, "Before, it was forwarded to cy:5353 and ada")
    wait_for_value("one server stays", lambda: record("lan")["servers"], ["cy:5353"], 20)

    page.get_by_placeholder("wiki").fill("git.web")
    card(page, "Add a record").locator("[name=target]").select_option(label="ada")
    press(page, "Add")
    page.get_by_role("heading", name="Did you mean git.web.home.smeg?").wait_for()
    press(page, "Add")
    wait_for_words(page, "git.web.home.smeg was added")


def test_alerts_are_set_up_changed_and_turned_off(page, home, webhook):
    ada, _, _ = home
    url, posts = webhook

    def settings():
        return [(each["after"], each["watch"], each["direct"]) for each in ada.ask("notify-list")["webhooks"]]

    open_tab(page, "Settings")
    press(page, "Set up alerts…")
    page.get_by_label("Webhook URL").fill(url)
    page.get_by_label("Offline for").fill("10m")
    page.get_by_label("Watch only").fill("nobody")
    press(page, "Send a test, and save")
    page.locator("[name=watch][aria-invalid=true]").fill("cy")
    press(page, "Send a test, and save")
    wait_for_words(page, "has accepted a test message")
    assert (settings(), len(posts)) == ([(600, ["cy"], False)], 1)

    press(page, "Change…")
    page.get_by_label("Webhook URL").fill(url)
    page.get_by_label("Bypass the kill switch").check()
    press(page, "Send a test, and save")
    card(page, "Alerts").get_by_text("alerts bypass it").wait_for()
    assert settings() == [(600, ["cy"], True)]

    press(page, "Turn off…")
    press(page, "Turn off")
    wait_for_message(page, "The alerts are off")
    assert settings() == []


def test_a_browser_that_keeps_its_token_like_a_sign_in_is_not_offered_alerts(page, home):
    page.evaluate("token => localStorage.setItem('smegmesh-token', token)", home[2].token)
    page.reload()
    open_tab(page, "Settings")
    card(page, "Alerts").get_by_text("only a browser with the API token").wait_for()
    assert card(page, "Alerts").get_by_role("button").count() == 0


def test_a_huge_subnet_is_refused_and_permissions_end_in_routes(page, home):
    ada, cy, _ = home
    lan = "192.168.1.0/24"

    def prefixes(daemon=ada):
        return daemon.members("home")["cy"]["rights"]["prefixes"]

    open_tab(page, "Routes")
    form = card(page, "Share a subnet")
    form.get_by_role("combobox").select_option(label="cy")
    form.locator("[name=network]").fill("0.0.0.0/0")
    form.get_by_role("button").click()
    form.locator("[name=network][aria-invalid=true]").fill("10.1.2.3/16")
    assert prefixes() == []
    form.get_by_role("button").click()
    press(page, "Close")
    press_in_row(page, "10.1.0.0/16", "Revoke…")
    press(page, "Revoke")
    wait_for_message(page, "cy may no longer share 10.1.0.0/16")

    ada.does("grant", "cy", "--prefix", lan)
    wait_for_value("cy has the permission", lambda: prefixes(cy), [lan], 20)
    cy.does("share", lan)
    card(page, "Subnet routers").get_by_role("columnheader", name="Router").wait_for()
    press_in_row(page, lan, "Revoke…")
    page.get_by_role("dialog").get_by_text(f"Who uses {lan} through cy is unknown").wait_for()
    press(page, "Revoke")
    wait_for_message(page, f"cy may no longer share {lan}")
    assert prefixes() == []


def test_the_permission_of_an_exit_node_ends_in_routes_whether_it_is_used_or_not(page, home):
    ada, cy, _ = home

    def may_be_exit(daemon):
        return daemon.members("home")["cy"]["rights"]["exit"]

    open_tab(page, "Routes")
    ada.does("grant", "cy", "--exit")
    press_in_row(page, "be an exit node", "Revoke…")
    page.get_by_role("dialog").get_by_text("cy is not using this permission now").wait_for()
    press(page, "Revoke")
    wait_for_message(page, "cy may no longer be an exit node")
    assert not may_be_exit(ada)
    wait_for_value("cy has lost the permission", lambda: may_be_exit(cy), False, 20)

    ada.does("grant", "cy", "--exit")
    wait_for_value("cy has the permission", lambda: may_be_exit(cy), True, 20)
    cy.does("exit", "offer")
    press_in_row(page, "Use on ada", "Revoke…")
    page.get_by_role("dialog").get_by_text("Who uses internet access through cy is unknown").wait_for()
    press(page, "Revoke")
    wait_for_words(page, "smeg-cli exit offer --stop")
    assert not may_be_exit(ada)
    cy.does("exit", "offer", "--stop")


def test_typed_text_survives_a_change_of_tab(page):
    typed = {"Routes": "[name=network]", "DNS": "[name=name]"}
    for tab, selector in typed.items():
        open_tab(page, tab)
        page.locator(selector).fill(f"in {tab}")
    open_tab(page, "Machines")
    for tab, selector in typed.items():
        open_tab(page, tab)
        assert page.locator(selector).input_value() == f"in {tab}"


def test_the_table_finds_its_own_words_shows_whole_tags_and_explains_shift_click(page, home):
    ada, _, _ = home
    ada.does("grant", "cy", "--tag", "server", "--tag", "backups", "--owner", "priya")
    row(page, "cy").get_by_text("backups").wait_for()
    assert row(page, "cy").locator(".cell.tags").evaluate("cell => cell.scrollWidth <= cell.clientWidth")

    for words, names in (("admin", "ada"), ("Online", "ada,cy"), ("mach", ""), ("this machine", "ada"), ("", "ada,cy")):
        page.locator("#search").fill(words)
        until(page, f"[...document.querySelectorAll('.rows .name')].map((cell) => cell.title).join() === '{names}'")

    choose(page, "ada")
    page.get_by_text("Shift-click another machine").wait_for()
    choose(page, "cy", "Shift")
    page.locator("#path").wait_for()
    assert page.evaluate("getSelection().toString()") == ""
