"""The UDP sockets for heartbeats."""

import resource
import select
from contextlib import closing

from smeg.documents.endpoints import Endpoint
from smeg.edges.gossip.heartbeat_sockets import HeartbeatSockets
from tests.edges.transports import free_port


def test_a_lack_of_descriptors_only_loses_heartbeats():
    own = Endpoint("127.0.0.1", free_port())
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with closing(HeartbeatSockets()) as sockets:
        resource.setrlimit(resource.RLIMIT_NOFILE, (0, hard))
        try:
            is_bound = sockets.listen((own.host, own.port))
            sockets.send(b"lost", own)
            sockets.send_from_return_socket(b"lost", own)
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
        assert not is_bound
        assert sockets.listen((own.host, own.port))
        sockets.send(b"heartbeat", own)
        select.select([sockets.descriptor], [], [], 60)
        assert [datagram for datagram, _, _ in sockets.read()] == [b"heartbeat"]
