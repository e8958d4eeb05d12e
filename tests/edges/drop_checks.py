"""Checks that the counters in the kernel reveal whose answers a firewall drops. They run as in `keeper_checks.py`.
The polls follow each other in virtual time."""

import os
import socket
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import partial
from ipaddress import ip_network
from itertools import count
from pathlib import Path

from actors.host.edges.counter_check import IDLE_POLL_SECONDS, CounterCheck
from actors.host.outcome import Outcome
from scenarios.real.sysctls import add_namespace
from smeg.acl.nft_table import closed_filter
from smeg.edges.netlink.host_watch import NftablesWatch
from smeg.model.host_setup.nft_text import table_body
from smeg.model.routes.local_shares import LocalShares
from smeg.model.routes.shares import Share
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.edges.keeper_checks import NETWORKS, Keeper, sh
from tests.host.hosts import HOME, Case

_MACHINES = f"""{NETWORKS}
{add_namespace("member")}; ip link add member up master smeg-home type veth peer eth0 netns member
{add_namespace("office")}; ip link add office up master lan type veth peer eth0 netns office
ip -n member link set eth0 up; ip -n office link set eth0 up
ip address add fd0a::1/64 dev smeg-home nodad; ip route add 2001:db8:100::/40 dev smeg-home
ip address add fe80::1/64 dev smeg-home nodad; ip address add fe80::1/64 dev lan nodad
for each in 10.7.0.2/16 100.72.3.20 100.72.4.20; do ip -n member address add $each dev eth0; done
for each in fd0a::2/64 2001:db8:103::20 2001:db8:104::20; do ip -n member address add $each dev eth0 nodad; done
for each in 192.168.1.20/24 192.168.1.200/24; do ip -n office address add $each dev eth0; done
for each in 2001:db8:1::20/64 2001:db8:1:0:8000::20/64; do ip -n office address add $each dev eth0 nodad; done
ip -n member route add default via 10.7.0.1 onlink dev eth0; ip -n member route add default via fd0a::1
ip -n office route add default via 192.168.1.1; ip -n office route add default via 2001:db8:1::1
"""
# Adjacent subnets within a wider one, and enough of them to need several netlink messages.
_REMOTE = (
    ip_network("100.64.0.0/10"),
    *ip_network("100.72.0.0/16").subnets(8),
    *ip_network("2001:db8:100::/40").subnets(8),
)
_CASE = Case(
    shared=LocalShares(
        (Share(ip_network("192.168.1.0/25"), "oslo"), Share(ip_network("192.168.1.128/25"), "oslo")),
        dict.fromkeys(ip_network("2001:db8:1::/64").subnets(), True),
    ),
    meshes=(replace(HOME, remote_subnets=_REMOTE, offered_subnets=_REMOTE, served=_REMOTE),),
)
_POLLS = 3
_OF_HOST = "100.72.3.20 100.72.4.20 2001:db8:103::20 2001:db8:104::20"
_OF_MEMBER = "-I 10.7.0.2 192.168.1.20", "-I 10.7.0.2 192.168.1.200", *(
    f"-I fd0a::2 2001:db8:1:0:{each}::20" for each in (0, 8000)
)  # fmt: skip
_PINGS = (*(f"ping {each}" for each in _OF_HOST.split()), *(f"ip netns exec member ping {each}" for each in _OF_MEMBER))


class _Host:
    """A subnet router that also uses other members' subnets."""

    def __init__(self, keeper: Keeper) -> None:
        sh(_MACHINES)
        applied = keeper.set_up(_CASE)
        self._counters = CounterCheck()
        self._counters.host_checked(Outcome(*_CASE.planned(), applied))
        self._times = count(step=IDLE_POLL_SECONDS)
        sh("\n".join(f"{each} -qc1 -w60" for each in _PINGS))  # With the neighbours known, answers come at once.
        self._poll()

    def problems(self, *more_pings: str) -> list[str]:
        pings = "".join(f"{each} -qc1 -W0.01 & " for each in (*_PINGS, *more_pings))
        return self.problems_of(lambda: sh(f"{pings} wait"))

    def problems_of(self, traffic: Callable[[], object]) -> list[str]:
        for _ in range(_POLLS):
            traffic()
            self._poll()
        return [f"{each.code}: {each.message}" for each in self._counters.problems]

    def _poll(self) -> None:
        self._counters.act(Schedule(next(self._times)))


def _drop_answers(table: str, priority: int) -> None:
    rules = """
        ct direction reply ip saddr { 100.72.3.0/24, 192.168.1.128/25 } drop
        ct direction reply ip6 saddr { 2001:db8:104::/48, 2001:db8:1::/65 } drop"""
    hooks = ("input", "forward")
    chains = "".join(f"chain at_{each} {{ type filter hook {each} priority {priority}; {rules}\n}}\n" for each in hooks)
    sh(f"nft 'table inet {table} {{\n{chains}}}'")


