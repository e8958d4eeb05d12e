"""Targets with state: an input is a sequence of steps. All their sockets are on loopback."""

import socket
import struct
from contextlib import ExitStack, closing, suppress
from ipaddress import IPv4Address
from select import select

import dns.message

from actors.dns.edges.dns_forwarder import DnsForwarder, is_conclusive, is_refused
from actors.dns.edges.dns_server import MAX_QUERY_BYTES, DnsServer
from actors.gossip.edges.heartbeat_format import KEY_ID_BYTES, MAC_KEY_BYTES, seal
from actors.gossip.edges.udp_heartbeats import MAX_ATTEMPTS, OFFER_MAX_WAIT, HeartbeatChannel
from actors.gossip.edges.wireguard_over_tcp import TunnelSockets
from smeg.documents.endpoints import Endpoint
from smeg.errors import RemoteError
from smeg.util.schedule import Schedule
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.edges.transports import HOST, free_port
from tests.fuzzing.target import Target, as_steps, steps_of
from tests.helpers.nodes import GENEROUS

MEMBER = b"m" * 32


def _udp_socket():
    made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    made.bind((HOST, 0))
    return made


def _waiting(source):
    """The datagrams that have arrived."""
    found = []
    with suppress(BlockingIOError):
        while True:
            found.append(source.recv(65536))
    return found


class TcpTunnel(Target):
    """WireGuard over TCP: a member's messages, between the packets of this host's WireGuard and its own choices."""

    STEPS = "message", "packet", "choose", "wait"

    def __init__(self) -> None:
        self._wireguard = _udp_socket()

    def examples(self):
        first = (1).to_bytes(4)
        handshake = "message", pack(PayloadKind.TUNNEL_PACKETS, [first, b"\1\0\0\0 handshake", b"\4\0\0\0 data"])
        for items in ([first], [first, b"n"]):
            answered = ("packet", b"answer"), ("message", pack(PayloadKind.TUNNEL_PACKETS_ACK, items)), ("wait", b"\3")
            yield as_steps(self.STEPS, handshake, *answered, handshake)
            yield as_steps(self.STEPS, ("choose", b"y"), *answered, ("choose", b""), handshake)

    def feed(self, data):
        sent, ports, now, has_delivered = [], {}, 0.0, False
        with closing(TunnelSockets(lambda mesh, key, payload: not sent.append(payload))) as tunnels:
            tunnels.set_port("home", self._wireguard.getsockname()[1])
            for step, content in steps_of(self.STEPS, data):
                if step == "message":
                    with suppress(RemoteError):
                        tunnels.receive("home", MEMBER, content, now)
                    if delivered := _waiting(self._wireguard):
                        assert delivered == unpack(content)[1][1:][: len(delivered)]
                        has_delivered = True
                elif step == "packet" and MEMBER in ports:
                    self._wireguard.sendto(content, (HOST, ports[MEMBER]))
                    tunnels.forward_packets(now)
                elif step == "choose":
                    tunnels.set_members("home", [MEMBER] if content else [], now)
                elif step == "wait":
                    now += sum(content)
                for report in tunnels.poll(Schedule(now)):
                    ports = {**report.initiated, **report.accepted}
        assert all(
            unpack(payload)[0] in (PayloadKind.TUNNEL_PACKETS, PayloadKind.TUNNEL_PACKETS_ACK) for payload in sent
        )
        return has_delivered

    def close(self):
        self._wireguard.close()


