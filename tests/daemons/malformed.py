"""Sends a daemon malformed messages with the key of one of its members."""

import random
import time
from base64 import b64decode
from collections.abc import Iterator
from contextlib import ExitStack

from actors.gossip.edges.limits import Limits
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret, x25519_public
from smeg.messages import Channel
from smeg.wire.payloads import PayloadKind, pack
from tests.edges.transports import Outside, until
from tests.helpers.loopback import GOSSIP_PORT, Daemon


def payloads(rng: random.Random) -> Iterator[bytes]:
    """Malformed payloads for each kind of message: without items, with too few or too many, and with items of wrong
    sizes."""
    for kind in PayloadKind:
        yield kind.value
        yield pack(kind, [b""])
        yield pack(kind, [b"", b""])
        yield pack(kind, [rng.randbytes(8)])
        yield pack(kind, [b"f" * 64, rng.randbytes(128)])
        yield pack(kind, [rng.randbytes(32)] * 300)
        yield pack(kind, [b"\xff" * 16, *(rng.randbytes(12) for _ in range(50))])
        yield kind.value + b"\xff\xff"
    yield b""
    yield rng.randbytes(60_000)


def curve_key(daemon: Daemon) -> Secret:
    """The CURVE key from the state folder of a daemon."""
    return Secret(b64decode((daemon.state / "curve.key").read_text()))


def send_malformed(to: Daemon, mesh: str, key: Secret) -> None:
    """Connect to a daemon with the key of a member, and send it malformed messages on every channel. Then compare
    replicas with it, as members do, and wait for its answer."""
    with ExitStack() as stack:
        sender, receiver = Outside(stack).node(Limits(), "127.0.0.1", 0, key), x25519_public(curve_key(to))
        sender.transport.admit(frozenset({receiver}))
        sender.transport.dial(receiver, (Endpoint(to.address, GOSSIP_PORT),), time.monotonic())
        assert until(lambda: sender.transport.reaches(receiver), sender)

        def send(mesh: str, channel: Channel, payload: bytes) -> None:
            assert until(lambda: sender.transport.send(receiver, mesh, channel.value, payload), sender)

        for channel in Channel:
            for payload in payloads(random.Random(7)):
                send(mesh, channel, payload)
                send("a" * 32, channel, payload)
        sender.messages.clear()
        send(mesh, Channel.MEMBERSHIP, pack(PayloadKind.ROOT_DIGEST, [bytes(8)]))
        assert until(lambda: sender.messages, sender)
