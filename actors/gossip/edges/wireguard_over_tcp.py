"""Tunnels WireGuard over TCP where UDP is blocked, using the gossip connections.

Each such member has a proxy: a UDP socket on 127.0.0.1 that the local WireGuard uses as the member's endpoint. Packets
stay encrypted end to end. Those that exceed the flow control window (`window.py`) are dropped. A system
call for each packet would cost more than all other work, so a proxy reads and writes in batches (UDP GRO and GSO).

The *initiator* is the node that chose TCP. It keeps testing UDP, and closes the tunnel when UDP works again. The other
node is the *responder*. WireGuard roams to the source of the latest packet, so a late packet could leave two responders
on TCP forever. So a responder flags its acknowledgements, and closes its proxy if it receives that flag.
"""

import select
import socket
import struct
import sys
from collections.abc import Callable, Collection, Container, Iterable, Iterator
from contextlib import suppress
from enum import Enum, auto
from itertools import groupby

from msgspec import Struct, field

from actors.gossip.edges.window import Window
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.edges.system.datagram_batches import BatchReceiver, control_data
from smeg.edges.system.sockets import closed_on_error, set_receive_buffer
from smeg.errors import RemoteError
from smeg.model.tunnels.flow import MAX_BATCHED_BYTES, PLAIN_TTL, batch_ttl
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.util.schedule import Schedule
from smeg.wire.payloads import MAX_ITEMS, MAX_PAYLOAD, PayloadKind, pack, unpack
from smeg.wire.wireguard import DATA

MAX_SOCKETS = 256
"""Proxies per daemon."""
RESPONDER_IDLE_TIMEOUT = 180.0
"""Seconds without a packet until a responder closes its proxy. Equals the lifetime of a WireGuard session."""
LINGER = 2.0
"""Seconds for which a closing proxy still forwards outgoing packets, while WireGuard gets the new endpoint."""
BATCH = 64
"""The most packets that are written with one system call. Older kernels refuse more."""
MAX_PACKET = 16 * 1024
"""Packets of this many bytes or more are dropped."""
_BUFFER_BYTES = 1 << 20
"""A proxy's receive buffer. The default holds about 90 packets, which is less than one burst of WireGuard."""
_HANDSHAKE_INITIATION = b"\x01\x00\x00\x00"
_NOT_INITIATOR = b"n"
"""The flag in a responder's acknowledgements."""
_SEQUENCE_NUMBER = struct.Struct(">I")
_LENGTH_PREFIX_BYTES = 2
_ROOM_FOR_PACKETS = MAX_PAYLOAD - len(pack(PayloadKind.TUNNEL_PACKETS, [_SEQUENCE_NUMBER.pack(0)]))
_IP_AND_UDP_HEADER_BYTES = 28
_UDP_SEGMENT = 103  # From linux/udp.h.
_UDP_GRO = 104
_INT = struct.Struct("@i")

Send = Callable[[str, NodeKey, bytes], bool]
"""Queues a payload on the connection to a member of a mesh. Returns False if it was dropped."""


class _State(Enum):
    INITIATOR = auto()
    RESPONDER = auto()
    LINGERING = auto()


class _Proxy(Struct):
    socket: socket.socket
    used_at: float
    state: _State = _State.RESPONDER
    linger_until: float = 0.0
    window: Window = field(default_factory=Window)

    @property
    def expires_at(self) -> float | None:
        if self.state is _State.INITIATOR:
            return None
        if self.state is _State.LINGERING:
            return self.linger_until
        return self.used_at + RESPONDER_IDLE_TIMEOUT


