"""The checks of `test_wireguard_port.py`, which run on a host of their own."""

import select
import socket
import subprocess

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.datagram_batches import BATCH
from smeg.edges.wireguard.port import WireGuardPort
from smeg.wire.own_pings import MAGIC
from tests.helpers.local_routes import wait_for_local_route

PORT, RELAYED, OWN = 51820, 0x01020304, 0x05060708


def check_receiving_and_sending(here: str) -> None:
    """`here` is an address of this host."""
    family = socket.AF_INET6 if ":" in here else socket.AF_INET

    def data(session, body=bytes(24)):
        return bytes((4, 0, 0, 0)) + session.to_bytes(4, "little") + body

    def arrived(count):
        found = []
        while len(found) < count and select.select(port.descriptors, (), (), 10)[0]:
            found += port.received()
        return found

    wireguard, sender = (socket.socket(family, socket.SOCK_DGRAM) for _ in range(2))
    wireguard.bind((here, PORT))
    sender.bind((here, 0))
    sender.settimeout(10)
    source = Endpoint(here, sender.getsockname()[1])
    port = WireGuardPort(PORT)
    port.set_session_filter([RELAYED])

    # Packets for this host's own WireGuard, and for other ports, do not arrive.
    initiation, response, cookie = (bytes((kind, 0, 0, 0)) + b"h" * size for kind, size in ((1, 144), (2, 88), (3, 60)))
    wanted = [initiation, response, cookie, data(RELAYED), MAGIC + b"?"]
    sender.sendto(wanted[0], (here, PORT + 1))
    for packet in (b"", b"abc", data(OWN), data(RELAYED)[:6], *wanted):
        sender.sendto(packet, (here, PORT))
    assert arrived(len(wanted)) == [(source, packet) for packet in wanted]
    port.set_session_filter([OWN])
    for session in (RELAYED, OWN):
        sender.sendto(data(session), (here, PORT))
    assert arrived(1) == [(source, data(OWN))]

    # A relay with more sessions than a filter can have, or than its memory allows, still gets all their data.
    for count in (3000, 500, 1500):
        port.set_session_filter([OWN, *range(count)])
        sender.sendto(data(OWN), (here, PORT))
        assert arrived(1) == [(source, data(OWN))]

    # The kernel may hand over several packets of one sender as one. Here the sender has joined them (UDP_SEGMENT).
    port.set_session_filter([RELAYED, OWN])
    for joined in (
        [data(RELAYED, bytes(8) + b"a" * 200), data(RELAYED, bytes(8) + b"b" * 200), data(RELAYED)],
        [data(RELAYED, bytes(8) + b"a" * 200), data(OWN, bytes(8) + b"b" * 200), initiation],
        [initiation, initiation, data(OWN)],
    ):
        sender.setsockopt(socket.IPPROTO_UDP, 103, len(joined[0]))
        sender.sendto(b"".join(joined), (here, PORT))
        assert arrived(len(joined)) == [(source, packet) for packet in joined]

    # The kernel drops packets with a wrong checksum.
    for size in (1, 2, 29, 1400, 1401):
        port.send(b"x" * size, source)
        assert sender.recvfrom(2000)[:1] + sender.getsockname()[:1] == (b"x" * size, here)
    port.send(b"x", source)
    assert sender.recvfrom(2000)[1][1] == PORT

    # Packets leave from a second address for as long as the host has it.
    second = "fd79::3" if ":" in here else "10.79.0.3"
    subprocess.run(["ip", "address", "add", second, "dev", "lo", *["nodad"] * (":" in here)], check=True)
    wait_for_local_route(second)
    assert list(port.local_addresses.candidates(Endpoint(here, 9))) == [here, second]
    sender.sendto(data(RELAYED), (second, PORT))
    assert arrived(1)
    assert port.local_addresses.latest(source) == second
    port.send(b"x", source, second)
    assert sender.recvfrom(2000)[1][:2] == (second, PORT)
    port.send(b"x", source, second[:-1] + "4")
    assert sender.recvfrom(2000)[1][:2] == (here, PORT)

    # More packets than one system call takes keep their order, also beside one that the kernel refuses.
    many = [data(RELAYED, bytes(24) + bytes([number])) for number in range(2 * BATCH + 1)]
    own = Endpoint(here, PORT)
    port.send_all([(many[0], own, here), (b"x", own, second[:-1] + "4"), *((each, own, here) for each in many[1:])])
    assert arrived(len(many)) == [(own, packet) for packet in many]
    port.close()
    assert port.descriptors == ()
    assert list(port.received()) == []
    port.send(b"x", source)


def check_without_raw_sockets() -> None:
    port = WireGuardPort(PORT)
    port.set_session_filter([1])
    port.send(b"x", Endpoint("127.0.0.1", PORT))
    assert port.descriptors == ()
    assert list(port.received()) == []
    port.close()
