"""A router whose answers a test chooses byte by byte. No packet is sent."""

import io
import struct
from collections.abc import Callable
from contextlib import nullcontext
from ipaddress import IPv6Address

import pytest

from smeg.documents.endpoints import Endpoint
from smeg.edges.port_mapping import mappings as port_mapping
from smeg.edges.port_mapping import nat_pmp, port_control, upnp

ROUTER, OWN, OUTSIDE = "192.0.2.1", "192.0.2.2", "192.88.99.7"
"""The last address is of a retired block, which counts as public."""
NONCE = bytes(12)
PORT = ("TCP", 51800)
DESCRIPTION = (
    "<root><URLBase>http://192.0.2.1:80/</URLBase><service>"
    "<serviceType>urn:schemas-upnp-org:service:WANIPConnection:1</serviceType><controlURL>/c</controlURL>"
    "</service></root>"
)


def pcp_answer(external: int = 51800, seconds: int = 3600) -> bytes:
    mapping = struct.pack(">12sB3xHH16s", NONCE, 6, PORT[1], external, IPv6Address(f"::ffff:{OUTSIDE}").packed)
    return struct.pack(">BBxBII12x", 2, 0x81, 0, seconds, 1000) + mapping


def nat_pmp_answers(external: int = 51800) -> list[bytes]:
    """The answers with the router's address and with the mapping."""
    address = struct.pack(">BBHI4B", 0, 0x80, 0, 1000, *map(int, OUTSIDE.split(".")))
    return [address, struct.pack(">BBHIHHI", 0, 0x82, 0, 1000, PORT[1], external, 3600)]


def soap(**values: object) -> bytes:
    """The XML of an answer that suits every action."""
    usual = {"NewExternalIPAddress": OUTSIDE, "NewInternalClient": OWN, "NewInternalPort": PORT[1]}
    return f"<r>{''.join(f'<{name}>{value}</{name}>' for name, value in (usual | values).items())}</r>".encode()


def http(body: bytes, status: int = 200) -> bytes:
    return b"HTTP/1.1 %d x\r\nContent-Length: %d\r\n\r\n%b" % (status, len(body), body)


class _Socket:
    def __init__(self, answer: Callable[[bytes], bytes]) -> None:
        self._answer, self._unread = answer, io.BytesIO()

    def settimeout(self, seconds: float) -> None:
        pass

    def send(self, request: bytes) -> int:
        self._unread = io.BytesIO(self._answer(request))
        return len(request)

    def recv(self, count: int) -> bytes:
        return self._unread.read(count)


class EmulatedRouter:
    """Each attribute has the answers of one protocol. An empty answer stands for silence."""

    def __init__(self, patch: pytest.MonkeyPatch) -> None:
        self.pcp = b""
        self.nat_pmp = [b"", b""]
        self.location = f"http://{ROUTER}/description"
        self.description = b""
        self.action = b""
        self.adding = b""
        """The answer to `AddPortMapping`, if it differs from that to the other actions."""
        patch.setattr(port_mapping, "default_router", lambda: ROUTER)
        patch.setattr(port_mapping, "own_address", lambda router: OWN)
        patch.setattr(upnp, "own_address", lambda router: OWN)
        patch.setattr(upnp, "_discover_locations", lambda router: [self.location])
        patch.setattr(upnp, "_connect", lambda to, deadline: nullcontext(_Socket(self._answer)))
        patch.setattr(port_control, "exchange", lambda router, packet: self.pcp)
        patch.setattr(nat_pmp, "exchange", lambda router, packet: self.nat_pmp[packet(b"")[1] != 0])

    def open_port(self) -> Endpoint:
        """Open `PORT`, renew it, and close it again. Raises `LocalError`."""
        mappings = port_mapping.PortMappings(NONCE)
        mappings.keep_open([PORT])
        assert port_mapping.MIN_CHECK_INTERVAL <= mappings.seconds_until_check() <= port_mapping.CHECK_INTERVAL
        opened = mappings.keep_open([PORT])[PORT]
        mappings.close()
        return opened

    def _answer(self, request: bytes) -> bytes:
        if request.startswith(b"GET"):
            return self.description
        if request.startswith(b"POST /disconnected "):
            return http(soap(NewExternalIPAddress="0.0.0.0"))
        return self.adding if self.adding and b"#AddPortMapping" in request else self.action
