"""Link-local endpoints in the kernel backend's messages. These tests need no WireGuard in the kernel."""

import sys

from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard.kernel import _decode_endpoint, _encode_endpoint, _peer_attributes
from smeg.model.tunnels.interface import SetPeer, WgPeer


def test_an_endpoint_on_a_link_that_has_gone_is_read_as_none() -> None:
    endpoint = Endpoint("fe80::1%lo", 51820)
    address = _encode_endpoint(endpoint)
    assert _decode_endpoint(memoryview(address)) == endpoint
    assert _decode_endpoint(memoryview(address[:-4] + (2**31 - 1).to_bytes(4, sys.byteorder))) is None


def test_an_endpoint_on_a_link_that_has_gone_is_not_written() -> None:
    def encoded(endpoint: Endpoint | None) -> list[bytes]:
        return list(_peer_attributes([SetPeer(WgPeer(bytes(32), (), endpoint))]))

    assert encoded(Endpoint("fe80::1%no-such-link", 51820)) == encoded(None)
