"""WireGuard's packets between a few members, and the relays between these members."""

from collections.abc import Mapping

from actors.relay.table import RelayTable
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.model.tunnels.interface import PeerStats
from smeg.paths.initiation import ENTROPY_BYTES, initiation
from smeg.wire.wireguard import COOKIE, DATA, RESPONSE, mac1, mac_key
from tests.helpers.builders import WALL, secret

RELAY, SECOND, THIRD, ALICE, BOB, CAROL = SECRETS = [secret(f"relaying {number}") for number in range(6)]
KEYS = {each: x25519_public(each) for each in SECRETS}
ENDPOINTS = {each: Endpoint(f"192.0.2.{number}", 51820) for number, each in enumerate(SECRETS, 1)}
STRANGER = Endpoint("198.51.100.1", 51820)
A, B, C = (ENDPOINTS[each] for each in (ALICE, BOB, CAROL))
ONE, TWO = 0x01020304, 0xF0000001
"""Session numbers."""


def octets(number: int) -> bytes:
    return number.to_bytes(4, "little")


def initiate(to, number=ONE, by=ALICE) -> bytes:
    """The first packet of a handshake."""
    return initiation(by, KEYS[to], WALL, bytes(ENTROPY_BYTES - 5) + b"\1" + octets(number))


def answer(number: int, to: int, caller=ALICE) -> bytes:
    """The second packet of a handshake, in which the called member chooses its own number."""
    signed = (RESPONSE + octets(number) + octets(to)).ljust(60, b"r")
    return signed + mac1(signed, mac_key(KEYS[caller])) + bytes(16)


def data(to: int) -> bytes:
    return (DATA + octets(to)).ljust(32, b"d")


def cookie(to: int) -> bytes:
    return (COOKIE + octets(to)).ljust(64, b"c")


def relay(own=RELAY, through: Mapping = {}, endpoints: Mapping = ENDPOINTS) -> RelayTable:
    """A relay that has a tunnel with each other member. It reaches some of them `through` other relays."""
    table = RelayTable(KEYS[own])
    tunnels = {
        KEYS[each]: PeerStats(endpoints[through.get(each, each)], 1.0, 0, 0) for each in SECRETS if each is not own
    }
    table.set_endpoints(tunnels, [KEYS[each] for each in through], 0.0)
    return table


def connected(table: RelayTable, now: float = 0.0) -> RelayTable:
    """The relay, after Alice has made a session with Bob. She has the number `ONE`, he has `TWO`."""
    assert table.route(initiate(BOB), A, now) == B
    assert table.route(answer(TWO, ONE), B, now) == A
    return table
