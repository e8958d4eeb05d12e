"""Which pings count as use of a tunnel. The loopback interface of a namespace stands for the tunnel."""

import json
import subprocess
import sys
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from actors.gossip.edges.dial_back import DialBackAttempt
from smeg import messages as m
from smeg.edges.underlay.pings import ping_once
from smeg.edges.underlay.traffic_sample import TrafficSample
from tests.helpers.builders import MadeMesh, NodeStore, secret
from tests.helpers.nodes import GENEROUS, make_world, wait_for

pytestmark = pytest.mark.slow


def dial_back() -> None:
    mesh = MadeMesh("home")
    node, store = mesh.founder("tested"), NodeStore(mesh.id)
    store.take([*node.certificates, node.record(1).raw])
    request = m.DialBack(mesh.id, store.members[node.key], 1, "127.0.0.1", secret("dial-back"), ping_address="::1")
    with closing(DialBackAttempt(secret("own"), request, lambda endpoints, now: (), 0.0)) as attempt:
        wait_for("the ping is answered", lambda: getattr(attempt.poll(1e9), "ping_answered", False), GENEROUS)


def ping(size: int) -> None:
    subprocess.run(["ping", "-c1", f"-s{size}", "::1"], check=True, capture_output=True)


PINGS: dict[str, Callable[[], object]] = {
    "routine": dial_back,
    "doctor": lambda: ping_once("::1", GENEROUS),
    "usual": lambda: ping(56),
    "empty": lambda: ping(0),
    "short": lambda: ping(7),
}


def print_counted() -> None:
    counted = []
    with closing(TrafficSample("lo")) as sample:
        sample.take_addresses()
        for name, send in PINGS.items():
            send()
            counted += [name] if sample.take_addresses() else []
    print(json.dumps(counted))


def test_every_ping_is_traffic_except_that_of_the_routine_test_of_ports() -> None:
    program = f"from {__name__} import print_counted; print_counted()"
    with make_world() as world:
        done = world.host("one").run(["env", f"PYTHONPATH={Path(__file__).parents[3]}", sys.executable, "-c", program])
    assert json.loads(done.stdout) == ["doctor", "usual", "empty", "short"]
