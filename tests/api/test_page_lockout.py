"""The web UI warns before rules block the browser that applies them. A phone with real WireGuard has the browser."""

import json

import pytest

from tests.api.pages import browser_on, open_rules, press, rules_text
from tests.api.remote_browsers import Home, open_in, request
from tests.helpers.nodes import wait_for

pytestmark = pytest.mark.long

ONLY_SSH = "allow:\n  - {from: phone, to: server, ports: ssh}\n"


def test_rules_that_block_the_browser_get_a_warning_and_a_rollback(world, chromium, tmp_path):
    home = Home(world)
    token = home.sign_in()

    def lockout(text):
        url = f"{home.page}api/v2/meshes/home/rules/check"
        return json.loads(request(home.phone.host, url, token, "POST", {"text": text})[1])["lockout"]

    assert lockout(ONLY_SSH)["port"] == 51880
    assert lockout(ONLY_SSH.replace("ssh", "51880/udp"))
    assert lockout(ONLY_SSH.replace("ssh", "51880/tcp")) is None

    with browser_on(home.phone.host, chromium, tmp_path) as browser:
        page = open_in(browser.new_context(), home.link())
        page.wait_for_selector("#live.good", state="attached")
        open_rules(page)
        rules_text(page).fill(ONLY_SSH)
        press(page, "Apply")
        dialog = page.get_by_role("dialog")
        dialog.get_by_text("do not allow phone to reach TCP port 51880 on server").wait_for()
        assert dialog.get_by_label("Roll back after").is_checked()
        press(page, "Apply")
        page.get_by_text("They are rolled back after 60 s").wait_for()
        page.locator("#live").get_by_text("this browser cannot reach the web UI").wait_for()
        wait_for("they are on trial", lambda: home.server.call("rules", mesh="home")["trial_until"], 10)

        home.server.call("rules-undo", mesh="home")
        page.wait_for_selector("#live.good", state="attached")
        page.get_by_text("The rules were rolled back").wait_for()
        assert rules_text(page).input_value() == ONLY_SSH

        press(page, "Check")
        press(page, "Add a rule that keeps my access")
        page.locator("main .lockout").wait_for(state="detached")
        page.locator("main").get_by_text("What would change").wait_for()
        press(page, "Apply")
        dialog.wait_for()
        press(page, "Apply")
        press(page, "Keep")
        page.get_by_text("1 enforcing").wait_for()
        assert "{from: phone, to: server, ports: 51880/tcp}" in home.server.call("rules", mesh="home")["text"]
        assert home.status(token) == 200
