"""The picture on the web page stays whole while banners and members come and go."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.api.api_service import api_service
from tests.api.canned_meshes import Meshes, node_id
from tests.api.pages import open_tab, opened, until
from tests.helpers.canned_daemon import canned_daemon

if TYPE_CHECKING:
    from playwright.sync_api import Browser

pytestmark = pytest.mark.long

IS_WHOLE = """(() => {
  const canvas = document.querySelector("#graph");
  const { width, height } = canvas;
  const isEmpty = (...box) => canvas.getContext("2d").getImageData(...box).data.every((value) => !value);
  return height > 150 && !isEmpty(0, 0, width, height) && isEmpty(0, 0, width, 1) && isEmpty(0, height - 1, width, 1);
})()"""
"""Whether something is drawn, and nothing touches the upper or the lower edge."""


@pytest.mark.parametrize("is_zoomed", [False, True])
def test_the_circle_is_not_cut_off(browser: Browser, tmp_path: Path, is_zoomed: bool) -> None:
    made = Meshes()
    made.add("home", "gate", own=True, leader=True)
    others = [made.add("home", f"laptop-{number}") for number in range(12)]
    problems: list[dict[str, str]] = [{"code": "first", "message": "the first problem", "hint": ""}]
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon, api_service(daemon.path) as api:
        made.serve(daemon, problems)
        with opened(browser, api) as page:
            open_tab(page, "Map")
            until(page, IS_WHOLE)
            if is_zoomed:
                page.get_by_role("button", name="Zoom out").click()
                page.get_by_role("button", name="Zoom in").click()
            else:
                # The circle grows, although it has the same members.
                for other in others:
                    other |= {"role": "client", "via": [{"node": node_id("gate"), "name": "gate"}]}
            problems += [{"code": "more", "message": f"problem {number}", "hint": "fix it"} for number in range(12)]
            made.happened("problem", "home")
            page.get_by_text("problem 11").wait_for()
            page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))")
            until(page, IS_WHOLE)
