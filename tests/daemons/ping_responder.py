"""Answers each IPv6 ping through the interface on which it came in. The arguments are the names of the interfaces.

The kernel would send all answers through the interface that its routes prefer. `net.ipv6.icmp.echo_ignore_all` has to
be on, so that the kernel itself does not answer.
"""

import select
import socket
import sys

READY = "ready"
_REQUEST, _REPLY = 128, 129


def listen(interface: str) -> socket.socket:
    one = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
    one.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
    one.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    return one


def answer(one: socket.socket) -> None:
    message, ancillary, _, sender = one.recvmsg(4096, socket.CMSG_SPACE(20))
    if message[:1] == bytes([_REQUEST]):
        # `ancillary` has the destination address and the interface of the request. The answer uses them as its source
        # address and its interface. The kernel computes the checksum.
        one.sendmsg([bytes([_REPLY]) + message[1:]], ancillary, 0, sender)


def main() -> None:
    sockets = [listen(interface) for interface in sys.argv[1:]]
    print(READY, flush=True)
    while True:
        for one in select.select(sockets, [], [])[0]:
            answer(one)


if __name__ == "__main__":
    main()
