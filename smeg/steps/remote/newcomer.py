"""A machine that `add` has checked, and the installation of smegmesh on it. Neither step needs a mesh."""

from __future__ import annotations

from smeg.steps.remote.builds import Builds
from smeg.steps.remote.machine import Progress, RemoteMachine


class Newcomer:
    """Creating it changes nothing, and raises `LocalError` if something is missing."""

    def __init__(self, machine: RemoteMachine, builds: Builds, progress: Progress) -> None:
        self.machine = machine
        self.progress = progress
        self._builds = builds
        self._build = None
        if machine.survey.installed == "no":
            machine.survey.check_installable()
            self._build = builds.for_processor(machine.survey.processor)

    def install(self) -> bool:
        """Install smegmesh if the machine lacks it. Returns whether that was necessary."""
        if self._build is None:
            return False
        self.progress(f"copying smegmesh {self._build.manifest.version}")
        upload = self.machine.upload(self._builds.tar_file(self._build))
        self.progress("installing")
        self.machine.install(upload, "install")
        return True
