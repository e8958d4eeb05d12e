"""Replaces the daemon's raw sockets by the helper's channels: for probes, relaying, pings and the traffic sample."""

import socket
import struct
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv6Address

import orjson

from smeg.documents.endpoints import Endpoint
from smeg.edges.netstack.helper import MAX_MESSAGE, Helper
from smeg.edges.netstack.stacks import STACKS
from smeg.edges.underlay.pings import ECHO_BODY, SO_TIMESTAMPNS, arrived_at, path_echo
from smeg.edges.wireguard.underlay import Underlay
from smeg.errors import suppress_codes
from smeg.model.tunnels.flow import DEFAULT_SOURCE, Flow
from smeg.model.tunnels.local_addresses import LocalAddresses
from smeg.model.tunnels.port import OffloadResult, Outgoing

_MAX_PER_READ = 512
_ECHO_BODY_AT = 48


class _Channel:
    """Has its own descriptor, so that it can outlive the helper. Without a helper, it loses all packets."""

    def __init__(self, helper: Helper | None, name: str) -> None:
        self._socket: socket.socket | None = None
        with suppress(OSError):
            if helper is not None:
                self._socket = helper.channels[name].dup()
                self._socket.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        self.descriptors = (self._socket.fileno(),) if self._socket is not None else ()

    def waiting(self) -> Iterator[tuple[bytes, float]]:
        """Each message, with its time of arrival."""
        if self._socket is not None:
            with suppress(OSError):
                for _ in range(_MAX_PER_READ):
                    data, ancillary, _, _ = self._socket.recvmsg(MAX_MESSAGE, 64, socket.MSG_DONTWAIT)
                    yield data, arrived_at(ancillary)

    def send(self, data: bytes) -> None:
        if self._socket is not None:
            with suppress(OSError):
                self._socket.send(data, socket.MSG_DONTWAIT)

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
        self._socket = None
        self.descriptors = ()


class NetstackPort:
    """`smeg/model/tunnels/port.py` documents the methods. Nothing is offloaded."""

    last_offload = OffloadResult()

    def __init__(self, port: int, channel: str = "Relay") -> None:
        self._helper = next((each for each in list(STACKS.helpers.values()) if each.port == port), None)
        self._channel = _Channel(self._helper, channel)
        self.is_usable = bool(self.descriptors)
        self.local_addresses = LocalAddresses()

    @property
    def descriptors(self) -> tuple[int, ...]:
        return self._channel.descriptors

    def set_session_filter(self, sessions: Collection[int]) -> None:
        if self._helper is not None:
            with suppress_codes("device-gone"):  # The next helper gets a new port.
                self._helper.request(b"sessions\n%b\n\n" % orjson.dumps(dict.fromkeys(map(str, sessions), True)))

    def received(self) -> Iterator[tuple[Endpoint, bytes]]:
        for message, _ in self._channel.waiting():
            source, _space, payload = message.partition(b" ")
            host, port = source.decode().rsplit(":", 1)
            yield Endpoint(host.strip("[]").partition("%")[0], int(port)), payload

    def send(self, payload: bytes, to: Endpoint, local: str = DEFAULT_SOURCE) -> None:
        self._channel.send(f"{to} ".encode() + payload)

    def send_all(self, packets: Sequence[Outgoing]) -> None:
        for each in packets:
            self.send(*each)

    def offload(self, flows: Collection[Flow]) -> None:
        pass

    def can_offload_to_proxies(self) -> bool:
        return False

    def offloaded_flows(self) -> Collection[Flow]:
        return ()

    def flush_flows(self) -> None:
        pass

    def close(self) -> None:
        self._channel.close()


class NetstackUnderlay(Underlay):
    def __init__(self) -> None:
        super().__init__()
        self._helper: Helper | None = None
        self._echo = self._sample = _Channel(None, "")

    def _use(self, interface: str) -> None:
        if (helper := STACKS.helpers.get(interface)) is not self._helper:
            old = self._echo, self._sample
            self._helper, self._echo, self._sample = helper, _Channel(helper, "Echo"), _Channel(helper, "Sample")
            for each in old:
                each.close()

    def open_port(self, port: int) -> NetstackPort:
        return NetstackPort(port, "Port")

    def recent_addresses(self, interface: str) -> frozenset[IPv6Address]:
        self._use(interface)
        return frozenset(IPv6Address(packed) for packed, _ in self._sample.waiting())

    def traffic_descriptor(self) -> int | None:
        return next(iter(self._sample.descriptors), None)

    def send_echo(self, interface: str, to: IPv6Address, number: int, size: int) -> None:
        self._use(interface)
        if self._helper is not None and (own := self._helper.ipv6) is not None:
            addresses = own.packed + to.packed
            icmp = path_echo(number, size)
            summed = addresses + struct.pack("!II", len(icmp), socket.IPPROTO_ICMPV6) + icmp + bytes(len(icmp) % 2)
            checksum = (0xFFFF - int.from_bytes(summed) % 0xFFFF).to_bytes(2)
            header = struct.pack("!IHBB", 6 << 28, len(icmp), socket.IPPROTO_ICMPV6, 64)
            self._echo.send(header + addresses + icmp[:2] + checksum + icmp[4:])

    def take_echo_replies(self) -> list[tuple[IPv6Address, int, float]]:
        replies = []
        for packet, arrived in self._echo.waiting():
            if len(packet) >= _ECHO_BODY_AT + ECHO_BODY.size:
                number, sent_at = ECHO_BODY.unpack_from(packet, _ECHO_BODY_AT)
                replies.append((IPv6Address(packet[8:24]), number, max(0.0, arrived - sent_at)))
        return replies

    def close(self) -> None:
        super().close()
        self._use("")
