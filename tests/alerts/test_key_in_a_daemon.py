"""A real daemon follows the key `notify` at each reload, and shows the URL nowhere."""

import pytest

from scenarios.real.hosts import World
from tests.helpers.nodes import Node, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow


def test_a_reload_starts_and_ends_the_alerts(world: World) -> None:
    vps = Node(world.host("vps"), "dry-run", logLevel="debug", restartGrace=2)
    nas = Node(world.host("nas"), "dry-run")
    start_mesh([vps, nas], "home")
    state = vps.host.folder / "state"

    # Nothing listens on this port in the host's own network namespace.
    reloaded = vps.reconfigure(notify="http://user:sesame@127.0.0.1:8080/sesame")
    assert reloaded["changed"] == ["notify"]
    nas.stop()
    wait_for("the failure is shown", lambda: "notify-failed" in vps.problems(), 60)
    answers = [vps.call(command) for command in ("status", "events", "notify-list")]
    assert "127.0.0.1:8080" in str(answers)
    assert "sesame" not in f"{reloaded} {answers} {vps.log()}"
    assert any(state.rglob("notify.json"))

    vps.reconfigure(notify="none")
    wait_for_value("its files", lambda: list(state.rglob("notify.json")), [], 15)
    assert vps.call("notify-list") == {"webhooks": []}
    assert "notify-failed" not in vps.problems()
