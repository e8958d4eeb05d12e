"""Chooses the build to send to a machine: a tar file of `make release`, this machine's installation, or its sources."""

import tarfile
import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Lock

from smeg.edges.packaging.tools import ARCHITECTURES
from smeg.edges.system.installation import Manifest, own_folder, own_manifest, own_sources
from smeg.errors import LocalError

TOP_FOLDER = "smegmesh"
"""The only folder at the top of a tar file."""
_MAX_ENTRIES_SEARCHED = 8
"""The manifest is among this many entries at the start of a tar file."""
_GZIP_LEVEL = 1
"""Higher levels take longer than they save on most connections."""


@dataclass(frozen=True, slots=True)
class Build:
    manifest: Manifest
    path: Path
    """A tar file, or the folder of this machine's installation."""
    is_sources: bool = False
    """Whether the other machine has to build it. Then the manifest's `hash` and `processor` (CPU) do not apply."""


class Builds:
    """The available builds. A tar file is preferred to this machine's installation, and that to its sources. The
    constructor reads the manifests, and may raise `LocalError` (`bad-package`). `close` deletes temporary files."""

    def __init__(self, files: Sequence[Path], *, only_sources: bool = False) -> None:
        self.only_sources = only_sources
        self._by_arch: dict[str, Build] = {}
        for file in files:
            manifest = _read_manifest(file)
            first = self._by_arch.setdefault(manifest.processor, Build(manifest, file))
            if first.path != file:
                message = f"{first.path} and {file} are both for {manifest.processor}"
                raise LocalError("bad-package", message, "give one file for each CPU architecture")
        folder = own_folder()
        own = own_manifest()
        sources = own_sources()
        if folder is not None and own is not None and own.self_contained:
            self._by_arch.setdefault(own.processor, Build(own, folder))
        self._sources = Build(own, sources, is_sources=True) if own and sources else None
        self._temporary = TemporaryDirectory(prefix="smeg-build-")
        self._pack_lock = Lock()
        self._packed_file: Path | None = None

    def for_architecture(self, arch: str, release_blockers: Sequence[str] = ()) -> Build:
        """The build for a CPU architecture. `release_blockers` are the reasons why the machine cannot run a
        self-contained build (one with its own Python). Raises `LocalError` (`package-needed`)."""
        if arch in self._by_arch and not release_blockers and not self.only_sources:
            return self._by_arch[arch]
        if self._sources is not None:
            return self._sources
        message = "this machine has no sources to send, because smegmesh was not installed by its installer"
        if release_blockers:
            message = f"{'; '.join(release_blockers)}; {message}"
        elif self._by_arch and not self.only_sources:
            message = f"its CPU architecture is {arch}, and smegmesh here is for {' and '.join(self._by_arch)}"
        hint = f"run `sudo make install` in the repository on this machine; {release_advice(arch, release_blockers)}"
        raise LocalError("package-needed", message, hint)

    def tar_file(self, build: Build) -> Path:
        """A build as a tar file. This machine's installation is packed on first use. Raises `LocalError`."""
        if not build.path.is_dir():
            return build.path
        with self._pack_lock:
            if self._packed_file is None:
                file = Path(self._temporary.name, "own.tar.gz")
                try:
                    with tarfile.open(file, "w:gz", compresslevel=_GZIP_LEVEL, format=tarfile.GNU_FORMAT) as tar:
                        tar.add(build.path.resolve(), TOP_FOLDER)
                except OSError as error:
                    message = f"cannot pack {build.path} into {file}: {error}"
                    raise LocalError("file-failed", message, "give a tar file with --package") from error
                self._packed_file = file
            return self._packed_file

    def close(self) -> None:
        self._temporary.cleanup()


def release_advice(arch: str, release_blockers: Sequence[str]) -> str:
    """Advice on getting a self-contained build for a machine, or the reason why that is impossible."""
    if arch not in ARCHITECTURES:
        return f"`make release` cannot help, because it builds only for {' and '.join(ARCHITECTURES)}"
    if release_blockers:
        return f"`make release` cannot help: {'; '.join(release_blockers)}"
    return f"or build a tar file with `make release PROCESSOR={arch}`, and give that file with --package"


def _read_manifest(file: Path) -> Manifest:
    reason = "it has no manifest"
    try:
        with tarfile.open(file, "r:gz") as tar:
            for entry in islice(tar, _MAX_ENTRIES_SEARCHED):
                if entry.name == f"{TOP_FOLDER}/manifest" and (content := tar.extractfile(entry)):
                    return Manifest.parse(content.read().decode())
    except OSError as error:
        reason = error.strerror or str(error)
    except (tarfile.TarError, zlib.error, EOFError, ValueError) as error:
        reason = str(error)
    hint = "give the .tar.gz file that `make release` builds"
    raise LocalError("bad-package", f"cannot use {file} as a package: {reason}", hint)
