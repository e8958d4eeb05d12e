"""A relay passes on packets while `nft` is running, and the kernel ends up with the newest flows."""

import os
import sys
from contextlib import closing
from queue import SimpleQueue

import pytest

from scenarios.real.hosts import HOME, World
from smeg.edges.wireguard.background_offload import BackgroundOffload
from tests.edges.nft_runs import PATIENT
from tests.helpers.nodes import GENEROUS
from tests.relay.packets import ALICE, BOB, KEYS, ONE, RELAY, TWO, answer, data, initiate

WAITING_NFT = """#!/bin/sh
[ "$1" = -f ] || exit 1
echo >began
read -r line <go-on
"""
INPUTS = f"""
own_key, alice_key, bob_key = {KEYS[RELAY], KEYS[ALICE], KEYS[BOB]}
initiation, response, for_alice, for_bob = {initiate(BOB), answer(TWO, ONE), data(ONE), data(TWO)}
"""
RELAYING = """
import os, select, socket
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard.port import WireGuardPort
from smeg.model.tunnels.interface import PeerStats
from actors.relay.core import Relay
from actors.relay.table import OFFLOAD_PACKETS
from smeg.util.schedule import Schedule

def bound(host):
    made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    made.bind((host, 51820))
    return made

def passes(packet, sender, receiver):
    sender.sendto(packet, wireguard.getsockname())
    while receiver not in select.select([*relay.descriptors, receiver], (), ())[0]:
        relay.handle(m.Readable(), 1.0)
        relay.act(Schedule(1.0))
    return receiver.recv(2000) == packet

os.mkfifo("began")
os.mkfifo("go-on")
wireguard, alice, bob = map(bound, ("127.0.0.2", "127.0.0.3", "127.0.0.4"))
ends = {alice_key: alice, bob_key: bob}
tunnels = {key: PeerStats(Endpoint(*end.getsockname()), 1.0, 0, 0) for key, end in ends.items()}
relay = Relay("home", own_key, WireGuardPort)
relay.handle(m.EndpointsRead("home", tunnels, frozenset(), 0.0), 0.0)
relay.handle(m.PortOpened("home", 51820, frozenset()), 0.0)
assert passes(initiation, alice, bob) and passes(response, bob, alice)
assert all(passes(for_bob, alice, bob) for _ in range(OFFLOAD_PACKETS))

open("began").read()
assert passes(for_alice, bob, alice) and passes(for_bob, alice, bob)
open("go-on", "w").close()
relay.close()
"""


@pytest.mark.slow
def test_packets_are_relayed_while_nft_is_running(world: World) -> None:
    relay = world.host("relay")
    program = relay.folder / "nft"
    program.write_text(WAITING_NFT)
    program.chmod(0o755)
    variables = {"PATH": f"{HOME}:{os.environ['PATH']}"}
    script = PATIENT + INPUTS + RELAYING
    done = relay.run([sys.executable, "-c", script], env=variables, timeout=GENEROUS, check=False)
    assert done.returncode == 0, done.stderr


class SlowRules:
    """Each change lasts until the test puts its outcome into `outcomes`: a problem, None or an exception."""

    def __init__(self) -> None:
        self.begun, self.outcomes, self.problem = SimpleQueue(), SimpleQueue(), None

    def set(self, flows) -> None:
        self.begun.put(flows)
        self.problem = self.outcomes.get(timeout=GENEROUS)
        if isinstance(self.problem, Exception):
            raise self.problem


def test_only_the_newest_flows_follow_a_slow_change() -> None:
    rules = SlowRules()
    with closing(BackgroundOffload(rules)) as background:
        background.set("first")
        assert rules.begun.get(timeout=GENEROUS) == "first"
        for flows in ("second", "third"):
            background.set(flows)
        rules.outcomes.put("refused")
        assert rules.begun.get(timeout=GENEROUS) == "third"
        assert background.result.problem == "refused"
        rules.outcomes.put(None)
    assert background.result.problem is None


def test_a_crash_in_the_background_reaches_the_actor() -> None:
    rules = SlowRules()
    with closing(BackgroundOffload(rules)) as background:
        background.set("flows")
        rules.begun.get(timeout=GENEROUS)
        rules.outcomes.put(KeyError("a bug"))
    with pytest.raises(KeyError, match="a bug"):
        _ = background.result
