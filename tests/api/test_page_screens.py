"""Nothing is clipped in any tab or dialog, on a phone or on a laptop. The screenshots are saved in build/screens."""

import re
from pathlib import Path

import pytest

from smeg.api.advice import with_advice
from tests.api.api_service import api_service
from tests.api.canned_meshes import WEBHOOK
from tests.api.pages import choose, open_rules, open_tab, opened, press, row, rules_text, until
from tests.helpers.loopback import daemon_factory, form_mesh

pytestmark = pytest.mark.long

FOLDER = Path(__file__).parents[2] / "build" / "screens"
OTHER = "workstation-upstairs"
OPENS_DIALOG = re.compile(r"…$|^Add a phone$")
COUNT_REQUESTS = """() => {
  const plain = fetch;
  const later = () => setTimeout(() => unanswered--, 100); // The body is read and shown meanwhile.
  window.unanswered = 0;
  window.fetch = (...request) => (unanswered++, plain(...request).finally(later));
}"""
CLIPPED = """() => {
  const found = [];
  const exempt = "input, select, textarea, pre:not(dialog *), svg, .unseen, .skip, #chips";
  const root = document.querySelector("dialog[open]") ?? document.body;
  for (const element of [root, ...root.querySelectorAll("*")]) {
    // Fields scroll, and these others are meant to be out of sight or to scroll sideways.
    if (!element.checkVisibility() || element.closest(exempt)) continue;
    const style = getComputedStyle(element);
    const { left, right, bottom } = element.getBoundingClientRect();
    const isShortened = (one) => one && getComputedStyle(one).textOverflow === "ellipsis";
    if ([element, element.parentElement, element.parentElement.parentElement].some(isShortened)) continue;
    const mayScroll = element.matches("dialog, #panel, #table, #detail, #path, .answer, .names, .failures, ul, pre");
    const faults = {
      "leaves the window": left < -1 || right > innerWidth + 1,
      "is too wide": style.overflowX !== "visible" && element.scrollWidth > element.clientWidth + 1,
      "is too high": style.overflowY !== "visible" && !mayScroll && element.scrollHeight > element.clientHeight + 1,
      "is out of sight": element.matches("dialog [type=submit]") && bottom > innerHeight,
    };
    for (const [fault, applies] of Object.entries(faults))
      if (applies) found.push(`${element.tagName}.${element.className} "${element.textContent.slice(0, 30)}" ${fault}`);
  }
  return found;
}"""


class Camera:
    """Saves screenshots of a page, and collects what is clipped in them."""

    def __init__(self, page):
        self.page = page
        self.dialog = page.get_by_role("dialog")
        self.clipped = []

    def look(self, name):
        until(self.page, "!unanswered")
        slug = re.sub(r"\W+", "-", name.lower()).strip("-")
        self.page.screenshot(path=FOLDER / f"{self.page.viewport_size['width']}-{slug}.png")
        self.clipped += [f"{name}: {fault}" for fault in self.page.evaluate(CLIPPED)]

    def look_at_dialog(self, heading, then=None, name=None):
        """Waits for the dialog with this heading. Afterwards presses the button `then`, or closes the dialog."""
        self.dialog.get_by_role("heading", name=heading).wait_for()
        self.look(f"dialog {name or heading}")
        if then:
            press(self.page, then)
        else:
            self.close_dialog()

    def close_dialog(self):
        self.page.evaluate("document.querySelector('dialog').close()")

    def look_with_dialogs(self, name, place):
        """Looks at the page, and at the dialog of each button in `place`."""
        self.look(name)
        buttons = self.page.locator(f"{place} button[type=button]:visible:enabled")
        for number, label in enumerate(buttons.all_inner_texts()):
            if OPENS_DIALOG.search(label) and label not in ("Asking…", "Path to…"):
                buttons.nth(number).click()
                self.dialog.wait_for()
                self.look(f"{name} {self.dialog.get_by_role('heading').first.inner_text()}")
                self.close_dialog()


@pytest.fixture(scope="module", params=[(390, 844), (1280, 800)], ids=["390", "1280"])
def size(request):
    return request.param


