"""The sockets on the local host that stand for members whose packets go over TCP."""

import resource
import select
import socket
import struct
from contextlib import ExitStack, closing
from random import Random

import pytest

from actors.gossip.edges.wireguard_over_tcp import TunnelSockets
from smeg.edges.system.sockets import is_readable, set_receive_buffer
from smeg.messages import TcpTunnels
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.util.schedule import Schedule
from smeg.wire.payloads import MAX_PAYLOAD, PayloadKind, pack, unpack
from smeg.wire.wireguard import DATA, INITIATION

MESH, MEMBER = "mesh", bytes(32)


@pytest.mark.parametrize("now", [1.0, 10.0], ids=["while its socket lingers", "after its socket is closed"])
def test_after_the_end_of_a_tunnel_only_a_handshake_begins_another(now):
    sockets = TunnelSockets(lambda mesh, member, payload: True)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as wireguard:
        wireguard.bind((LOCALHOST, 0))
        wireguard.settimeout(60)
        sockets.set_port(MESH, wireguard.getsockname()[1])
        sockets.set_members(MESH, [MEMBER], 0.0)
        sockets.set_members(MESH, [], 0.0)
        sockets.poll(Schedule(now))
        for packet in (DATA + b"late", INITIATION + b"new"):
            sockets.receive(MESH, MEMBER, pack(PayloadKind.TUNNEL_PACKETS, (bytes(4), packet)), now)
        assert [list(report.accepted) for report in sockets.poll(Schedule(now + 10))] == [[MEMBER]]
        assert wireguard.recv(100) == INITIATION + b"new"
    sockets.close()


def test_a_tunnel_is_not_opened_when_no_descriptor_is_left():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with closing(TunnelSockets(lambda mesh, member, payload: True)) as sockets:
        sockets.set_port(MESH, 9)
        resource.setrlimit(resource.RLIMIT_NOFILE, (0, hard))
        try:
            sockets.set_members(MESH, [MEMBER], 0.0)
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
        assert not any(report.all() for report in sockets.poll(Schedule(0.0)))


class End:
    """One end of a tunnel: its sockets, and a socket that emulates its WireGuard."""

    def __init__(self, stack):
        self.sent = []
        self.sockets = stack.enter_context(closing(TunnelSockets(lambda _, __, data: self.sent.append(data) or True)))
        self.wireguard = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        self.wireguard.bind((LOCALHOST, 0))
        self.sockets.set_port(MESH, self.wireguard.getsockname()[1])
        self.tunnels = TcpTunnels(MESH)

    def report(self, now):
        self.tunnels = next(iter(self.sockets.poll(Schedule(now))), self.tunnels)
        return self.tunnels

    def send(self, packet, now):
        self.wireguard.sendto(packet, (LOCALHOST, self.report(now).all()[MEMBER]))
        assert select.select([self.sockets.descriptor], [], [], 60)[0]
        self.sockets.forward_packets(now)

    def deliver_to(self, other, now):
        payloads, self.sent = self.sent, []
        for payload in payloads:
            other.sockets.receive(MESH, MEMBER, payload, now)
        other.report(now)


@pytest.fixture
def ends():
    """The first end has chosen TCP, and the second end serves it."""
    with ExitStack() as stack:
        nas, server = End(stack), End(stack)
        nas.sockets.set_members(MESH, [MEMBER], 0.0, requesters=())
        server.sockets.set_members(MESH, [], 0.0, requesters=[MEMBER])
        nas.send(INITIATION, 0.0)
        nas.deliver_to(server, 0.0)
        server.deliver_to(nas, 0.0)
        yield nas, server


def test_a_tunnel_that_one_end_has_chosen_stays(ends):
    for sender, receiver in (ends, ends[::-1]):
        sender.send(DATA, 1.0)
        sender.deliver_to(receiver, 1.0)
        receiver.deliver_to(sender, 1.0)
    assert [(list(end.report(9.0).initiated), list(end.report(9.0).accepted)) for end in ends] == [
        ([MEMBER], []),
        ([], [MEMBER]),
    ]


