"""Carries WireGuard's packets over gossip connections. Each member is represented by a socket on 127.0.0.1.

This host's WireGuard sends its packets for the member to that socket, and gets the member's packets from there. So
WireGuard does not notice the detour, and nobody but the two ends can read or forge a packet. Packets that the
connection cannot take are dropped, as in any network.

One end has chosen TCP, and ends the tunnel when UDP works again. The other end only answers. But WireGuard answers to
wherever a packet came from, so a late packet could keep both ends on TCP, with nobody to test UDP. So a node that has
not chosen TCP says so in each acknowledgement. If the other end has not chosen TCP either, it closes its socket.
"""

from __future__ import annotations

import select
import socket
import struct
from collections.abc import Callable, Collection, Container
from contextlib import suppress

from msgspec import Struct, field

from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.edges.gossip.window import Window
from smeg.errors import RemoteError
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.schedule import Schedule
from smeg.wire import MAX_PAYLOAD, PayloadKind, pack, unpack

MAX_SOCKETS = 256
"""Members for which a daemon may have sockets at the same time."""
RESPONDER_IDLE_TIMEOUT = 180.0
"""Seconds without a packet after which a socket is closed that was opened for another node. WireGuard's sessions last
as long."""
LINGER = 2.0
"""Seconds for which packets are still sent after a member no longer needs its socket. WireGuard gets the member's new
endpoint in that time."""
BATCH = 32
"""Packets of one member that are read before others get their turn."""
MAX_PACKET = 16 * 1024
"""In bytes; a larger packet is dropped."""
_HANDSHAKE = b"\x01\x00\x00\x00"
"""The first bytes of a packet that begins a WireGuard session."""
_NOT_CHOSEN = b"n"
"""The second item of an acknowledgement whose sender has not chosen TCP. Up to release 5, nodes neither send nor read
it."""
_NUMBER = struct.Struct(">I")

Send = Callable[[str, NodeKey, bytes], bool]
"""Hands a payload to the connection with a member of a mesh. Returns whether a connection took it."""


class _MemberSocket(Struct):
    """The socket that represents one member of one mesh."""

    socket: socket.socket
    used_at: float
    is_own_choice: bool = False
    """Whether this node has chosen TCP for the tunnel. Otherwise the member has."""
    ends_at: float | None = None
    window: Window = field(default_factory=Window)

    @property
    def expires_at(self) -> float | None:
        if self.ends_at is not None or self.is_own_choice:
            return self.ends_at
        return self.used_at + RESPONDER_IDLE_TIMEOUT


