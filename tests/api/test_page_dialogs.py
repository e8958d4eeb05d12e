"""A dialog of the web UI names what its change breaks, says what it waits for, and keeps what was not edited."""

from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

from tests.api.api_service import api_service
from tests.api.pages import choose, open_tab, opened, press
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

pytestmark = pytest.mark.long

LAN = "192.168.1.0/24"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    """The admin ada and her API, in a mesh with nas."""
    folder = tmp_path_factory.mktemp("dialogs")
    with daemon_factory() as make:
        ada, nas = make(folder / "ada"), make(folder / "nas")
        ada.start()
        nas.start()
        form_mesh("home", ada, nas)
        with api_service(ada.socket) as api:
            yield ada, nas, api


@pytest.fixture
def page(browser, home):
    with opened(browser, home[2], refused=(400, 409, 422)) as page:
        yield page


@pytest.fixture
def webhook():
    """Its URL without a path, and the media type of the last post to each path."""
    media_types = {}

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            media_types[self.path] = self.headers.get_content_type()
            self.wfile.write(b"HTTP/1.0 204 No Content\r\n\r\n")

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", media_types
        server.shutdown()


def press_in_row(page, text, button):
    page.get_by_role("row").filter(has_text=text).get_by_role("button", name=button).click()


def test_a_bad_option_for_another_machines_subnet_stands_at_its_field_and_grants_nothing(page, home):
    open_tab(page, "Routes")
    form = page.get_by_role("region", name="Share a subnet", exact=True)
    form.get_by_label("Subnet router").select_option(label="nas")
    form.locator("[name=network]").fill("192.168.7.0/24")
    form.get_by_text("Advanced options").click()
    for name, value in (("as", "10.201.0.0/16"), ("site", "Main Office")):
        form.locator(f"[name={name}]").fill(value)
        form.get_by_role("button").click()
        form.locator(f"[name={name}][aria-invalid=true]").fill("")
    assert "192.168.7.0/24" not in home[0].members("home")["nas"]["rights"]["prefixes"]


def test_revoking_a_subnet_names_the_records_that_point_into_it(page, home):
    ada, nas, _ = home
    ada.does("grant", "nas", "--prefix", LAN)
    wait_for("nas may share", lambda: LAN in nas.members("home")["nas"]["rights"]["prefixes"], 20)
    nas.does("share", LAN)
    wait_for("ada knows the subnet", lambda: ada.ask("shares")["shares"], 20)
    ada.ask("add-name", mesh="home", name="printer", target="192.168.1.20")
    open_tab(page, "Routes")
    press_in_row(page, LAN, "Revoke…")
    page.get_by_role("dialog").get_by_text(f"point into {LAN}, and lose that target: printer").wait_for()


def test_removing_a_service_names_the_records_that_point_at_it(page, home):
    ada, _, _ = home
    address = ada.ask("add-service-address", mesh="home", name="shop", providers=["nas"], ports=["80"])["address"]
    ada.ask("add-name", mesh="home", name="store", target=address)
    open_tab(page, "Routes")
    press_in_row(page, "shop", "Edit…")
    press(page, "Remove the service…")
    page.get_by_role("dialog").get_by_text("point at the service shop, and lose that target: store").wait_for()


def test_removing_a_person_names_the_rules_that_name_her_machine(page, home):
    ada, _, _ = home
    ada.does("grant", "nas", "--owner", "priya")
    ada.does("rules", "apply", "-", "--yes", input="allow:\n- {from: ada}\n- {from: nas, ports: ssh}\n")
    open_tab(page, "People")
    press_in_row(page, "priya", "Remove…")
    page.get_by_role("dialog").get_by_text("{from: nas, ports: ssh}").wait_for()


def test_an_automatic_format_follows_a_new_url(page, webhook):
    url, media_types = webhook
    open_tab(page, "Settings")
    for button, path in (("Set up alerts…", "/topic"), ("Change…", "/api/webhook/abc")):
        press(page, button)
        page.get_by_label("Webhook URL").fill(url + path)
        press(page, "Send a test, and save")
        page.locator("dialog[open]").wait_for(state="detached")
    assert media_types == {"/topic": "text/plain", "/api/webhook/abc": "application/json"}


def test_disabling_a_device_names_the_peer_that_it_waits_for(page, home):
    home[0].does("device", "add", "phone", "--endpoint", "192.0.2.1:51820")
    held = []
    page.route("**/disabled?*", lambda route: held.append(route))
    choose(page, "phone")
    press(page, "Disable…")
    progress = page.get_by_text("Waiting for its peer ada")
    assert not progress.is_visible()
    press(page, "Disable")
    wait_for("the dialog waits", lambda: progress.is_visible() and bool(held), 20)
    held[0].continue_()
    page.locator("#toasts").get_by_text("phone is disabled").wait_for()