@pytest.mark.parametrize("late", [1.0, 10.0], ids=["while the socket lingers", "after the socket is closed"])
def test_a_late_handshake_does_not_keep_both_ends_on_tcp(ends, late):
    nas, server = ends
    server.send(INITIATION, 0.0)
    nas.sockets.set_members(MESH, [], 0.0, requesters=())
    nas.report(late)
    server.deliver_to(nas, late)
    if nas.report(late).accepted:
        nas.send(DATA, late)
    nas.deliver_to(server, late)
    server.deliver_to(nas, late)
    assert [end.report(late).all() for end in ends] == [{}, {}]


@pytest.mark.parametrize("has_asked", [False, True])
def test_a_socket_that_has_just_ended_opens_again_only_for_a_member_that_has_asked(ends, has_asked):
    nas, server = ends
    nas.sockets.set_members(MESH, [], 0.0, requesters=[MEMBER] if has_asked else [])
    server.send(INITIATION, 1.0)
    server.deliver_to(nas, 1.0)
    assert bool(nas.report(1.0).accepted) is has_asked


UDP_SEGMENT, UDP_GRO = 103, 104


def data(session, size, filling=0):
    return (DATA + bytes([session] * 4)).ljust(size, bytes([filling]))


def forward_all(end):
    for _ in range(1000):
        if select.select([end.sockets.descriptor], [], [], 0)[0]:
            end.sockets.forward_packets(1.0)


def waiting(wireguard):
    datagrams = []
    while is_readable(wireguard, 0):
        datagrams.append(wireguard.recv(65536))
    return datagrams


@pytest.mark.parametrize("seed", range(5))
def test_batches_and_single_packets_arrive_unchanged_and_in_order(ends, seed):
    nas, server = ends
    random, sent = Random(seed), []
    set_receive_buffer(server.wireguard, 1 << 20)
    assert waiting(server.wireguard) == [INITIATION]
    proxy = LOCALHOST, nas.report(1.0).all()[MEMBER]
    for _ in range(4):
        size = random.choice([32, 1000, 1452, 1600])
        batch = [data(random.randrange(2), size, number) for number in range(random.randint(1, 35))] + [data(1, 32)]
        nas.wireguard.sendmsg(batch, [(socket.SOL_UDP, UDP_SEGMENT, struct.pack("@H", size))], 0, proxy)
        nas.wireguard.sendto(INITIATION, proxy)
        sent += [*batch, INITIATION]
    forward_all(nas)
    assert max(map(len, nas.sent)) <= MAX_PAYLOAD
    nas.deliver_to(server, 1.0)
    assert waiting(server.wireguard) == sent


def test_a_burst_that_overflows_a_default_buffer_is_forwarded_in_few_messages(ends):
    nas, _ = ends
    burst = [data(1, 1452, number) for number in range(128)]
    for packet in burst:
        nas.wireguard.sendto(packet, (LOCALHOST, nas.report(1.0).all()[MEMBER]))
    forward_all(nas)
    assert [packet for payload in nas.sent for packet in unpack(payload)[1][1:]] == burst
    assert len(nas.sent) == 4


def test_messages_that_are_read_together_get_one_acknowledgement(ends):
    nas, server = ends
    for number in range(3):
        nas.send(data(1, 100, number), 1.0)
    newest = unpack(nas.sent[-1])[1][0]
    nas.deliver_to(server, 1.0)
    assert [(kind, items[0]) for kind, items in map(unpack, server.sent)] == [(PayloadKind.TUNNEL_PACKETS_ACK, newest)]


def test_only_data_packets_of_one_session_and_size_are_written_together(ends):
    nas, _ = ends
    nas.wireguard.setsockopt(socket.SOL_UDP, UDP_GRO, 1)
    batches = [[data(1, 1452)] * 3, [data(2, 1452)] * 2, [data(2, 32)] * 64, [data(2, 32)], [INITIATION], [INITIATION]]
    packets = [packet for batch in batches for packet in batch]
    nas.sockets.receive(MESH, MEMBER, pack(PayloadKind.TUNNEL_PACKETS, (bytes(4), *packets)), 1.0)
    assert waiting(nas.wireguard) == [b"".join(batch) for batch in batches]


def test_new_sockets_report_that_they_have_no_proxies():
    with closing(TunnelSockets(lambda mesh, member, payload: True)) as sockets:
        sockets.set_port(MESH, 9)
        assert sockets.poll(Schedule(0.0)) == [TcpTunnels(MESH)]