class TunnelSockets:
    """For one daemon. Belongs to one thread; times are monotonic seconds."""

    def __init__(self, send: Send) -> None:
        self._send = send
        self._epoll = select.epoll()
        self._member_sockets: dict[tuple[str, NodeKey], _MemberSocket] = {}
        self._by_descriptor: dict[int, tuple[str, NodeKey]] = {}
        self._ports: dict[str, int] = {}
        """The port on which this host's WireGuard listens, by mesh."""
        self._served: dict[str, Container[NodeKey] | None] = {}
        """The members that have asked for TCP, by mesh."""
        self._changed = False
        self.dropped = 0
        """The number of packets that were dropped."""

    @property
    def descriptor(self) -> int:
        """Readable when WireGuard has sent something."""
        return self._epoll.fileno()

    def set_port(self, mesh: str, port: int) -> None:
        """This host's WireGuard listens on this port for this mesh."""
        self._ports[mesh] = port
        for (other, _), member_socket in self._member_sockets.items():
            if other == mesh:
                member_socket.socket.connect((LOCALHOST, port))

    def set_members(
        self, mesh: str, members: Collection[NodeKey], now: float, served: Container[NodeKey] | None = None
    ) -> None:
        """From now on WireGuard sends its packets for these members, and for no others, over the gossip connection.
        `served` are the members that have asked to send their packets that way, by default all members."""
        self._served[mesh] = served
        for key in members:
            member_socket = self._socket_for(mesh, key, now)
            if member_socket is not None:
                member_socket.is_own_choice = True
                member_socket.ends_at = None
                self._changed = True
        for (other, key), member_socket in self._member_sockets.items():
            if other == mesh and member_socket.is_own_choice and key not in members:
                self._end(member_socket, now)

    def _end(self, member_socket: _MemberSocket, now: float) -> None:
        member_socket.is_own_choice = False
        member_socket.ends_at = now + LINGER
        self._changed = True

    def stop(self, mesh: str) -> None:
        """This node has left the mesh."""
        for socket_key in [key for key in self._member_sockets if key[0] == mesh]:
            self._close(socket_key)
        self._ports.pop(mesh, None)
        self._served.pop(mesh, None)

    def forward_packets(self, now: float) -> None:
        """Pass on the packets that WireGuard has sent."""
        for descriptor, _ in self._epoll.poll(0):
            mesh, key = self._by_descriptor[descriptor]
            member_socket = self._member_sockets[mesh, key]
            packets = _read(member_socket.socket)
            if not packets:
                continue
            payload = pack(PayloadKind.DATAGRAMS, (_NUMBER.pack(member_socket.window.next_number()), *packets))
            if member_socket.window.is_open(now) and self._send(mesh, key, payload):
                member_socket.window.sent(len(payload), now)
                member_socket.used_at = now
            else:
                self.dropped += len(packets)

    def receive(self, mesh: str, key: NodeKey, payload: bytes, now: float) -> None:
        """Handle a message of a member: packets for this host's WireGuard, or an acknowledgement. Raises
        `RemoteError` for anything else."""
        kind, items = unpack(payload)
        if not items or len(items[0]) != _NUMBER.size or kind not in (PayloadKind.DATAGRAMS, PayloadKind.DATAGRAMS_ACK):
            raise RemoteError("wrong-parts", "the message holds neither WireGuard packets nor a report about them")
        number, *packets = items
        member_socket = self._member_sockets.get((mesh, key))
        has_chosen = member_socket is not None and member_socket.is_own_choice
        if kind is PayloadKind.DATAGRAMS_ACK:
            if member_socket is not None:
                member_socket.window.acknowledged(_NUMBER.unpack(number)[0], now)
                if _NOT_CHOSEN in packets and not has_chosen and member_socket.ends_at is None:
                    self._end(member_socket, now)
            return
        self._send(mesh, key, pack(PayloadKind.DATAGRAMS_ACK, (number,) if has_chosen else (number, _NOT_CHOSEN)))
        # Without a socket, this node may have restarted and forgotten the member's request.
        may_begin = member_socket is None or (member_socket.ends_at is not None and self._has_asked(mesh, key))
        if may_begin and any(packet.startswith(_HANDSHAKE) for packet in packets):
            member_socket = self._socket_for(mesh, key, now)
            if member_socket is not None:
                member_socket.ends_at = None
                self._changed = True
        # After the end, further packets would make WireGuard send to this socket again.
        if member_socket is None or member_socket.ends_at is not None:
            self.dropped += len(packets)
            return
        member_socket.used_at = now
        for packet in packets:
            # While the interface is being made, nothing listens on its port for a moment.
            with suppress(OSError):
                member_socket.socket.send(packet)

    def _has_asked(self, mesh: str, key: NodeKey) -> bool:
        served = self._served.get(mesh)
        return served is None or key in served

    def poll(self, schedule: Schedule) -> list[m.TcpTunnels]:
        """Close the sockets whose time has ended. Returns the state of each mesh if anything has changed."""
        expired = [key for key, each in self._member_sockets.items() if schedule.is_due(each.expires_at)]
        for socket_key in expired:
            self._close(socket_key)
        if not self._changed:
            return []
        self._changed = False
        return [self._report(mesh) for mesh in self._ports]

    def close(self) -> None:
        for socket_key in list(self._member_sockets):
            self._close(socket_key)
        self._epoll.close()

    def _report(self, mesh: str) -> m.TcpTunnels:
        begun: dict[NodeKey, int] = {}
        served: dict[NodeKey, int] = {}
        for (other, key), member_socket in self._member_sockets.items():
            if other == mesh and member_socket.ends_at is None:
                ports = begun if member_socket.is_own_choice else served
                ports[key] = member_socket.socket.getsockname()[1]
        return m.TcpTunnels(mesh, begun, served)

    def _socket_for(self, mesh: str, key: NodeKey, now: float) -> _MemberSocket | None:
        """The socket of this member. It is made if necessary. Returns None if it cannot be made."""
        if (mesh, key) in self._member_sockets:
            return self._member_sockets[mesh, key]
        if mesh not in self._ports or len(self._member_sockets) >= MAX_SOCKETS:
            return None
        made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        try:
            made.bind((LOCALHOST, 0))
            # A connected socket receives from no other program on this host.
            made.connect((LOCALHOST, self._ports[mesh]))
        except OSError:
            made.close()
            return None
        self._epoll.register(made, select.EPOLLIN)
        self._by_descriptor[made.fileno()] = mesh, key
        member_socket = self._member_sockets[mesh, key] = _MemberSocket(made, now)
        self._changed = True
        return member_socket

    def _close(self, socket_key: tuple[str, NodeKey]) -> None:
        member_socket = self._member_sockets.pop(socket_key)
        self._changed = True
        del self._by_descriptor[member_socket.socket.fileno()]
        member_socket.socket.close()


def _read(source: socket.socket) -> list[bytes]:
    """Read the waiting packets that fit into one message."""
    packets: list[bytes] = []
    room = MAX_PAYLOAD - MAX_PACKET
    for _ in range(BATCH):
        try:
            packet = source.recv(MAX_PACKET)
        except BlockingIOError:
            break
        except OSError:
            # The error is about an earlier packet: nothing listened on the port to which it went.
            continue
        if len(packet) < MAX_PACKET:
            packets.append(packet)
            room -= len(packet) + 2
        if room < 0:
            break
    return packets
