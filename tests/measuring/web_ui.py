"""Measures the bytes that Chromium and smeg-api exchange, with the HTTP headers of both directions.

The daemon has prepared answers, in which every member's counters, ages and round-trip time change at each refresh. The
browser's clock is moved on, so that five minutes pass quickly.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from unittest.mock import patch

from smeg.api.serving import Connection
from smeg.commands.devices import ASK_PEER
from smeg.commands.member_report import MEMBER_REPORT
from tests.api.api_service import api_service
from tests.api.canned_meshes import team
from tests.conftest import CHROMIUM
from tests.helpers.canned_daemon import Answer, CannedDaemon, canned_daemon

REFRESH_SECONDS = 5
REFRESHES = 61
"""Five minutes, in which the members are asked for their problems several times."""
INSTRUMENTS = """{
  const plain = fetch;
  window.unanswered = 0;
  window.fetch = (...request) => (unanswered++, plain(...request).finally(() => unanswered--));
  const now = Date.now;
  let ahead = 0;
  Date.now = () => now() + ahead;
  window.refreshAfter = (seconds) => {
    ahead += 1000 * seconds;
    document.dispatchEvent(new Event("visibilitychange"));
  };
}"""


def measure(members: int) -> Iterator[tuple[str, str]]:
    from playwright.sync_api import sync_playwright

    sizes: list[int] = []

    class Counted(Connection):
        def connection_made(self, transport: Any) -> None:
            write = transport.write

            def write_counted(data: bytes) -> None:
                sizes.append(len(data))
                write(data)

            transport.write = write_counted
            super().connection_made(transport)

        def data_received(self, data: bytes) -> None:
            sizes.append(len(data))
            super().data_received(data)

    with (
        TemporaryDirectory() as folder,
        canned_daemon(Path(folder, "run", "control.sock")) as daemon,
        patch("smeg.api.serving.Connection", Counted),
        patch("smeg.api.guard.RATE", 10_000),
        api_service(daemon.path) as api,
        sync_playwright() as playwright,
    ):
        _serve_busy_mesh(daemon, members)
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=["--no-sandbox"])
        page = browser.new_page(reduced_motion="reduce", viewport={"width": 390, "height": 500})
        page.add_init_script(INSTRUMENTS)

        def settle() -> None:
            page.wait_for_selector("#live.good", state="attached")
            for _ in range(2000):
                counted = len(sizes)
                page.wait_for_timeout(20)
                if not page.evaluate("unanswered") and counted == len(sizes):
                    return
            raise TimeoutError("the page's requests do not end")

        def load() -> str:
            page.goto("about:blank")
            sizes.clear()
            page.goto(f"{api.url}/#token={api.token}")
            page.get_by_text(re.compile(r"\d\d healthy")).wait_for()
            settle()
            return f"{sum(sizes) / 1e3:.1f} kB"

        yield "the first load", load()
        yield "a reload", load()
        page.add_init_script("sessionStorage.clear()")
        yield "a load in a new tab", load()

        sizes.clear()
        for _ in range(REFRESHES):
            with page.expect_response("**/members"):
                page.evaluate(f"refreshAfter({REFRESH_SECONDS})")
            settle()
        hours = REFRESHES * REFRESH_SECONDS / 3600
        yield "an open tab", f"{sum(sizes) / hours / 1e6:.1f} MB an hour"
        browser.close()


def _serve_busy_mesh(daemon: CannedDaemon, members: int) -> None:
    mesh = team(members).as_admin()
    rows, chance = mesh.members["home"], mesh.chance
    for row in chance.choices(rows, k=200):
        mesh.happened(chance.choice(("back", "pruned")), "home", row["name"])
    mesh.serve(daemon)
    by_id = {row["node"]: row for row in rows}
    daemon.answers["show"] = lambda said: {"mesh": {"name": "home", "id": said["mesh"]}, "member": by_id[said["name"]]}
    healthy: dict[str, Any] = {"problems": [], "notes": [], "exits": [], "path": None}
    daemon.answers[MEMBER_REPORT.name] = healthy
    daemon.answers[ASK_PEER.name] = {"result": healthy}
    with_new_counters = daemon.answers["members"]
    assert callable(with_new_counters)

    def with_new_ages(said: Mapping[str, Any]) -> Answer:
        for row in rows:
            row["handshake_age"] = round((row["handshake_age"] + chance.uniform(4.9, 5.3)) % 120, 1)
            row["path_age"] = row.get("path_age", chance.randrange(90_000)) + REFRESH_SECONDS
            row["preshared_key_age"] = row.get("preshared_key_age", chance.randrange(3600)) + REFRESH_SECONDS
            row["round_trip_ms"] = round(chance.uniform(5, 80), 2)
        return with_new_counters(said)

    daemon.answers["members"] = with_new_ages
