"""Delivers a build of smegmesh to another machine: copies a self-contained build, or builds the sources there.

The build is only staged: the installed version keeps running, however long the build takes.
"""

from smeg.client.remote.builds import Builds, release_advice
from smeg.client.remote.machine import Progress, RemoteMachine
from smeg.errors import LocalError

_BUILD_MINUTES = 30
"""The timeout for a build from wheels. It includes ten minutes of waiting for apt's lock."""
_COMPILE_HOURS = 3


class BuildStager:
    """The constructor runs the preflight checks over ssh, leaves nothing behind, and raises `LocalError` if one fails.
    So no caller can deliver to an unchecked machine. For sources, the checks upload them and can take ten minutes.
    It needs root on the machine, because root's pip settings apply. `paced` uploads one block per round trip."""

    def __init__(self, machine: RemoteMachine, builds: Builds, progress: Progress, *, paced: bool = False) -> None:
        self._machine = machine
        self._builds = builds
        self._progress = progress
        self._paced = paced
        machine.info.check_installable()
        # The `release_blockers` are the reasons why the machine cannot run a self-contained build.
        self._build = builds.for_architecture(machine.info.processor, machine.info.release_blockers)
        self._compiles = False
        if self._build.is_sources:
            self._upload_and_check_sources()

    def _upload_and_check_sources(self) -> None:
        self._progress("checking its Python and its package index")
        upload = self._upload()
        try:
            check = self._machine.check_sources(upload)
        finally:
            self.discard(upload)
        if check.missing:
            message = f"smegmesh cannot be built from its sources there: {'; '.join(check.missing)}"
            raise LocalError("machine-unfit", message, self._with_release_advice())
        self._compiles = check.compiles

    def _with_release_advice(self, hint: str = "") -> str:
        info = self._machine.info
        return f"{hint or 'correct that on the machine'}; {release_advice(info.processor, info.release_blockers)}"

    def deliver(self) -> str:
        """Upload, and build if necessary. Returns the folder for `RemoteMachine.install`. Raises `LocalError`."""
        what = "the sources of smegmesh" if self._build.is_sources else "smegmesh"
        self._progress(f"copying {what} {self._build.manifest.full_version}")
        upload = self._upload()
        if self._compiles:
            duration = f"up to {_COMPILE_HOURS} hours"
            self._progress(f"some Python packages have to be compiled there, which may take {duration}")
        if self._build.is_sources:
            self._build_sources(upload)
        return upload

    def _build_sources(self, upload: str) -> None:
        """A build that fails deletes the upload."""
        try:
            self._machine.build(upload, _COMPILE_HOURS * 60 if self._compiles else _BUILD_MINUTES, self._progress)
        except LocalError as error:
            problem = error.problem
            if problem.code != "build-failed":
                raise
            # On a machine without python3, only the build finds out that the network is missing.
            raise LocalError(problem.code, problem.message, self._with_release_advice(problem.hint)) from error

    def discard(self, upload: str) -> None:
        """Delete an unused upload. A failure is only reported, so that it masks no earlier error."""
        try:
            self._machine.delete(upload)
        except LocalError as error:
            self._progress(f"{upload} may be left on that machine: {error.problem.message}")

    def _upload(self) -> str:
        return self._machine.upload(self._builds.tar_file(self._build), paced=self._paced)
