"""Checks a machine for `smeg-cli add`, and installs smegmesh on it. Neither step needs a mesh."""

from smeg.client.remote.builds import Builds
from smeg.client.remote.delivery import BuildStager
from smeg.client.remote.machine import Progress, RemoteMachine


class NewMachine:
    """A machine to add, on which `become_root` has succeeded. The constructor runs the preflight checks over ssh, and
    raises `LocalError` if one fails. Only `install` leaves changes on the machine."""

    def __init__(self, machine: RemoteMachine, builds: Builds, progress: Progress) -> None:
        machine.info.check_ipv6()
        self.machine = machine
        self.progress = progress
        self._stager = BuildStager(machine, builds, progress) if machine.info.installed == "no" else None

    def install(self) -> bool:
        """Install smegmesh if the machine lacks it. Returns whether that was necessary."""
        if self._stager is None:
            return False
        upload = self._stager.deliver()
        self.progress("installing")
        self.machine.install(upload, "install", self.progress)
        return True