@pytest.fixture(scope="module")
def home(size, tmp_path_factory):
    """The admin ada and her API. Each size has a mesh of its own, because the tests change it."""
    folder = tmp_path_factory.mktemp("screens")
    with daemon_factory() as make:
        ada, other, nas = (make(folder / name) for name in ("ada", OTHER, "nas"))
        for daemon in (ada, other, nas):
            daemon.start()
        form_mesh("home", ada, other, nas)
        ada.does("device", "add", "home", "phone", "--peer", "ada")
        ada.does("device", "add", "home", "tablet", "--peer", OTHER)
        ada.does("share", "192.168.1.0/24")
        ada.does("exit", "offer")
        ada.does("grant", OTHER, "--tag", "server", "--prefix", "192.168.2.0/24")
        ada.does("grant", OTHER, "--owner", "bo", "--lasts", "30d")
        ada.does("admin", "add", "home", "nas")
        ada.ask("add-service-address", mesh="home", name="shop", providers=[OTHER], ports=["80"])
        ada.ask("forward-domain", mesh="home", domain="lan", target=f"{OTHER}:5353")
        ada.does("invite", "--member", "--owner", "priya-nair", "--reach", f"{OTHER}:ssh", "--lasts", "7d")
        with api_service(ada.socket) as api:
            api.does("PUT", "/api/v2/meshes/home/ipv4")
            yield ada, api


@pytest.fixture
def camera(browser, home, size):
    FOLDER.mkdir(parents=True, exist_ok=True)
    width, height = size
    with opened(browser, home[1], refused=[401, 404, 409], width=width, height=height) as page:
        page.evaluate(COUNT_REQUESTS)
        yield Camera(page)


def test_each_machine_and_its_forms(camera):
    page = camera.page
    camera.look_with_dialogs("machines", "body > header")
    for machine in ("ada", OTHER, "phone", "tablet"):
        choose(page, machine)
        page.locator("#detail h2", has_text=machine).wait_for()
        camera.look_with_dialogs(machine, "#detail .buttons")
        page.locator("#close-detail").click()
    assert not camera.clipped


def test_each_tab_and_its_forms(camera):
    page = camera.page
    for tab in page.locator("#tabs a").all_inner_texts()[1:]:
        open_tab(page, tab)
        camera.look_with_dialogs(tab, "#panel")
    open_tab(page, "People")
    press(page, "priya-nair")
    camera.look_at_dialog("priya-nair")
    assert not camera.clipped


def test_the_keyboard_help_and_the_sign_in_form(camera):
    camera.page.keyboard.press("?")
    camera.look_at_dialog("Keyboard shortcuts")
    open_tab(camera.page, "Settings")
    with camera.page.expect_event("load"):
        press(camera.page, "Sign out")
    camera.page.evaluate(COUNT_REQUESTS)
    camera.dialog.get_by_label("Token").fill("wrong")
    camera.look_at_dialog("Sign in to smegmesh", then="Sign in")
    camera.dialog.get_by_role("alert").wait_for()
    camera.look("dialog wrong token")
    assert not camera.clipped


def test_the_dialogs_of_a_selection(camera):
    for machine in (OTHER, "nas", "phone"):
        row(camera.page, machine).get_by_role("checkbox").click()
    camera.look_with_dialogs("selection", "#selection")
    press(camera.page, "Forget…")
    press(camera.page, "Forget")
    camera.look_at_dialog("Forgot 0 of 3 machines")
    assert not camera.clipped


@pytest.mark.filterwarnings("ignore:subprocess .* is still running:ResourceWarning")  # The server of codes.
def test_codes_tokens_files_and_commands(camera):
    page, dialog = camera.page, camera.dialog
    page.locator("#invite").click()
    press(page, "Invite")
    camera.look_at_dialog("Run this on the new machine")

    open_tab(page, "People")
    page.get_by_role("row", name=OTHER).filter(has_not_text="priya").get_by_text("Invite…").click()
    dialog.get_by_text("Several machines").click()
    dialog.get_by_label("Type").select_option("10")
    camera.look_at_dialog("Invite a machine for bo", then="Invite", name="invite unfolded")
    camera.look_at_dialog("Token for bo")

    page.locator("#add-phone").click()
    dialog.get_by_label("Device name").fill("phone-of-the-night-shift")
    dialog.get_by_label("Spare peer").select_option(label="nas")
    for summary in dialog.locator("summary").all():
        summary.click()
    camera.look_at_dialog("Add a phone", then="Add", name="add a phone unfolded")
    dialog.get_by_role("heading", name="was added").wait_for()
    assert dialog.evaluate("(dialog) => dialog.scrollTop") == 0, "the heading says which tunnel the QR code is for"
    camera.look_at_dialog("was added", then="Show the spare tunnel", name="device file")
    camera.look_at_dialog("The spare tunnel")

    open_tab(page, "Machines")
    choose(page, OTHER)
    press(page, "Rename…")
    dialog.locator("[name=name]").fill("workstation-downstairs")
    press(page, "Show the command")
    camera.look_at_dialog(f"Run this on {OTHER}")
    assert not camera.clipped


