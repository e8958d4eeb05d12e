"""Has the kernel split GRO batches (`gro.py`), so that the relay's rules can look up each packet of a batch.

The *splitter* is a veth pair that cannot carry batches. The rules send a batch into its inlet, and see single packets
arrive at its outlet. Like the rules, it outlives the daemon.

A batch may also hold *leftovers*, which no rule forwards: handshakes, packets of new sessions, and those for this host.
The IP stack ignores them, because they are not addressed to the outlet's MAC address. That is intended: `rp_filter` and
firewalls would drop them, and wireguard-go would answer into the splitter. The daemon reads them from packet sockets,
and sends them to this host again.
"""

import errno
import socket
import struct
from contextlib import ExitStack, closing, suppress
from ipaddress import ip_address

from msgspec import Struct

from smeg.edges.system.shortages import suppress_unless_shortage
from smeg.edges.system.sockets import set_receive_buffer, underlay_socket
from smeg.edges.wireguard.errors import MAX_MTU, interface_taken, no_permission, translate_errors
from smeg.edges.wireguard.rtnetlink import Link, RouteSocket
from smeg.errors import LocalError

_ETHERTYPES = {socket.AF_INET: socket.ETHERTYPE_IP, socket.AF_INET6: socket.ETHERTYPE_IPV6}
_IPV6_HEADER_BYTES = 40
_BUFFER_BYTES = 1 << 20
_MAX_LEFTOVERS_PER_READ = 512


class SplitterLinks(Struct, frozen=True):
    inlet: Link
    outlet: Link


class Splitter:
    """The splitter for WireGuard's UDP port `port`. `set_up` may run on another thread. The owner must call `close`."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._inlet, self._outlet = _names(port)
        self._sockets: dict[socket.AddressFamily, tuple[socket.socket, socket.socket]] = {}
        """For each family, the socket that reads leftovers, and the one that sends them."""
        with suppress_unless_shortage():  # CAP_NET_RAW, packet sockets or IPv6 may be missing.
            for family in _ETHERTYPES:
                self._sockets[family] = _open_sockets(family)
        # The previous daemon's rules may still use its splitter. Usually there is none; `set_up` reports other errors.
        with suppress(OSError):
            self._listen()

    @property
    def descriptors(self) -> tuple[int, ...]:
        return tuple(reader.fileno() for reader, _ in self._sockets.values())

    def set_up(self) -> SplitterLinks:
        """Create the splitter if it is missing. Raises `LocalError`, for example if the kernel has no veth."""
        if not self._sockets:
            raise no_permission("cannot open a packet socket")
        with closing(RouteSocket()) as ip:
            if ip.find_link(self._inlet) is None:
                ip.create_veth_pair(self._inlet, self._outlet)
            links = SplitterLinks(_prepared(ip, self._inlet), _prepared(ip, self._outlet))
        with translate_errors("bind a packet socket", self._outlet):
            self._listen()
        return links

    def _listen(self) -> None:
        # Unlike a socket for all protocols, one for a single protocol does not get the packets that a rule forwards.
        for family, (reader, _) in self._sockets.items():
            reader.bind((self._outlet, _ETHERTYPES[family]))

    def deliver_leftovers(self) -> bool:
        """Send the waiting leftovers to this host, with their original source. Errors are treated as packet loss.

        Returns False once after the splitter has gone down or was deleted. It loses all batches until `set_up`."""
        is_intact = True
        for family, (reader, sender) in self._sockets.items():
            try:
                for _ in range(_MAX_LEFTOVERS_PER_READ):
                    self._deliver(reader.recv(MAX_MTU), family, sender)
            except OSError as error:  # Normally, no more packets are waiting.
                is_intact &= error.errno != errno.ENETDOWN
        return is_intact

    def _deliver(self, packet: bytes, family: socket.AddressFamily, sender: socket.socket) -> None:
        if family == socket.AF_INET:
            header_bytes, protocol, addresses = (packet[0] & 0x0F) * 4, packet[9], packet[12:20]
        else:
            header_bytes, protocol, addresses = _IPV6_HEADER_BYTES, packet[6], packet[8:40]
        header, datagram = packet[:header_bytes], packet[header_bytes:]
        if protocol != socket.IPPROTO_UDP or int.from_bytes(datagram[2:4]) != self._port:  # The inlet's own, like MLD.
            return

        # The kernel leaves the checksums of split packets to a network card.
        before, payload = datagram[:6], datagram[8:]
        checksum = udp_checksum(addresses, before + bytes(2) + payload)
        destination = ip_address(addresses[len(addresses) // 2 :])
        sender.sendto(header + before + checksum + payload, (str(destination), 0))

    def close(self) -> None:
        for reader, sender in self._sockets.values():
            reader.close()
            sender.close()
        self._sockets.clear()


def remove_splitter(port: int) -> bool:
    """Returns whether it is gone."""
    inlet, _ = _names(port)
    try:
        with closing(RouteSocket()) as ip:
            link = ip.find_link(inlet)
            if link is not None and link.kind == "veth":
                ip.remove_link(link.index)
    except LocalError:
        return False
    return True


def udp_checksum(addresses: bytes, datagram: bytes) -> bytes:
    """The UDP checksum (RFC 768). `addresses` is the packed source address followed by the destination."""
    pseudo_header = addresses + struct.pack(">HH", socket.IPPROTO_UDP, len(datagram))
    padding = b"\0" * (len(datagram) % 2)
    data = pseudo_header + datagram + padding
    # The sum of 16-bit words in ones' complement is the remainder modulo 65,535.
    return (0xFFFF - int.from_bytes(data) % 0xFFFF).to_bytes(2)


def _names(port: int) -> tuple[str, str]:
    return f"smeg_in{port}", f"smeg_out{port}"


def _open_sockets(family: socket.AddressFamily) -> tuple[socket.socket, socket.socket]:
    with ExitStack() as opened:
        sender = underlay_socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_RAW)
        opened.enter_context(sender)
        reader = opened.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK))
        set_receive_buffer(reader, _BUFFER_BYTES)
        opened.pop_all()
    return reader, sender


def _prepared(ip: RouteSocket, name: str) -> Link:
    link = ip.link(name)
    if link.kind != "veth":
        raise interface_taken(name, "it is no veth")
    if link.up:
        return link
    ip.set_gso_max_segments(link, 1)
    ip.silence(link)
    ip.bring_up(name, MAX_MTU)
    return ip.link(name)