class TunnelSockets:
    """The proxies of one daemon. Not thread-safe. Times are monotonic seconds."""

    def __init__(self, send: Send) -> None:
        self._send = send
        self._epoll = select.epoll()
        self._receiver = BatchReceiver()
        self._proxies: dict[tuple[str, NodeKey], _Proxy] = {}
        self._by_descriptor: dict[int, tuple[str, NodeKey]] = {}
        self._ports: dict[str, int] = {}
        """The port on which this host's WireGuard listens, by mesh."""
        self._requesters: dict[str, Container[NodeKey] | None] = {}
        """The members that have asked this node for TCP, by mesh. None stands for all members."""
        self._to_acknowledge: dict[tuple[str, NodeKey], bytes] = {}
        """The newest sequence number from each member since the last `poll`. Acknowledgements are cumulative."""
        self._changed = False
        self.dropped = 0

    @property
    def descriptor(self) -> int:
        """Readable when WireGuard has sent something."""
        return self._epoll.fileno()

    def set_port(self, mesh: str, port: int) -> None:
        self._ports[mesh] = port
        self._changed = True  # After a restart of the actor, others must learn that its former proxies are closed.
        for (proxy_mesh, _), proxy in self._proxies.items():
            if proxy_mesh == mesh:
                proxy.socket.connect((LOCALHOST, port))

    def set_members(
        self, mesh: str, members: Collection[NodeKey], now: float, requesters: Container[NodeKey] | None = None
    ) -> None:
        """Be the initiator for exactly `members`. `requesters` have requested TCP themselves (default: all)."""
        self._requesters[mesh] = requesters
        for key in members:
            proxy = self._get_or_open(mesh, key, now)
            if proxy is not None:
                proxy.state = _State.INITIATOR
                self._changed = True
        for (proxy_mesh, key), proxy in self._proxies.items():
            if proxy_mesh == mesh and proxy.state is _State.INITIATOR and key not in members:
                self._start_lingering(proxy, now)

    def _start_lingering(self, proxy: _Proxy, now: float) -> None:
        proxy.state = _State.LINGERING
        proxy.linger_until = now + LINGER
        self._changed = True

    def stop(self, mesh: str) -> None:
        for key in [key for proxy_mesh, key in self._proxies if proxy_mesh == mesh]:
            self._close((mesh, key))
        self._ports.pop(mesh, None)
        self._requesters.pop(mesh, None)

    def forward_packets(self, now: float) -> None:
        """Forward WireGuard's outgoing packets to the gossip connections."""
        for descriptor, _ in self._epoll.poll(0):
            mesh, key = self._by_descriptor[descriptor]
            proxy = self._proxies[mesh, key]
            proxy.window.expire(now)
            for packets in _split_into_messages(_read_packets(self._receiver, proxy.socket)):
                number = _SEQUENCE_NUMBER.pack(proxy.window.next_number())
                payload = pack(PayloadKind.TUNNEL_PACKETS, (number, *packets))
                if proxy.window.is_open(now) and self._send(mesh, key, payload):
                    proxy.window.record_sent(len(payload), now)
                    proxy.used_at = now
                else:
                    self.dropped += len(packets)

    def receive(self, mesh: str, key: NodeKey, payload: bytes, now: float) -> None:
        """Handle a member's packets for WireGuard, or its acknowledgement. Raises `RemoteError` for anything else."""
        kind, items = unpack(payload)
        has_number = bool(items) and len(items[0]) == _SEQUENCE_NUMBER.size
        if not has_number or kind not in (PayloadKind.TUNNEL_PACKETS, PayloadKind.TUNNEL_PACKETS_ACK):
            raise RemoteError("wrong-parts", "the message holds neither WireGuard packets nor a report about them")

        number, *contents = items
        if kind is PayloadKind.TUNNEL_PACKETS_ACK:
            self._handle_ack(mesh, key, _SEQUENCE_NUMBER.unpack(number)[0], contents, now)
        else:
            self._to_acknowledge[mesh, key] = number
            if any(packet.startswith(_HANDSHAKE_INITIATION) for packet in contents):
                self._accept_tunnel(mesh, key, now)
            self._deliver(mesh, key, contents, now)

    def _handle_ack(self, mesh: str, key: NodeKey, number: int, flags: list[bytes], now: float) -> None:
        proxy = self._proxies.get((mesh, key))
        if proxy is None:
            return
        proxy.window.record_ack(number, now)
        if _NOT_INITIATOR in flags and proxy.state is _State.RESPONDER:
            self._start_lingering(proxy, now)

    def _acknowledge(self, mesh: str, key: NodeKey, number: bytes) -> None:
        proxy = self._proxies.get((mesh, key))
        is_initiator = proxy is not None and proxy.state is _State.INITIATOR
        flags = () if is_initiator else (_NOT_INITIATOR,)
        self._send(mesh, key, pack(PayloadKind.TUNNEL_PACKETS_ACK, (number, *flags)))

    def _accept_tunnel(self, mesh: str, key: NodeKey, now: float) -> None:
        """Become the responder after a handshake initiation. A lingering proxy is revived only if the member has
        requested TCP. A missing one is always opened, because a restart may have lost the request."""
        proxy = self._proxies.get((mesh, key))
        requesters = self._requesters.get(mesh)
        if proxy is None:
            self._get_or_open(mesh, key, now)
        elif proxy.state is _State.LINGERING and (requesters is None or key in requesters):
            proxy.state = _State.RESPONDER
            self._changed = True

    def _deliver(self, mesh: str, key: NodeKey, packets: list[bytes], now: float) -> None:
        proxy = self._proxies.get((mesh, key))
        # A packet from a lingering proxy would make WireGuard roam back to it.
        if proxy is None or proxy.state is _State.LINGERING:
            self.dropped += len(packets)
            return
        proxy.used_at = now
        for batch in _split_into_batches(packets):
            _write_packets(proxy.socket, batch)

    def poll(self, schedule: Schedule) -> list[m.TcpTunnels]:
        """Acknowledge what was received, and close expired proxies. If any proxy has changed since the last call,
        return the tunnels of each mesh."""
        for (mesh, key), number in self._to_acknowledge.items():
            self._acknowledge(mesh, key, number)
        self._to_acknowledge.clear()

        expired = [key for key, each in self._proxies.items() if schedule.is_due(each.expires_at)]
        for proxy_key in expired:
            self._close(proxy_key)
        if not self._changed:
            return []
        self._changed = False
        return [self._report(mesh) for mesh in self._ports]

    def close(self) -> None:
        for proxy_key in list(self._proxies):
            self._close(proxy_key)
        self._epoll.close()

    def _report(self, mesh: str) -> m.TcpTunnels:
        ports: dict[_State, dict[NodeKey, int]] = {state: {} for state in _State}
        for (proxy_mesh, key), proxy in self._proxies.items():
            if proxy_mesh == mesh:
                ports[proxy.state][key] = proxy.socket.getsockname()[1]
        return m.TcpTunnels(mesh, ports[_State.INITIATOR], ports[_State.RESPONDER])

    def _get_or_open(self, mesh: str, key: NodeKey, now: float) -> _Proxy | None:
        if (mesh, key) in self._proxies:
            return self._proxies[mesh, key]
        if mesh not in self._ports or len(self._proxies) >= MAX_SOCKETS:
            return None
        try:
            udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
            with closed_on_error(udp):
                udp.bind((LOCALHOST, 0))
                set_receive_buffer(udp, _BUFFER_BYTES)
                # A host's default TTL could look like the mark of a batch.
                udp.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, PLAIN_TTL)
                with suppress(OSError):  # Before Linux 5.0, the packets arrive one by one.
                    udp.setsockopt(socket.SOL_UDP, _UDP_GRO, 1)
                # Connect, so that no other local process can inject packets.
                udp.connect((LOCALHOST, self._ports[mesh]))
                self._epoll.register(udp, select.EPOLLIN)
        except OSError:
            return None

        self._by_descriptor[udp.fileno()] = mesh, key
        proxy = _Proxy(udp, now)
        self._proxies[mesh, key] = proxy
        self._changed = True
        return proxy

    def _close(self, proxy_key: tuple[str, NodeKey]) -> None:
        proxy = self._proxies.pop(proxy_key)
        self._changed = True
        del self._by_descriptor[proxy.socket.fileno()]
        proxy.socket.close()


