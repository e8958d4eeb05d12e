"""Links and sign-ins expire, as a browser at the mesh address sees it. A phone with real WireGuard has the browser."""

import sys

import pytest

from smeg.api.sign_ins import LINK_SECONDS, SIGN_IN_SECONDS
from tests.api.pages import browser_on, row
from tests.api.remote_browsers import Home, open_in

pytestmark = pytest.mark.long

WITH_CLOCK = """
import pathlib, sys, time, types
from smeg.api import main
ahead = pathlib.Path(sys.argv.pop(1))
main.time = types.SimpleNamespace(time=lambda: time.time() + int(ahead.read_text() or 0))
main.main()
"""
"""smeg-api, with a clock that is ahead by the seconds in a file."""


def test_a_link_and_a_sign_in_expire_and_a_link_outlasts_a_failed_request(world, chromium, tmp_path):
    ahead = tmp_path / "ahead"
    ahead.write_text("0")
    home = Home(world, api=(sys.executable, "-c", WITH_CLOCK, str(ahead)))
    with browser_on(home.phone.host, chromium, tmp_path) as browser:
        link = home.link()
        ahead.write_text(str(LINK_SECONDS))
        page = open_in(browser.new_context(reduced_motion="reduce"), link)
        page.get_by_role("dialog").get_by_text("has expired").wait_for()
        assert home.as_owner("GET", "/web")["sign_ins"] == []

        page.route("**/sign-in", lambda route: route.abort())
        page.goto(home.link())
        page.locator("#live.bad").wait_for()
        assert not page.get_by_role("dialog").is_visible()
        page.unroute("**/sign-in")
        row(page, "phone").wait_for()

        ahead.write_text(str(2 * SIGN_IN_SECONDS))
        page.get_by_text("sign-in has ended").wait_for()
        assert "server.home" not in page.content()
