"""Nothing is clipped in any tab or dialog, on a phone or on a laptop. The screenshots are saved in build/screens."""

import re
from pathlib import Path

import pytest

from tests.api.api_service import api_service
from tests.api.pages import choose, open_tab, opened, until
from tests.helpers.loopback import daemon_factory, form_mesh

pytestmark = pytest.mark.long

FOLDER = Path(__file__).parents[2] / "build" / "screens"
OPENS_DIALOG = re.compile(r"…$|^Add a phone$")
COUNT_REQUESTS = """() => {
  const plain = fetch;
  const later = () => setTimeout(() => unanswered--, 100); // The body is read and shown meanwhile.
  window.unanswered = 0;
  window.fetch = (...request) => (unanswered++, plain(...request).finally(later));
}"""
CLIPPED = """() => {
  const found = [];
  const exempt = "input, select, textarea, pre, svg, .unseen, .skip, #chips";
  const root = document.querySelector("dialog[open]") ?? document.body;
  for (const element of [root, ...root.querySelectorAll("*")]) {
    // Fields scroll, and these others are meant to be out of sight or to scroll sideways.
    if (!element.checkVisibility() || element.closest(exempt)) continue;
    const style = getComputedStyle(element);
    const { left, right, bottom } = element.getBoundingClientRect();
    const isShortened = (one) => one && getComputedStyle(one).textOverflow === "ellipsis";
    if ([element, element.parentElement, element.parentElement.parentElement].some(isShortened)) continue;
    const mayScroll = element.matches("dialog, #panel, #table, #detail, #path, .answer");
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


@pytest.fixture(scope="module")
def api(tmp_path_factory):
    folder = tmp_path_factory.mktemp("screens")
    with daemon_factory() as make:
        ada, other = make(folder / "ada"), make(folder / "workstation-upstairs")
        ada.start()
        other.start()
        form_mesh("home", ada, other)
        ada.does("device", "add", "home", "phone", "--peer", "ada")
        ada.does("share", "192.168.1.0/24")
        ada.does("grant", other.name, "--tag", "server")
        with api_service(ada.socket) as service:
            service.ask("POST", "/api/v2/meshes/home/invites", {"owner": "priya-nair"})
            yield service


@pytest.mark.parametrize(("width", "height"), [(390, 844), (1280, 800)])
def test_nothing_is_clipped(browser, api, width, height):
    FOLDER.mkdir(parents=True, exist_ok=True)
    clipped, seen = {}, set()

    def look(name):
        page.screenshot(path=FOLDER / f"{width}-{re.sub(r'\W+', '-', name.lower()).strip('-')}.png")
        if found := page.evaluate(CLIPPED):
            clipped[name] = found

    def look_with_dialogs(name, place):
        look(name)
        for label in page.locator(f"{place} button[type=button]:visible:enabled").all_inner_texts():
            if OPENS_DIALOG.search(label) and label not in seen and label not in ("Asking…", "Path to…"):
                seen.add(label)
                page.locator(place).get_by_role("button", name=label, exact=True).first.click()
                page.locator("dialog[open]").wait_for()
                look(f"{name} {label}")
                page.evaluate("document.querySelector('dialog').close()")

    with opened(browser, api, refused=[404, 409], width=width, height=height) as page:
        page.evaluate(COUNT_REQUESTS)
        look_with_dialogs("machines", "body > header")
        for machine in ("ada", "workstation-upstairs", "phone"):
            seen.clear()
            choose(page, machine)
            page.locator("#detail h2", has_text=machine).wait_for()
            look_with_dialogs(machine, "#detail")
            page.locator("#close-detail").click()
        for tab in page.locator("#tabs a").all_inner_texts()[1:]:
            seen.clear()
            open_tab(page, tab)
            until(page, "!unanswered")
            look_with_dialogs(tab, "main")
    assert not clipped, "\n".join(f"{name}: {fault}" for name, faults in clipped.items() for fault in faults)
