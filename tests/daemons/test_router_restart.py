"""With real daemons: the pings that tell a subnet router without a daemon from one without tunnels."""

import signal
import time

import pytest

from actors.routing_table.down_daemons import TAKEOVER_DELAY
from tests.daemons.providers import ECHO_SERVERS, PYTHON, TALKER, TCP_ECHO, answers_since
from tests.daemons.two_routers import PRINTER, TwoRouters
from tests.helpers.nodes import make_world, wait_for

pytestmark = pytest.mark.long


def test_a_connection_outlasts_a_slow_restart_of_its_router_and_a_stopped_router_is_left():
    with make_world() as world:
        office = TwoRouters(world)
        laptop, printer = office.laptop.host, office.printer
        printer.start([*PYTHON, ECHO_SERVERS])
        wait_for("the server listens", lambda: f":{TCP_ECHO}" in printer.run(["ss", "-ltn"]).stdout, 20)
        wait_for("the printer answers", lambda: office.answers(PRINTER[0]), 20)
        (router,) = (each for each in office.routers if each.name == office.used()[0])
        talker = laptop.start([*PYTHON, TALKER, PRINTER[0]], log=laptop.folder / "talk")

        def has_talked_after(moment):
            assert talker.running, talker.log.read_text()[-300:]
            return bool(answers_since(talker, moment))

        wait_for("the connection is open", lambda: has_talked_after(0), 20)
        router.stop(signal.SIGUSR1)
        stopped_at = time.time()
        wait_for("it works without the daemon", lambda: has_talked_after(stopped_at + 3 * TAKEOVER_DELAY), 20)
        router.start()
        started_at = time.time()
        wait_for("it works with the next daemon", lambda: has_talked_after(started_at + 2 * TAKEOVER_DELAY), 20)

        talker.kill9()
        router.stop(signal.SIGINT)
        wait_for("the other router is used", lambda: office.used()[0] != router.name, 10)
        wait_for("the printer answers again", lambda: office.answers(PRINTER[0]), 10)