class UdpHeartbeats(Target):
    """A member negotiates, and sends datagrams. `sealed` and `brief` have a counter, and get the right tag."""

    STEPS = "negotiation", "sealed", "brief", "raw", "own beat", "ping", "wait"
    _KINDS = PayloadKind.UDP_HEARTBEAT_OFFER, PayloadKind.UDP_HEARTBEAT_ACK, PayloadKind.UDP_HEARTBEAT_SHORT
    _BEAT = HeartbeatMessage(1, bytes(8), 0, 0).pack(PayloadKind.BEAT.value)

    def __init__(self) -> None:
        self._node, self._member, self._at, self._now = HeartbeatChannel(), _udp_socket(), (HOST, free_port()), 0.0

    def examples(self):
        beats = b"mesh" + self._BEAT[1:]
        heard = ("sealed", (1).to_bytes(4) + beats), ("brief", (MAX_ATTEMPTS + 1).to_bytes(4) + beats), ("raw", beats)
        offer, acknowledgement, short = (
            ("negotiation", pack(kind, items))
            for kind, items in zip(
                self._KINDS, ([bytes(KEY_ID_BYTES), bytes(MAC_KEY_BYTES)], [(1).to_bytes(4)], []), strict=True
            )
        )
        own = "own beat", b""
        yield as_steps(self.STEPS, *heard)
        yield as_steps(
            self.STEPS, *heard, offer, short, own, acknowledgement, *[own, ("wait", b"\1"), ("ping", b"")] * 5
        )

    def feed(self, data):
        self._now += OFFER_MAX_WAIT
        self._node.forget(MEMBER)
        number, key = unpack(self._node.offer(MEMBER, self._at, self._now)[0])[1]
        is_heard = False
        for step, content in steps_of(self.STEPS, data):
            if step == "negotiation":
                with suppress(RemoteError):
                    kind, items = unpack(content)
                    if kind in self._KINDS:
                        self._node.negotiate(MEMBER, kind, items)
            elif step == "own beat":
                self._node.send(MEMBER, content[:1].hex(), self._BEAT, self._ways, self._now)
                _waiting(self._member)
            elif step == "ping":
                self._node.pinged(MEMBER, self._now)
            elif step == "wait":
                self._now += sum(content)
            elif step == "raw":
                assert not self._is_heard(number + content)
            else:
                counter = int.from_bytes(content[:4])
                is_heard |= self._is_heard(seal(number, key, counter, [(content[4:], b"")], step == "brief"))
        return is_heard

    def _ways(self):
        return [*self._node.return_paths(MEMBER), Endpoint(*self._member.getsockname())]

    def _is_heard(self, datagram):
        self._member.sendto(datagram, self._at)
        return bool([HeartbeatMessage.unpack(beat) for each in self._node.receive() for _, beat in each.beats])

    def close(self):
        self._node.close()
        self._member.close()


def _framed(message):
    return len(message).to_bytes(2) + message


def _messages_in(stream, max_bytes):
    """The complete messages before the first that is too long."""
    messages = []
    while (size := int.from_bytes(stream[:2])) <= min(max_bytes, len(stream) - 2):
        messages.append(stream[2 : 2 + size])
        stream = stream[2 + size :]
    return messages


class DnsOverTcp(Target):
    """The segments that a client sends to the DNS server, and those that a resolver sends to the forwarder."""

    STEPS = "client", "resolver"

    def __init__(self) -> None:
        self._server = DnsServer(IPv4Address(HOST), 0)
        self._resolver = socket.create_server((HOST, 0))
        self._query = dns.message.make_query("example.org", "A", id=0)

    def examples(self):
        query, answer = _framed(self._query.to_wire()), _framed(dns.message.make_response(self._query).to_wire())
        for at in (1, 5):
            yield as_steps(self.STEPS, ("client", query + query[:at]), ("client", query[at:]))
            yield as_steps(self.STEPS, ("resolver", answer[:at]), ("resolver", answer[at:]))

    def feed(self, data):
        steps = list(steps_of(self.STEPS, data))
        client, resolver = ([part for step, part in steps if step == name and part] for name in self.STEPS)
        return bool(client and self._serve(client)) | bool(resolver and self._forward(resolver))

    def _serve(self, segments):
        queries = []
        with _resetting(socket.create_connection((HOST, self._server.port))) as client:
            for segment in segments:
                with suppress(ConnectionError):
                    client.sendall(segment)
                while select([self._server.descriptor], [], [], 0)[0]:
                    queries += self._server.receive(lambda address: True, 0)
            assert [each.raw for each in queries] == _messages_in(b"".join(segments), MAX_QUERY_BYTES)
            for query in queries:
                query.reply(query.raw or None)
        self._server.act(Schedule(3600))
        return queries

    def _forward(self, segments):
        answers = []
        with ExitStack() as stack:
            forwarder = stack.enter_context(closing(DnsForwarder(lambda: [self._resolver.getsockname()])))
            forwarder.ask(self._query, self._query.to_wire(), True, answers.append, 0)
            resolver = stack.enter_context(_resetting(self._resolver.accept()[0]))
            select([forwarder.descriptor], [], [], GENEROUS)
            forwarder.receive(0)
            # The id 0 in the input stands for the random id of the query.
            stream, query_id = bytearray(b"".join(segments)), resolver.recv(512)[2:4]
            if stream[2:4] == bytes(2):
                stream[2:4] = query_id
            expected = _messages_in(bytes(stream), 65535)[:1]
            for segment in segments:
                if not answers:
                    resolver.sendall(stream[: len(segment)])
                    del stream[: len(segment)]
                    forwarder.receive(0)
        assert answers in ([expected[0]], [None]) if expected else not answers
        return any(is_conclusive(answer) or is_refused(answer) for answer in answers)

    def close(self):
        self._server.close()
        self._resolver.close()


def _resetting(connection):
    """Each write is a segment. Closing leaves nothing in TIME_WAIT, so the host does not run out of ports."""
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    return connection
