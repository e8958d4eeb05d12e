"""The API's preview of rules names the connections that they would end, as `rules diff` does."""

import pytest
from fastapi import Request

from smeg.api.rules import diff_rules
from smeg.model.host_setup.connection_log import ConnectionLog
from tests.acl.test_logged_connections import Desk
from tests.mesh.worlds import quick_mesh

pytestmark = pytest.mark.slow


def test_a_connection_that_was_just_used_is_named():
    world = quick_mesh(1, 3)
    world.run(5.0)
    desk = Desk(world)
    desk.logs["host2"] = ConnectionLog((desk.attempt("host3", 80), desk.attempt("host3", 81)), covers=60)
    request = Request({"type": "http", "client": ("127.0.0.1", 40000), "server": ("127.0.0.1", 51880)})
    answer = diff_rules(desk, {"mesh": "demo", "text": "allow: [{from: host3, to: host2, ports: 80}]"}, request)
    broken = [each["text"] for each in answer["remarks"] if each["label"] == "would break"]
    assert broken == ["host3 to host2 81/tcp, last used 5s ago"]
