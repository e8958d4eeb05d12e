"""The kernel relays packets that GRO has merged. Without a splitter, it leaves those that may be for several hosts.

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
import select, sys, threading
sys.path.insert(0, {str(TOP)!r})
{PATIENT}
from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard import relay_rules
from smeg.edges.wireguard.relay_offload import RelayOffload
from smeg.edges.wireguard.splitter import Splitter
from smeg.model.tunnels.flow import Flow

sender, *receivers = (Endpoint(host, 40000) for host in sys.argv[3:])
relay_rules.SUSPENSION_MILLISECONDS = int(sys.argv[1])
splitter = Splitter(40000) if sys.argv[2] == "True" else None
rules = RelayOffload(40000, splitter)

def deliver():
    while select.select(splitter.descriptors, [], []):
        splitter.deliver_leftovers()

if splitter:
    threading.Thread(target=deliver, daemon=True).start()
for line in sys.stdin:
    flows = {{Flow(sender, session, to, {SIZE} * (session == int(line))) for session, to in enumerate(receivers, 1)}}
    print(rules.set(flows) == flows, *[rules.problem.code] if rules.problem else [], flush=True)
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
    def __init__(self, world, family, joins, mixed_milliseconds=600_000, splits=False):
        need("nft", "ethtool")
        self.hosts = hosts = {name: world.host(name) for name in ("relay", "sender", "first", "second")}
        self.host = relay = hosts["relay"]
        need_rewriting(relay)
        relay.run(["ethtool", "-K", "eth0", "tx-udp-segmentation", "off", "tx-gso-list", "off"])
        if joins:
            world.run(["ethtool", "-K", relay.link, "tso", "off", "tx-udp-segmentation", "off"]).check_returncode()
            relay.run(["ethtool", "-K", "eth0", "gro", "on", "rx-gro-list", "on"])
        argv = [sys.executable, "-IS", "-c", ENDPOINT, str(relay.address(family))]
        self.ends = {name: host.converse(argv) for name, host in hosts.items()}
        assert all(talk(end, []) == "[]" for end in self.ends.values())
        others = [str(host.address(family)) for host in hosts.values() if host is not relay]
        self.program = [sys.executable, "-c", RULES, str(mixed_milliseconds), str(splits), *others]
        self.rules = relay.converse(self.program)
        self.transfer(TO_FIRST)

    def restart(self, script):
        """End the program that has loaded the rules, and run another."""
        self.rules.communicate()
        python, option, _, *arguments = self.program
        self.rules = self.host.converse([python, option, script, *arguments])
        self.transfer(TO_FIRST)

    def transfer(self, session):
        assert talk(self.rules, session) == "True"

    def reached(self, *packets):
        """The host at which all packets of a batch arrive. Each is given by its session and its size."""
        (name,) = self.arrivals(*packets)
        return name

    def arrivals(self, *packets):
        """How many packets of a batch arrive at each host."""
        talk(self.ends["sender"], json.dumps(packets))
        arrived = Counter()

        def all_arrived():
            arrived.update(name for name, end in self.ends.items() for _ in json.loads(talk(end, [])))
            return arrived.total() == len(packets)

        wait_for("all packets arrive", all_arrived, 10)
        return arrived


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
def test_without_a_splitter_the_kernel_takes_only_the_batches_of_a_sole_transfer(own_world, family):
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


@pytest.mark.long
def test_the_kernel_takes_a_transfer_again_when_the_other_one_has_ended(own_world):
    relay = Relay(own_world, 4, joins=True, mixed_milliseconds=100)
    assert relay.reached(*full(TO_SECOND, 2)) == "relay"
    wait_for("the kernel takes it", lambda: relay.reached(*full(TO_FIRST, 2)) == "first", 10)


MIXED = [(TO_FIRST, SIZE), (TO_SECOND, SIZE), (TO_RELAY, SIZE)] * 5 + [(TO_RELAY, 149)]
SORTED = {"first": 5, "second": 5, "relay": 6}
NEXT_DAEMON = """
import queue, select, sys, threading
from smeg.edges.wireguard.port import open_relay_port
from smeg.edges.wireguard.relay_offload import RelayOffload