def test_questions_and_warnings(camera):
    page, dialog = camera.page, camera.dialog
    open_tab(page, "DNS")
    for name, heading in (("git.web", "Did you mean"), ("shop", "Replace it?")):
        page.get_by_placeholder("wiki").fill(name)
        page.locator("#panel [name=target]").select_option(label="ada")
        press(page, "Add")
        camera.look_at_dialog(heading)

    # Only the layout matters here, so one warning serves two dialogs.
    warnings = [{"message": f"{OTHER} needs a new file for this", "hint": f"run `smeg-cli device renew home {OTHER}`"}]
    page.route("**/shares/preview?*", lambda route: route.fulfill(json=route.fetch().json() | {"warnings": warnings}))
    open_tab(page, "Routes")
    page.locator("#panel [name=network]").fill("172.29.77.0/24")
    press(page, "Share from ada")
    camera.look_at_dialog("the right machine")

    open_tab(page, "Machines")
    choose(page, OTHER)
    page.route("**/grants", lambda route: route.fulfill(json=with_advice(route.fetch().json() | {"delivered": False})))
    press(page, "Tags and permissions…")
    dialog.locator("[name=tags]").fill("server, backup")
    press(page, "Save")
    camera.look_at_dialog("Not yet in force")

    page.evaluate("async (all) => (await import('./access.js')).finish(() => {}, 'It was changed', all)", warnings)
    camera.look_at_dialog("It was changed")
    assert not camera.clipped


def test_the_alerts_of_a_webhook(camera):
    camera.page.route("**/notify*", lambda route: route.fulfill(json={"webhooks": [WEBHOOK]}))
    open_tab(camera.page, "Settings")
    camera.look_with_dialogs("alerts", "[aria-label=Alerts]")
    assert not camera.clipped


def test_the_previews_of_rules(camera, home):
    ada, _ = home
    page = camera.page

    def apply_elsewhere(text):
        ada.does("rules", "apply", "-", "--yes", "--replace", input=text)

    open_rules(page)
    tested = f"allow: [{{from: tag:server, to: ada}}]\ntests: [{{from: {OTHER}, to: ada, port: 22, reach: yes}}]\n"
    rules_text(page).fill(tested)
    press(page, "Apply")
    camera.look_at_dialog("Apply these rules?", then="Apply")
    page.get_by_text("Version 1 by ada").wait_for()
    camera.look("rules in force")
    press(page, "Remove all rules")
    camera.look_at_dialog("Allow all traffic?")

    rules_text(page).fill("allow: [{from: tablet, to: ada}]\n")
    apply_elsewhere(f"{tested}# changed by a colleague, with a remark that is longer than a phone is wide\n")
    page.get_by_text("Version 2 by ada").first.wait_for()
    press(page, "Apply")
    camera.dialog.wait_for()
    press(page, "Apply")
    camera.look_at_dialog("Replace the other change?", then="Replace")
    page.get_by_text("Version 3 by ada").wait_for()
    press(page, "Undo")
    camera.dialog.get_by_text("Show the previous rules").click()
    camera.look_at_dialog("Return to the previous rules?")

    ada.does("revoke", OTHER, "--tag", "server")
    press(page, "Undo")
    camera.look_at_dialog("The previous rules no longer fit the mesh")

    ada.does("evict", "tablet", "--yes")
    ada.does("device", "add", "home", "tablet", "--peer", "ada")
    press(page, "Rebind tablet…")
    camera.look_at_dialog("to whoever has that name now?", name="rebind")
    assert not camera.clipped
