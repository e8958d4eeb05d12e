"""Controls the `service_program.py` of one host of the real testbed. Nothing here blocks."""

import os
import sys
from collections import deque
from collections.abc import Callable
from ipaddress import IPv4Address

from scenarios.real import service_program
from scenarios.real.hosts import Host
from scenarios.real.reactor import Reactor
from scenarios.runner.mesh_commands import SERVICE_PORT
from scenarios.runner.testbed import PacketPath


class ServiceProgram:
    def __init__(self, reactor: Reactor, host: Host) -> None:
        self._reactor = reactor
        self._name = host.name
        self._process = host.converse([sys.executable, "-I", "-S", service_program.__file__, host.name, SERVICE_PORT])
        assert self._process.stdout is not None
        self._stdout = self._process.stdout.fileno()
        self._partial_line = b""
        self._waiting: deque[Callable[[PacketPath], None]] = deque()
        reactor.watch(self._stdout, self._read)
        self.set_listening(True)

    def set_listening(self, listens: bool) -> None:
        self._write("start" if listens else "stop")

    def connect(self, address: IPv4Address, on_outcome: Callable[[PacketPath], None]) -> None:
        """Connect to a service address. The path ends at the host whose program has answered."""
        self._waiting.append(on_outcome)
        self._write(str(address))

    def _write(self, line: str) -> None:
        assert self._process.stdin is not None
        self._process.stdin.write(f"{line}\n".encode())
        self._process.stdin.flush()

    def _read(self) -> None:
        data = os.read(self._stdout, 1 << 16)
        if not data:
            self._reactor.forget(self._stdout)
            return
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        for line in lines:
            kind, _, text = line.decode().partition(" ")
            on_outcome = self._waiting.popleft()
            if kind == "reply":
                on_outcome(PacketPath((self._name, text), True, "arrived"))
            else:
                on_outcome(PacketPath((self._name,), False, text))
