"""Targets for the packets that a router or any other host can send without a key of the mesh."""

import socket
import struct
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address

import pytest

from actors.gossip.edges import heartbeat_format, key_queries
from actors.metrics.edges.server import MetricsServer
from actors.wireguard_device.probing.path_probes import PathProbes
from smeg.client.codes.code_exchange import Inviter, Joiner, read_opening
from smeg.documents.tokens import read_token
from smeg.edges.underlay.nat64 import read_prefixes
from smeg.edges.wireguard.port import split_gro_batch
from smeg.errors import LocalError, RemoteError, SmegError
from smeg.paths.initiation import ENTROPY_BYTES, is_response_to
from smeg.wire.heartbeat import HeartbeatMessage
from tests.edges.routers import emulated_router as emulated
from tests.fuzzing.target import Target, choose, choosing
from tests.mesh.worlds import quick_mesh
from tests.relay import packets as relaying


class Routers(Target):
    """An input chooses one of a router's answers, and replaces it."""

    def __init__(self) -> None:
        self._patch = pytest.MonkeyPatch()
        self._router = emulated.EmulatedRouter(self._patch)
        self._upnp = {
            "location": self._router.location.encode(),
            "description": emulated.http(emulated.DESCRIPTION.encode()),
            "action": emulated.http(emulated.soap(NewLeaseDuration=3600)),
            "adding": emulated.http(emulated.soap(errorCode=725)),
        }
        self._usual = {
            **self._upnp,
            "pcp": emulated.pcp_answer(),
            "nat_pmp": b"".join(emulated.nat_pmp_answers()),
            "advertisement": bytes(16) + bytes([38, 2, 1, 0]) + IPv6Address("64:ff9b::").packed[:12],
        }

    def examples(self):
        return [choosing(self._usual, name, answer) for name, answer in self._usual.items()]

    def feed(self, data):
        name, answer = choose(self._usual, data)
        if name == "advertisement":
            return bool(list(read_prefixes(answer)))
        answers = {**self._upnp, "pcp": b"", "nat_pmp": b"", name: answer}
        nat_pmp, location = answers["nat_pmp"], answers["location"].decode("latin-1")
        vars(self._router).update(answers, location=location, nat_pmp=[nat_pmp[:12], nat_pmp[12:]])
        with suppress(LocalError):
            assert 0 < self._router.open_port().port < 65536
            return True
        return False

    def close(self):
        self._patch.undo()


class Datagrams(Target):
    """Packets at WireGuard's port, and heartbeats."""

    def __init__(self) -> None:
        self._probes = PathProbes(relaying.BOB, bytes, lambda key, source: True)
        self._probes.set_members({relaying.KEYS[relaying.ALICE]: (relaying.A,)}, 0)

    def examples(self):
        alice = PathProbes(relaying.ALICE, bytes, lambda key, source: True)
        alice.set_members({relaying.KEYS[relaying.BOB]: (relaying.B,)}, 0)
        yield from (packet for packet, _ in alice.take_due(0))
        yield from (relaying.initiate(relaying.CAROL), relaying.answer(7, relaying.ONE), relaying.cookie(relaying.ONE))
        yield relaying.data(relaying.TWO) * 3
        yield heartbeat_format.seal(bytes(4), bytes(16), 1, [(b"mesh", HeartbeatMessage(1, bytes(8), 0, 0).pack(b"B"))])

    def feed(self, data):
        with suppress(RemoteError):
            heartbeat_format.unseal(data, bytes(16))
        is_response_to(data, bytes(ENTROPY_BYTES))
        self._probes.receive(data, relaying.A)
        table, packets = relaying.connected(relaying.relay()), list(split_gro_batch(data))
        assert b"".join(packets) == data
        assert not any(table.route(packet, relaying.STRANGER, 1) for packet in packets)
        receivers = [table.route(packet, source, 1) for packet in packets for source in (relaying.A, relaying.B)]
        return any(receivers)


class Joining(Target):
    """The answer to a key query, the exchange of a short code, and the token that it brings."""

    def examples(self):
        yield key_queries.seal_answer(bytes(32), ["mesh"])
        yield Joiner(1, "words").opening
        yield quick_mesh(1, 2).hosts[0].ask("invite", mesh="demo")["token"].encode()

    def feed(self, data):
        with suppress(RemoteError):
            number, message = read_opening(data)
            assert not Inviter(number, "words", message).check_proof(data)
        with suppress(SmegError):
            read_token(data.decode(errors="replace"))
            return True
        return key_queries.open_answer(data, "mesh") is not None


class Metrics(Target):
    """An HTTP request, on loopback."""

    def __init__(self) -> None:
        self._server = MetricsServer(IPv4Address("127.0.0.1"), 0)

    def examples(self):
        return [b"GET /metrics?a HTTP/1.1\r\nHost: %b\r\n\r\n" % host for host in (b"localhost", b"[::1]:9478")]

    def feed(self, data):
        with socket.create_connection(("127.0.0.1", self._server.port)) as client:
            # A reset leaves no connection in TIME_WAIT, so the host does not run out of ports.
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            client.sendall(data)
            # The first call accepts the connection, and the second call reads the request.
            is_valid = self._server.serve(0) or self._server.serve(0)
            self._server.answer("page")
        return is_valid

    def close(self):
        self._server.close()
