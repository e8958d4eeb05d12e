"""The test network (`Bed`): Debian containers on one link with a router. docs/internals/testing.md shows how tests use
it."""

import os
import shutil
from collections.abc import Collection, Iterator
from contextlib import contextmanager

import pytest

from tests.helpers import evidence
from tests.machines.machine import Machine
from tests.machines.router import Nat, Router
from tests.machines.trees import KEYRING

_PROGRAMS = {
    "mmdebstrap": "mmdebstrap", "dnsmasq": "dnsmasq-base", "ip": "iproute2", "nsenter": "util-linux", "git": "git",
    "apt-get": "apt", "mount": "mount", "nft": "nftables", "apt-ftparchive": "apt-utils",
}  # fmt: skip
"""The things that the host needs, and Debian's package of each."""
_FIRST_NUMBER = 7
_REPORT = """
systemctl --failed --no-legend
systemctl --failed --no-legend --plain | while read -r unit _; do journalctl --no-pager --lines=15 --unit="$unit"; done
ip -brief address
for name in $(grep -slx nft /proc/[0-9]*/comm); do (cd "${name%/*}" && grep -a '' cmdline wchan syscall) || true; done
! command -v smeg-cli >/dev/null || timeout 20 smeg-cli status || true
journalctl --no-pager --no-hostname --output=short-precise --lines=40
"""


class Bed:
    def __init__(self, router: Router, release: int) -> None:
        self.router = router
        self.release = release
        """The release of Debian that a machine has unless the test names another."""
        self.machines: dict[str, Machine] = {}

    def add(
        self, name: str, *, packages: Collection[str] = (), release: int | None = None, nat: Nat | None = None
    ) -> Machine:
        """A new machine with these further packages of Debian, still switched off."""
        assert name not in self.machines
        number = _FIRST_NUMBER + len(self.machines)
        self.machines[name] = Machine(self.router, name, number, release or self.release, packages, nat)
        return self.machines[name]

    def boot(self, *names: str, packages: Collection[str] = (), release: int | None = None) -> list[Machine]:
        """New machines that have booted."""
        machines = [self.add(name, packages=packages, release=release) for name in names]
        switch_on(*machines)
        return machines

    def exhibits(self) -> Iterator[evidence.Exhibit]:
        for name, machine in self.machines.items():
            try:
                text = machine.attempt(_REPORT, seconds=60).stdout if machine.is_on else machine.console()
            except pytest.fail.Exception as failure:
                text = str(failure)
            yield evidence.Exhibit(name, "state", text, shown_lines=200)


def switch_on(*machines: Machine) -> None:
    """Boot these machines at the same time, and wait for them."""
    for machine in machines:
        machine.switch_on()
    for machine in machines:
        machine.wait_until_booted()


def why_no_bed() -> str | None:
    """The reason why this host cannot run machines; None if it can."""
    if os.geteuid():
        return "whole machines need root"
    missing = {package for program, package in _PROGRAMS.items() if shutil.which(program) is None}
    missing |= set() if KEYRING.exists() else {"debian-archive-keyring"}
    return f"whole machines need these packages of Debian: {' '.join(sorted(missing))}" if missing else None


@contextmanager
def open_bed(release: int, *, client_names: bool = False) -> Iterator[Bed]:
    """A bed without machines. With `client_names` its router answers for the host names of the machines."""
    if problem := why_no_bed():
        pytest.skip(problem)
    bed = Bed(Router(client_names=client_names), release)
    evidence.opened(bed.exhibits)
    try:
        bed.router.start()
        yield bed
    finally:
        evidence.closing(bed.exhibits)
        bed.router.close()
        for machine in bed.machines.values():
            machine.collect()
