"""Fresh machines with terminals into which tests paste the commands of the documentation.

They already have the programs of this checkout, so commands that install or upgrade smegmesh do nothing here.
"""

import sys
from subprocess import CompletedProcess
from typing import Any

from scenarios.real.hosts import Host, World
from tests.daemons.fresh import fresh
from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS, PATIENCE, ask_daemon

_DNSMASQ = "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces --address=/#/"
_TOOLS = """
mkdir -p bin
printf '#!/bin/sh\\n[ "$1" = make ] || exec "$@"\\n' > bin/sudo
printf '#!/bin/sh\\n' > bin/git
chmod +x bin/*
"""
_TERMINAL = """
import os, pathlib, pty, re, sys
pid, terminal = pty.fork()
if not pid:
    os.execvp("sh", ["sh", "-ec", "export TERM=xterm PATH=/run/home/bin:$PATH\\n" + sys.argv[1]])
output, saved = b"", pathlib.Path("/run/home/recovery-code")
while True:
    try:
        piece = os.read(terminal, 4096)
    except OSError:
        break
    if not piece:
        break
    output += piece
    if output.endswith((b"assphrase: ", b"onfirmation: ")):
        os.write(terminal, b"correct horse\\n")
    elif output.endswith(b"[y/N]: "):
        os.write(terminal, b"y\\n")
    elif code := re.search(rb"(\\w{4}-){13}\\w{4}$", output[-80:]):
        saved.write_bytes(code[0])
        os.write(terminal, b"\\n")
    elif output.endswith((b"nothing to skip: ", b"Recovery code: ")):
        os.write(terminal, saved.read_bytes() + b"\\n")
sys.stdout.buffer.write(output.replace(b"\\r\\x1b[K", b"\\n").replace(b"\\r", b""))
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"""
"""Runs commands on a terminal, saves a recovery code, types it and passphrases on request, and agrees to questions."""


def make_public(host: Host, address: str) -> None:
    """Give a host a public IPv4 address as its only address."""
    host.run(["ip", "address", "flush", "dev", "eth0"])
    host.run(["ip", "address", "add", f"{address}/24", "dev", "eth0"])
    host.run(["ip", "route", "add", "default", "dev", "eth0"])


def serve_names(host: Host, address: str, *options: str) -> None:
    """Run a DNS server at this address. It knows only the names in these options of dnsmasq."""
    need("dnsmasq")
    host.start([*_DNSMASQ.split(), f"--listen-address={address}", *options])


def use_resolver(host: Host, address: str) -> None:
    """Set the DNS server of a fresh host, whose /etc is its own."""
    host.run(["sh", "-ec", f"rm -f /etc/resolv.conf; echo nameserver {address} > /etc/resolv.conf"])


class Machines:
    def __init__(self, world: World) -> None:
        self._world = world

    def __getitem__(self, name: str) -> Host:
        if name not in self._world.hosts:
            fresh(self._world, name).run(["sh", "-ec", _TOOLS])
        return self._world.hosts[name]

    def attempt(self, name: str, block: str) -> CompletedProcess[str]:
        """Like `paste`, for commands that may fail."""
        return self[name].run([sys.executable, "-IS", "-c", _TERMINAL, block], check=False, timeout=90 * PATIENCE)

    def paste(self, name: str, block: str) -> str:
        """Paste commands into the terminal of this machine, and return the output."""
        done = self.attempt(name, block)
        assert done.returncode == 0, f"{name}$ {block}\n{done.stdout}{done.stderr}"
        return done.stdout

    def ask(self, name: str, command: str, **arguments: object) -> Any:
        return ask_daemon(self[name], command, **arguments)

    def pings(self, name: str, other: str) -> bool:
        """Whether the name is known at once, and a ping to it is answered."""
        argv = ["ping", "-c1", "-i0.2", f"-w{GENEROUS / 2:.0f}", other]
        return self[name].run(argv, check=False, timeout=GENEROUS).returncode == 0