port, loads, load = open_relay_port(40000), queue.Queue(), RelayOffload.set
RelayOffload.set = lambda *arguments: loads.put(load(*arguments))

def receive():
    while select.select(port.descriptors, [], []):
        list(port.received())

threading.Thread(target=receive, daemon=True).start()
print(bool(input()), flush=True)
for line in sys.stdin:
    print(loads.get(timeout=60) and "restored", flush=True)
"""
CLOSE = "from smeg.edges.wireguard.relay_offload import RelayOffload; RelayOffload(40000).close()"


@FAMILIES
def test_each_packet_of_a_split_batch_reaches_its_receiver_and_the_splitter_goes_with_the_rules(own_world, family):
    relay = Relay(own_world, family, joins=True, splits=True)
    relay.host.run(["sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter"])
    assert relay.arrivals(*MIXED) == SORTED
    assert relay.arrivals((TO_FIRST, 64), (TO_SECOND, 64)) == {"first": 1, "second": 1}
    assert relay.reached((TO_SECOND, SIZE)) == "second"
    assert "smeg_" not in relay.host.run(["ip", "-o", "address"]).stdout

    relay.rules.communicate()
    assert relay.arrivals(*full(TO_SECOND, 2), *full(TO_FIRST, 3)) == {"first": 3, "second": 2}, "without a daemon"
    relay.host.run([sys.executable, "-c", CLOSE])
    assert "smeg" not in relay.host.run(["sh", "-c", "ip link; nft list tables"]).stdout


@pytest.mark.long
@pytest.mark.parametrize("family", [4, 6])
def test_jumbo_frames_are_split_and_those_too_large_for_the_next_link_are_left_to_the_daemon(own_world, family):
    relay = Relay(own_world, family, joins=True, splits=True)
    for host in relay.hosts.values():
        own_world.run(["ip", "link", "set", host.link, "mtu", "9000"]).check_returncode()
        host.run(["ip", "link", "set", "eth0", "mtu", "9000"])
    narrow = str(relay.hosts["second"].address(family))
    relay.host.run(["ip", "route", "add", narrow, "dev", "eth0", "mtu", "1500"])
    relay.transfer(TO_FIRST)
    assert relay.arrivals(*[(TO_FIRST, 8952), (TO_SECOND, 8952)] * 3) == {"first": 3, "relay": 3}
    assert relay.arrivals(*MIXED) == SORTED


@pytest.mark.long
def test_a_relay_that_cannot_create_a_splitter_says_so_and_forwards_a_sole_transfer(own_world):
    relay = Relay(own_world, 4, joins=True, splits=True)
    relay.host.run(["sh", "-c", "ip link delete smeg_in40000; ip link add smeg_out40000 type bridge"])
    assert talk(relay.rules, TO_FIRST) == "True slow-relay"
    assert relay.reached(*full(TO_FIRST, 40)) == "first"
    assert relay.reached(*MIXED) == "relay"


@pytest.mark.long
def test_the_port_of_the_next_daemon_delivers_leftovers_and_restores_a_damaged_splitter(own_world):
    relay = Relay(own_world, 4, joins=True, splits=True)
    relay.restart(NEXT_DAEMON)
    assert relay.arrivals(*MIXED) == SORTED
    for damage in ("delete smeg_in40000", "set smeg_out40000 down"):
        relay.host.run(["ip", "link", *damage.split()])
        assert talk(relay.rules, "") == "restored"
        assert relay.arrivals(*MIXED) == SORTED


@pytest.mark.long
def test_the_rules_for_an_old_nft_split_batches(own_world):
    relay = Relay(own_world, 4, joins=True, splits=True)
    relay.restart(RULES.replace("rules = ", "RelayOffload._nft_is_old = True\nrules = "))
    assert "chain sender-" in relay.host.run(["nft", "list", "ruleset"]).stdout
    assert relay.arrivals(*MIXED) == SORTED