def the_subnets_whose_answers_another_firewall_drops_are_named(folder: Path) -> None:
    with closing(Keeper(folder)) as keeper:
        host = _Host(keeper)
        for priority in (0, 100):
            _drop_answers("other", priority)
            assert host.problems() == [
                "forwarding-dropped: another firewall drops the answers from 192.168.1.128/25, 2001:db8:1::/65 that "
                "this host forwards for members",
                "own-traffic-dropped: another firewall drops the answers from 100.72.3.0/24, 2001:db8:104::/48 to "
                "this host",
            ]
            sh("nft delete table inet other")
            assert host.problems() == []

        with closing(NftablesWatch()) as tables:
            keeper.set_up(_CASE)
            assert not tables.take_changed(), "the counts are no damage to repair"


def no_subnet_is_named_for_silence_nat_or_the_access_rules(folder: Path) -> None:
    with closing(Keeper(folder)) as keeper:
        host = _Host(keeper)
        _drop_answers("smeg-home", -7)
        # The member rejects the packets for one subnet, and is silent for another. A firewall drops its ICMP errors,
        # and so makes the daemon look at each subnet. This host reaches a third one by destination NAT.
        sh("""
            for each in 100.72.5.20 100.72.6.20 100.72.7.20; do ip -n member address add $each dev eth0; done
            for each in 100.72.5.20 100.72.6.20 100.72.7.20; do ping -qc1 -w60 $each; done
            ip netns exec member nft 'table ip router { chain in { type filter hook input priority 0
                ip daddr 100.72.5.20 reject; ip daddr 100.72.6.20 drop; }; }'
            nft 'table ip other {
                chain errors { type filter hook input priority 0; icmp type destination-unreachable drop; }
                chain service { type nat hook output priority -100; ip daddr 10.7.9.9 dnat to 100.72.7.20; }; }'
            ping -qc1 -w60 10.7.9.9""")
        assert host.problems("ping 100.72.5.20", "ping 100.72.6.20", "ping 10.7.9.9") == []


def _socket_of_member(family: socket.AddressFamily) -> socket.socket:
    with open("/proc/self/ns/net") as own, open("/run/netns/member") as member:
        os.setns(member, os.CLONE_NEWNET)
        made = socket.socket(family)
        os.setns(own, os.CLONE_NEWNET)
    return made


def _connect_twice(stack: ExitStack) -> list[socket.socket]:
    """Both ends of two new TCP connections from the member to this host, one for each IP version."""
    ends = []
    for family, address in ((socket.AF_INET, "10.7.0.1"), (socket.AF_INET6, "fd0a::1")):
        with socket.create_server((address, 0), family=family) as server:
            client = stack.enter_context(_socket_of_member(family))
            client.settimeout(60)
            client.connect(server.getsockname())
            ends += [client, stack.enter_context(server.accept()[0])]
    return ends


def a_new_rule_is_reported_unless_established_connections_still_pass(folder: Path) -> None:
    with closing(Keeper(folder)) as keeper, ExitStack() as stack:
        host = _Host(keeper)
        # After a loss, TCP may send nothing new. So each poll has its own connections.
        unused = [_connect_twice(stack) for _ in range(3 * _POLLS)]
        assert host.problems_of(partial(_use_next, unused)) == []

        def use_old_and_try_new() -> None:
            _use_next(unused)
            for family, address in ((socket.AF_INET, "10.7.0.1"), (socket.AF_INET6, "fd0a::1")):
                client = stack.enter_context(_socket_of_member(family))
                client.setblocking(False)
                client.connect_ex((address, 9))

        sh("nft 'table inet other { chain late { type filter hook input priority 0; tcp dport 9 drop; }; }'")
        assert host.problems_of(use_old_and_try_new) == []
        sh("nft add rule inet other late meta l4proto tcp drop")
        expected = "members-dropped: another firewall drops the IPv4 and IPv6 requests of members to this host"
        assert host.problems_of(use_old_and_try_new) == [expected]


def _use_next(unused: list[list[socket.socket]]) -> None:
    for end in unused.pop():
        end.send(b"x")


def no_other_firewall_is_blamed_for_the_table_of_the_access_rules(folder: Path) -> None:
    with closing(Keeper(folder)) as keeper:
        host = _Host(keeper)
        sh(f"nft 'table inet smeg-home {{\n{table_body(closed_filter(['smeg-home']))}}}'")
        assert host.problems("ip netns exec member ping 10.7.0.1", "ip netns exec member ping fd0a::1") == []


DROP_CHECKS = (
    a_new_rule_is_reported_unless_established_connections_still_pass,
    no_other_firewall_is_blamed_for_the_table_of_the_access_rules,
    the_subnets_whose_answers_another_firewall_drops_are_named,
    no_subnet_is_named_for_silence_nat_or_the_access_rules,
)
