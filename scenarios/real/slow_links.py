"""Makes links slow if the kernel has no netem: `slow_links.py PORT:FAR...`, controlled through standard input.

Each port leads to a host, and its far end leads to the switch. This program passes frames on between the two. After a
line `PORT DELAY STRAGGLE`, all frames of a link take `DELAY` seconds in each direction. A share `REORDER_DELAY` of the
frames to the host takes up to `LATE_SECONDS` more, so that others overtake them. The program needs only the standard
library.
"""

from __future__ import annotations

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
"""Frames that are in flight. Further frames are lost."""
BATCH = 64
MAX_FRAME_BYTES = 1 << 17
"""Bytes of a frame that the kernel has not cut into segments yet."""
_ALL = 0x0003
_SOL_PACKET, _VNET_HDR = 263, 15
_OUTGOING = 4


@dataclass(slots=True)
class LinkDelay:
    delay: float = 0.0
    reordered: float = 0.0

    def towards_host(self) -> float:
        """The seconds that one frame takes."""
        return self.delay + (random.uniform(0, LATE_SECONDS) if random.random() < self.reordered else 0.0)


def open_port(name: str) -> socket.socket:
    one = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ALL))
    # Each frame comes with a header that says what the kernel still has to do: compute checksums, and cut it into
    # segments.
    one.setsockopt(_SOL_PACKET, _VNET_HDR, 1)
    one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
    one.bind((name, 0))
    one.setblocking(False)
    return one


def send(out: socket.socket, frame: bytes) -> None:
    try:
        out.send(frame)
    except OSError:
        # The link is down, or a queue is full. On a wire, the frame would be lost, too.
        return


def receive(one: socket.socket) -> list[bytes]:
    frames: list[bytes] = []
    try:
        for _ in range(BATCH):
            frame, (_, _, kind, *_) = one.recvfrom(MAX_FRAME_BYTES)
            if kind != _OUTGOING:
                frames.append(frame)
    except OSError:
        # There are no more frames, or the link went down.
        return frames
    return frames


def main() -> None:
    in_flight: list[tuple[float, int, socket.socket, bytes]] = []
    order = count()
    links: dict[str, LinkDelay] = {}
    directions: dict[socket.socket, tuple[socket.socket, LinkDelay, bool]] = {}
    for pair in sys.argv[1:]:
        port, far = pair.split(":")
        links[port] = LinkDelay()
        near_end, far_end = open_port(port), open_port(far)
        directions[near_end], directions[far_end] = (far_end, links[port], False), (near_end, links[port], True)
    os.write(1, b"ready\n")
    sources: list[socket.socket | int] = [0, *directions]
    partial_line = b""
    while True:
        wait = max(0.0, in_flight[0][0] - time.monotonic()) if in_flight else None
        for ready in select.select(sources, [], [], wait)[0]:
            if isinstance(ready, int):
                data = os.read(0, 1 << 16)
                if not data:
                    return
                *lines, partial_line = (partial_line + data).split(b"\n")
                for port, delay, reordered in (line.decode().split() for line in lines):
                    links[port].delay, links[port].reordered = float(delay), float(reordered)
                continue
            out, link, to_host = directions[ready]
            now = time.monotonic()
            for frame in receive(ready):
                takes = link.towards_host() if to_host else link.delay
                if len(in_flight) < MAX_FRAMES:
                    heapq.heappush(in_flight, (now + takes, next(order), out, frame))
        while in_flight and in_flight[0][0] <= time.monotonic():
            _, _, out, frame = heapq.heappop(in_flight)
            send(out, frame)


if __name__ == "__main__":
    main()
