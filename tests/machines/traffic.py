"""Traffic of both families between the machines and the internet of a bed, and a capture of it on the wire."""

import itertools
import shlex
import sys
from collections.abc import Collection
from pathlib import Path

from scenarios.real.sysctls import add_namespace
from tests.helpers.nodes import wait_for
from tests.machines import traffic_program
from tests.machines.bed import Bed, switch_on
from tests.machines.machine import INTERFACE, Machine
from tests.machines.router import ADDRESS, INTERNET, INTERNET_NAME, Router
from tests.machines.traffic_program import PORT, QUIET

ROUTER_6 = "2001:db8::1"
INTERNET_6 = "2001:db8:ffff::1"
OFFICE, PRINTER = "192.168.1.0/24", "192.168.1.20"
PROGRAM = Path(traffic_program.__file__)
_ON_MACHINES = f"/opt/{PROGRAM.name}"
_numbers = itertools.count()


def address_6(machine: Machine) -> str:
    return f"2001:db8::{machine.address.rpartition('.')[2]}"


def put_program(machine: Machine) -> None:
    machine.write(_ON_MACHINES, PROGRAM.read_bytes())


def command(place: Machine | Router, *arguments: object) -> str:
    """The command that runs a function of `traffic_program.py`."""
    program = (
        shlex.join([sys.executable, "-I", str(PROGRAM)]) if isinstance(place, Router) else f"python3 {_ON_MACHINES}"
    )
    return f"{program} {' '.join(map(str, arguments))}"


class Running:
    """A function of `traffic_program.py` that runs until it is stopped, or the machine is."""

    def __init__(self, place: Machine | Router, *arguments: object) -> None:
        self._place, self._output = place, f"/run/traffic{next(_numbers)}"
        self._pid = int(place.run(f"setsid {command(place, *arguments)} >{self._output} 2>&1 </dev/null & echo $!"))
        place.eventually(f"cat {self._output}; grep -qx ready {self._output}")

    def lines(self) -> list[str]:
        """The lines that it has printed since it was ready."""
        return self._place.run(f"cat {self._output}").splitlines()[1:]

    def wait_for_more(self) -> None:
        """Wait until it has printed some further lines. The test fails if it has ended with an error."""
        wanted = len(self.lines()) + 3

        def has_more() -> bool:
            lines = self.lines()
            assert not any(line.startswith("Traceback") for line in lines), "\n".join(lines[-8:])
            return len(lines) >= wanted

        wait_for(f"the traffic on {self._place.name} goes on", has_more, 30)

    def stop(self) -> None:
        self._place.run(f"kill {self._pid}")


def boot_with_internet(bed: Bed, **packages: Collection[str]) -> list[Machine]:
    """Machines by their names and further packages. They have IPv6 too, and a server runs in the internet."""
    bed.router.run(f"ip address add {ROUTER_6}/64 dev wire nodad; ip address add {INTERNET_6}/128 dev lo")
    Running(bed.router, "serve")
    machines = [bed.add(name, packages=further) for name, further in packages.items()]
    for machine in machines:
        settings = f"[Network]\nAddress={address_6(machine)}/64\nGateway={ROUTER_6}\n"
        machine.write("/etc/systemd/network/10-wire.network.d/ipv6.conf", settings)
        put_program(machine)
    switch_on(*machines)
    for machine in machines:
        machine.eventually(f"ip -6 address show dev {INTERFACE} -tentative | grep {address_6(machine)}")
    return machines


def add_printer(machine: Machine) -> None:
    """Give a machine a second network with a server in it."""
    machine.run(f"""
{add_namespace("printer")}
ip link add office up type veth peer name eth0 netns printer
ip address add 192.168.1.1/24 dev office
ip -n printer address add {PRINTER}/24 dev eth0
ip -n printer link set eth0 up
systemd-run nsenter --net=/run/netns/printer {command(machine, "serve")}
""")
    machine.eventually(command(machine, "ask", PRINTER))


def capture(bed: Bed, machine: Machine) -> Running:
    """From now on, a line for each packet for the internet and each query that leaves the machine directly."""
    return Running(bed.router, "capture", machine.hardware_address, INTERNET, INTERNET_6)


def ways_out(machine: Machine) -> list[str]:
    """The arguments of `talk` for the internet and for DNS, from unbound sockets and from the machine's addresses."""
    ends = ((machine.address, INTERNET, ADDRESS), (address_6(machine), INTERNET_6, ROUTER_6))
    return [
        f"{source},{destination},{port}"
        for own, internet, router in ends
        for source in ("", own)
        for destination, port in ((internet, PORT), (internet, 53), (router, 53))
    ]


def wait_until_seen_as(machine: Machine, seen: Machine) -> None:
    """Wait until a machine finds names and reaches the internet by both families, with the addresses of `seen`."""
    for server, address in ((INTERNET, seen.address), (INTERNET_6, address_6(seen))):
        machine.eventually(f"{command(machine, 'ask', server)} | grep -x {address}")
    # `talk` sends more queries than an exit answers for one user, and a resolver repeats a query only every 5 s.
    machine.run(f"touch {QUIET}")
    try:
        machine.eventually(f"! command -v resolvectl || resolvectl flush-caches; getent ahostsv4 {INTERNET_NAME}")
    finally:
        machine.run(f"rm {QUIET}")
