"""The picture on the web page stays whole while banners and members come and go."""

from fnmatch import fnmatch
from itertools import combinations
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.api.api_service import api_service
from tests.api.canned_meshes import Meshes, node_id, team, twenty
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
            page.get_by_text("problem 11").wait_for(state="attached")
            page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))")
            until(page, IS_WHOLE)


DRAWN_TEXTS = """() => new Promise((done) => {
  const context = document.querySelector("#graph").getContext("2d");
  const texts = new Map();
  context.fillText = (text, x, y) => {
    texts.set(text, [x, y, context.measureText(text).width]);
    CanvasRenderingContext2D.prototype.fillText.call(context, text, x, y);
  };
  context.canvas.dispatchEvent(new Event("dblclick"));
  requestAnimationFrame(() => requestAnimationFrame(() => done(Object.fromEntries(texts))));
})"""


@pytest.mark.parametrize("count", [3, 7, 12, 13, 30, 50, "bridged"])
def test_few_machines_fill_the_map_and_each_has_its_name_below_it(browser: Browser, tmp_path: Path, count) -> None:
    made = twenty() if count == "bridged" else team(count)
    names = {row["name"] for rows in made.members.values() for row in rows}
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon, api_service(daemon.path) as api:
        made.serve(daemon)
        with opened(browser, api, width=1280, height=760) as page:
            open_tab(page, "Map")
            until(page, IS_WHOLE)
            texts, canvas = page.evaluate(DRAWN_TEXTS), page.locator("#graph").bounding_box()
            page.screenshot(path=tmp_path / f"map-{count}.png")
            labels = {name: at for text, at in texts.items() for name in names if fnmatch(name, text.replace("…", "*"))}
            assert labels.keys() == names
            for (x, y, width), (other_x, other_y, other_width) in combinations(texts.values(), 2):
                assert abs(y - other_y) >= 12 or abs(x - other_x) >= (width + other_width) / 2
            columns = [x for x, _, _ in labels.values()]
            assert max(columns) - min(columns) > canvas["width"] / 2
            for name, (x, y, _) in labels.items():
                page.mouse.move(canvas["x"] + x, canvas["y"] + y - 24)
                assert name in page.locator("#tip").inner_text().split()
            assert {"direct", "relayed"} <= set(page.locator("#legend").inner_text().split())