def _read_packets(receiver: BatchReceiver, source: socket.socket) -> Iterator[bytes]:
    """Read waiting packets with one system call. A batch comes as one datagram, with the size of its packets."""
    for _, control, datagram in receiver.receive(source):
        size = _INT.unpack_from(control_data(control))[0] if control else len(datagram)
        if 0 < size < MAX_PACKET:
            for start in range(0, len(datagram), size):
                yield datagram[start : start + size]


def _split_into_messages(packets: Iterable[bytes]) -> Iterator[list[bytes]]:
    message: list[bytes] = []
    room = _ROOM_FOR_PACKETS
    for packet in packets:
        size = _LENGTH_PREFIX_BYTES + len(packet)
        is_full = size > room or len(message) == MAX_ITEMS - 1  # The sequence number is an item, too.
        if is_full:
            yield message
            message = []
            room = _ROOM_FOR_PACKETS
        message.append(packet)
        room -= size
    if message:
        yield message


def _split_into_batches(packets: Iterable[bytes]) -> Iterator[list[bytes]]:
    """Group data packets of one size and one session, because a relay's rules see only the first header of a batch."""
    for (size, type_and_session), group in groupby(packets, key=lambda packet: (len(packet), packet[:8])):
        alike = list(group)
        can_batch = type_and_session.startswith(DATA) and _IP_AND_UDP_HEADER_BYTES + size <= MAX_BATCHED_BYTES
        count = BATCH if can_batch else 1
        for start in range(0, len(alike), count):
            yield alike[start : start + count]


def _write_packets(udp: socket.socket, batch: list[bytes]) -> None:
    if len(batch) > 1:
        size = len(batch[0])
        segment_size = socket.SOL_UDP, _UDP_SEGMENT, size.to_bytes(2, sys.byteorder)
        mark = socket.IPPROTO_IP, socket.IP_TTL, _INT.pack(batch_ttl(_IP_AND_UDP_HEADER_BYTES + size))
        with suppress(OSError):  # A sandbox may refuse batches, and still take single packets.
            udp.sendmsg(batch, [segment_size, mark])
            return
    for packet in batch:
        # Nothing listens on WireGuard's port while the interface is being created.
        with suppress(OSError):
            udp.send(packet)
