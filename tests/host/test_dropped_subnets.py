"""The subnet whose answers a firewall drops is found. `tests/edges/drop_checks.py` sends real packets."""

from collections import Counter, defaultdict
from ipaddress import ip_address, ip_network
from random import Random

import pytest

from actors.host.dropped_packets import ANSWERS_TO_HOST, POINTS, DropMonitor
from actors.host.dropped_subnets import MAX_RANGES, SubnetDropMonitor, counting_sets
from smeg.util.replacing import replace
from tests.host.hosts import FAR_LAN, HOME, PUBLIC, Case

DROPPED, PASSED = 1, 2
"""How many of the points a packet reaches."""


def with_subnets(*subnets):
    return Case(meshes=(replace(HOME, offered_subnets=subnets, served=subnets),))


class Host:
    """`PUBLIC` always answers, so the totals show no flow that is dropped as a whole."""

    def __init__(self):
        self.sets, self.reads, self.now = defaultdict(Counter), 0, 0
        self.monitor = SubnetDropMonitor(self.read)
        self.monitor.set_layout(with_subnets(FAR_LAN, PUBLIC).planned()[0])

    def read(self, name):
        self.reads += 1
        return self.sets[name]

    def receive(self, *intervals):
        for packets in intervals:
            totals = Counter()
            for subnet, reached in ((PUBLIC, PASSED), *((FAR_LAN, each) for each in packets)):
                for point in list(POINTS)[:reached]:
                    totals[f"answers_in4_{point}"] += 1
                    self.sets[f"answers_in_{point}4"][subnet[0]] += 1
            self.now += 10
            self.monitor.record(totals, self.now)
        return self.monitor.dropped(self.now).get(ANSWERS_TO_HOST, [])


@pytest.mark.parametrize(
    ("intervals", "is_dropped"),
    [
        ([[DROPPED]] * 3, True),
        ([[DROPPED], [], [DROPPED], [], [DROPPED], []], True),
        ([[PASSED] * 9, [DROPPED], [DROPPED], [DROPPED]], True),
        ([[DROPPED] * 9, [DROPPED] * 9, [], []], False),
        ([[DROPPED, PASSED]] * 4, False),
        ([*[[DROPPED]] * 3, [PASSED]], False),
        ([*[[DROPPED]] * 3, *[[]] * 6], False),
    ],
)
def test_only_lasting_drops_count(intervals, is_dropped):
    assert Host().receive(*intervals) == [FAR_LAN] * is_dropped


def test_a_drop_outlasts_a_new_table_but_not_its_subnet():
    host = Host()
    host.receive(*[[DROPPED]] * 3)
    host.sets.clear()
    assert host.receive([DROPPED]) == [FAR_LAN]
    host.monitor.set_layout(with_subnets(PUBLIC).planned()[0])
    assert host.receive() == []


def test_the_sets_are_read_only_while_packets_vanish():
    host = Host()
    host.receive([PASSED], [])
    assert host.reads == 0
    host.receive([DROPPED], *[[PASSED]] * 6)
    host.reads = 0
    host.receive([PASSED])
    assert host.reads == 0


def test_a_message_names_only_a_few_subnets():
    (problem,) = DropMonitor().problems(lambda *_: (), {ANSWERS_TO_HOST: list(FAR_LAN.subnets(3))}, 0)
    assert problem.message.endswith("192.168.7.96/27, 192.168.7.128/27 and 3 more to this host")


def bounds(element):
    first, _, last = element.partition("-")
    return (ip_address(first), ip_address(last)) if last else (ip_network(first)[0], ip_network(first)[-1])


@pytest.mark.parametrize("text", ["10.7.0.0/26", "255.255.255.192/26", "2001:db8::/122"])
def test_nested_subnets_are_split_so_that_an_address_counts_for_its_narrowest(text):
    block = ip_network(text)
    for seed in range(30):
        random = Random(seed)
        subnets = {random.choice(list(block.subnets(random.randrange(7)))) for _ in range(8)}
        elements = counting_sets(with_subnets(*subnets).planned()[0])["answers_in_passed"][block.version]
        narrowest_by_element = defaultdict(set)
        for address in block:
            matches = [each for each in subnets if address in each]
            found = [each for each in elements if bounds(each)[0] <= address <= bounds(each)[1]]
            assert len(found) == bool(matches), seed
            for element in found:
                narrowest_by_element[element].add(max(matches, key=lambda each: each.prefixlen))
        assert all(len(each) == 1 for each in narrowest_by_element.values()), seed


def test_members_do_not_count_for_a_subnet_that_covers_their_mesh():
    sets = counting_sets(with_subnets(ip_network("10.0.0.0/8")).planned()[0])
    assert sets["answers_in_passed"][4] == ["10.0.0.0-10.6.255.255", "10.8.0.0-10.255.255.255"]


def test_more_subnets_add_no_rules_and_only_so_many_elements():
    few, many = with_subnets(FAR_LAN), with_subnets(*ip_network("172.16.0.0/14").subnets(10))
    assert len({case.plan().packet_path.chains.count("\n") for case in (few, many)}) == 1
    assert len(counting_sets(many.planned()[0])["answers_in_passed"][4]) == MAX_RANGES
