"""Keys and payloads for the tests of queues."""

from smeg import messages as m
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack
from tests.helpers.builders import MadeMesh

HEARTBEAT, MEMBERSHIP = m.Channel.HEARTBEAT, m.Channel.MEMBERSHIP
_HOME = MadeMesh("home")
_NODE = _HOME.founder("node")
MESH = _HOME.id
CLIENTS = tuple(b"client %d" % number for number in range(200))
RUMOUR = pack(PayloadKind.DOCUMENTS, [_NODE.record(1).raw])
EVICTION = pack(PayloadKind.DOCUMENTS, [_HOME.evict(_NODE).raw])


def beat(epoch: int) -> bytes:
    return HeartbeatMessage(epoch, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value)
