"""The UDP sockets for heartbeats."""

import errno
import resource
import select
import socket
from contextlib import closing

from actors.gossip.edges.heartbeat_sockets import HeartbeatSockets
from smeg.documents.endpoints import Endpoint
from tests.edges.transports import free_port


def test_a_lack_of_descriptors_only_loses_heartbeats():
    own = Endpoint("127.0.0.1", free_port())
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    errors = []
    with closing(HeartbeatSockets(errors.append)) as sockets:
        resource.setrlimit(resource.RLIMIT_NOFILE, (0, hard))
        try:
            is_bound = sockets.listen((own.host, own.port))
            sockets.send(b"lost", own)
            sockets.send_from_return_socket(b"lost", own)
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
        assert not is_bound
        assert [error.errno for error in errors] == [errno.EMFILE]
        assert sockets.listen((own.host, own.port))
        sockets.send(b"heartbeat", own)
        select.select([sockets.descriptor], [], [], 60)
        assert [datagram for datagram, _, _ in sockets.read()] == [b"heartbeat"]


def test_a_taken_port_is_reported():
    errors = []
    with closing(HeartbeatSockets(errors.append)) as sockets, socket.socket(type=socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", 0))
        assert not sockets.listen(other.getsockname())
    assert [error.errno for error in errors] == [errno.EADDRINUSE]
