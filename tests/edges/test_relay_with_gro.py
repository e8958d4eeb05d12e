"""The kernel relays packets that GRO has merged, unless they may be for different receivers.

The sender makes the batches itself (UDP_SEGMENT), so the test knows what is in each. They reach the relay as a whole,
or one by one, to be joined by its device. They leave it one by one, as on a wire.
"""

import json
import sys
from collections import Counter

import pytest

from tests.edges.nft_runs import PATIENT, TOP
from tests.helpers.left_out import need
from tests.helpers.nodes import make_world, need_rewriting, wait_for

pytestmark = pytest.mark.slow

SIZE = 1000
TO_FIRST, TO_SECOND, TO_RELAY = 1, 2, 3
"""Session numbers."""
RULES = f"""
import sys
sys.path.insert(0, {str(TOP)!r})
{PATIENT}
from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard import relay_rules
from smeg.edges.wireguard.relay_offload import RelayOffload
from smeg.model.tunnels.flow import Flow

sender, *receivers = (Endpoint(host, 40000) for host in sys.argv[2:])
relay_rules.SUSPENSION_MILLISECONDS = int(sys.argv[1])
rules = RelayOffload(40000)
for line in sys.stdin:
    flows = {{Flow(sender, session, to, {SIZE} * (session == int(line))) for session, to in enumerate(receivers, 1)}}
    print(rules.set(flows) == flows or rules.problem, flush=True)
"""
"""Reads the session that has the transfer."""
ENDPOINT = """
import json, socket, sys
port = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM)
port.bind(("", 40000))
port.setblocking(False)
for line in sys.stdin:
    if packets := [bytes([4, 0, 0, 0, session, 0, 0, 0]).ljust(size) for session, size in json.loads(line)]:
        port.setsockopt(socket.SOL_UDP, 103, len(packets[0]))
        port.sendto(b"".join(packets), (sys.argv[1], 40000))
    arrived = []
    try:
        while packet := port.recv(9000):
            arrived.append(packet[4])
    except BlockingIOError:
        print(json.dumps(arrived), flush=True)
"""
"""Reads a batch to send to the relay, and prints the sessions of the packets that have arrived."""


def talk(process, line):
    process.stdin.write(f"{line}\n".encode())
    process.stdin.flush()
    return process.stdout.readline().decode().strip()


class Relay:
    def __init__(self, world, family, joins, mixed_milliseconds=600_000):
        need("nft", "ethtool")
        hosts = {name: world.host(name) for name in ("relay", "sender", "first", "second")}
        relay = hosts["relay"]
        need_rewriting(relay)
        relay.run(["ethtool", "-K", "eth0", "tx-udp-segmentation", "off", "tx-gso-list", "off"])
        if joins:
            world.run(["ethtool", "-K", relay.link, "tso", "off", "tx-udp-segmentation", "off"]).check_returncode()
            relay.run(["ethtool", "-K", "eth0", "gro", "on", "rx-gro-list", "on"])
        argv = [sys.executable, "-IS", "-c", ENDPOINT, str(relay.address(family))]
        self.ends = {name: host.converse(argv) for name, host in hosts.items()}
        assert all(talk(end, []) == "[]" for end in self.ends.values())
        others = [str(host.address(family)) for host in hosts.values() if host is not relay]
        self.rules = relay.converse([sys.executable, "-c", RULES, str(mixed_milliseconds), *others])
        self.transfer(TO_FIRST)

    def transfer(self, session):
        assert talk(self.rules, session) == "True"

    def reached(self, *packets):
        """The host at which all packets of a batch arrive. Each is given by its session and its size."""
        talk(self.ends["sender"], json.dumps(packets))
        arrived = Counter()

        def all_arrived():
            arrived.update(name for name, end in self.ends.items() for _ in json.loads(talk(end, [])))
            return arrived.total() == len(packets)

        wait_for("all packets arrive", all_arrived, 10)
        (name,) = arrived
        return name


def full(session, count):
    return [(session, SIZE)] * count


@pytest.fixture
def own_world():
    with make_world() as world:
        yield world


FAMILIES = pytest.mark.parametrize("family", [4, pytest.param(6, marks=pytest.mark.long)])


@FAMILIES
def test_a_batch_from_a_device_that_joins_nothing_is_for_one_receiver(own_world, family):
    relay = Relay(own_world, family, joins=False)
    assert relay.reached(*full(TO_FIRST, 40), (TO_FIRST, 300)) == "first"
    assert relay.reached(*[(TO_SECOND, 112)] * 9) == "second"
    assert relay.reached(*full(TO_RELAY, 3)) == "relay"


@FAMILIES
def test_of_gro_packets_the_kernel_takes_only_those_of_a_sole_transfer(own_world, family):
    relay = Relay(own_world, family, joins=True)
    assert [relay.reached(*full(TO_FIRST, count)) for count in (1, 2, 40)] == ["first"] * 3
    assert relay.reached((TO_SECOND, 112)) == "second", "too short for two"
    assert relay.reached(*full(TO_FIRST, 40), (TO_SECOND, 128)) == "relay", "a ping hides at the end"
    assert relay.reached((TO_FIRST, 64), (TO_SECOND, 64)) == "relay"
    assert relay.reached((TO_SECOND, SIZE - 16)) == "relay"
    assert relay.reached(*full(TO_FIRST, 5)) == "first", "smaller packets for others do not slow it"

    assert relay.reached(*full(TO_SECOND, 2), *full(TO_FIRST, 2)) == "relay"
    assert relay.reached(*full(TO_FIRST, 2), *full(TO_SECOND, 2)) == "relay", "the sender is busy with two"
    relay.transfer(TO_SECOND)
    assert relay.reached(*full(TO_SECOND, 5)) == "second", "at once"
    assert relay.reached(*full(TO_RELAY, 1)) == "relay"
    assert relay.reached(*full(TO_SECOND, 2), *full(TO_RELAY, 2)) == "relay", "it is busy with the relay itself"


def test_the_kernel_takes_a_transfer_again_when_the_other_one_has_ended(own_world):
    relay = Relay(own_world, 4, joins=True, mixed_milliseconds=100)
    assert relay.reached(*full(TO_SECOND, 2)) == "relay"
    wait_for("the kernel takes it", lambda: relay.reached(*full(TO_FIRST, 2)) == "first", 10)
