"""The log tells when the daemon ran, and what people have changed."""

import json

from smeg import __version__
from tests.helpers.loopback import daemon_factory


def test_the_log_has_the_start_each_change_and_the_stop(tmp_path):
    with daemon_factory() as make:
        daemon = make(tmp_path / "one", logLevel="info", logFormat="json")
        daemon.start()
        daemon.ask("new-mesh", name="home")
        token_id = daemon.ask("invite", mesh="home", uses=9)["id"]
        daemon.ask("cancel-token", mesh="home", token=token_id)
        for _ in range(2):
            daemon.ask("grant", mesh="home", node="one", tags=["server"])
        daemon.refuses("evict", "home", "nobody")
        assert daemon.stop() == 0
        lines = list(map(json.loads, daemon.log().splitlines()))
    assert (lines[0]["event"], lines[0]["version"], lines[-1]["event"]) == ("starting", __version__, "stopped")
    _, invited, cancelled, granted = (line for line in lines if line["event"] == "changed")
    assert (invited["uses"], invited["token_id"], cancelled["token_id"]) == (9, token_id, token_id)
    assert (granted["command"], granted["node"], granted["tags"]) == ("grant", "one", ["server"])
    assert [line["command"] for line in lines if line["event"] == "command failed"] == ["evict"]
