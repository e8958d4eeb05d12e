"""Delays and reorders Ethernet frames in user space if the kernel has no netem. Usage: `slow_links.py PORT:FAR...`.

Each PORT is an interface towards a host, and FAR one towards the switch. This process forwards frames between the two.
After a line `PORT DELAY REORDERED` on stdin, each frame of that link takes DELAY seconds in both directions. The
fraction REORDERED of the frames to the host takes up to `LATE_SECONDS` more. It needs only the standard library.
"""

import heapq
import os
import random
import select
import socket
import sys
import time
from dataclasses import dataclass
from itertools import count

LATE_SECONDS = 0.04
MAX_FRAMES = 50_000
"""The limit on queued frames. Further frames are dropped."""
BATCH = 64
MAX_FRAME_BYTES = 1 << 17
"""Large enough for a GSO frame, which the kernel has not segmented yet."""
_ETH_P_ALL = 0x0003
_SOL_PACKET = 263
_PACKET_VNET_HDR = 15
_PACKET_OUTGOING = 4


@dataclass(slots=True)
class LinkDelay:
    delay: float = 0.0
    reordered: float = 0.0

    def towards_host(self) -> float:
        """Sample the delay of one frame, in seconds."""
        if random.random() < self.reordered:
            return self.delay + random.uniform(0, LATE_SECONDS)
        return self.delay


def open_port(name: str) -> socket.socket:
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ETH_P_ALL))
    # The virtio-net header preserves the offload state of each frame: pending checksums and segmentation.
    sock.setsockopt(_SOL_PACKET, _PACKET_VNET_HDR, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
    sock.bind((name, 0))
    sock.setblocking(False)
    return sock


def send(out: socket.socket, frame: bytes) -> None:
    try:
        out.send(frame)
    except OSError:
        # The link is down, or a queue is full. On a wire, the frame would be lost, too.
        return


def receive(sock: socket.socket) -> list[bytes]:
    frames: list[bytes] = []
    try:
        for _ in range(BATCH):
            frame, (_, _, kind, *_) = sock.recvfrom(MAX_FRAME_BYTES)
            if kind != _PACKET_OUTGOING:
                frames.append(frame)
    except OSError:
        # There are no more frames, or the link went down.
        return frames
    return frames


def _configure(links: dict[str, LinkDelay], lines: list[bytes]) -> None:
    for line in lines:
        port, delay, reordered = line.decode().split()
        links[port].delay = float(delay)
        links[port].reordered = float(reordered)


def main() -> None:
    # A heap of (due time, tie breaker, outgoing socket, frame).
    in_flight: list[tuple[float, int, socket.socket, bytes]] = []
    order = count()
    links: dict[str, LinkDelay] = {}
    # By receiving socket: the outgoing socket, the link, and whether the frames go to the host.
    directions: dict[socket.socket, tuple[socket.socket, LinkDelay, bool]] = {}
    for pair in sys.argv[1:]:
        port, far = pair.split(":")
        links[port] = LinkDelay()
        near_end = open_port(port)
        far_end = open_port(far)
        directions[near_end] = (far_end, links[port], False)
        directions[far_end] = (near_end, links[port], True)
    os.write(1, b"ready\n")

    sources: list[socket.socket | int] = [0, *directions]
    partial_line = b""
    while True:
        wait = max(0.0, in_flight[0][0] - time.monotonic()) if in_flight else None
        readable, _, _ = select.select(sources, [], [], wait)
        for ready in readable:
            if isinstance(ready, int):
                data = os.read(0, 1 << 16)
                if not data:
                    return
                *lines, partial_line = (partial_line + data).split(b"\n")
                _configure(links, lines)
                continue

            out, link, to_host = directions[ready]
            now = time.monotonic()
            for frame in receive(ready):
                latency = link.towards_host() if to_host else link.delay
                if len(in_flight) < MAX_FRAMES:
                    heapq.heappush(in_flight, (now + latency, next(order), out, frame))

        while in_flight and in_flight[0][0] <= time.monotonic():
            _, _, out, frame = heapq.heappop(in_flight)
            send(out, frame)


if __name__ == "__main__":
    main()
