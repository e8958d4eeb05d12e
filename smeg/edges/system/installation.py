"""Locates the folder in which smegmesh is installed, and reads the manifest that describes that build.

An installation by pip or pipx has no manifest. `install.sh` puts each build into `PREFIX.versions/VERSION-HASH`. The
link `PREFIX` leads to the build in use, and `PREFIX.versions/previous` to the one before. The rollback script
`PREFIX.versions/go-back` exists only while an upgrade is unconfirmed.
"""

import re
import sys
from dataclasses import asdict, dataclass
from importlib import resources
from pathlib import Path

MANIFEST = "manifest"
SOURCES = "sources.tar.gz"
"""The archive, in the installation folder, with the sources that it was built from."""
SOURCES_FOLDER = "sources"
"""The archive's top-level folder."""
FROM_SOURCE = f"{SOURCES_FOLDER}/smeg/edges/packaging/from-source.sh"
"""The script in the archive that checks a machine, and builds smegmesh on it."""
_VERSIONS = ".versions"


@dataclass(frozen=True)
class Manifest:
    """The metadata of a build. The file has lines of the form `key=value`, so that a shell can read it."""

    version: str
    commit_time: int
    """The time of the commit in UTC, as YYYYMMDDhhmmss. It is 0 if the sources did not come with that time."""
    source: str
    """A hash of the sources, which is the same for all CPU architectures."""
    hash: str
    """A hash of the files in the folder."""
    processor: str
    """The CPU architecture, as `uname -m` prints it."""
    self_contained: bool
    """Whether the folder has its own Python, and so can be copied to another machine."""
    state_format: str
    """Two versions with the same format can open each other's state folder."""

    @classmethod
    def parse(cls, text: str) -> Manifest:
        """Unknown keys are ignored. Raises `ValueError`."""
        values = dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
        try:
            return cls(
                version=values["version"],
                commit_time=int(values["commit_time"]),
                source=values["source"],
                hash=values["hash"],
                processor=values["processor"],
                self_contained=values["self_contained"] == "yes",
                state_format=values["state_format"],
            )
        except KeyError as error:
            raise ValueError(f"the manifest lacks the key {error}") from None

    def text(self) -> str:
        values = asdict(self) | {"self_contained": "yes" if self.self_contained else "no"}
        return "".join(f"{key}={value}\n" for key, value in values.items())

    @property
    def order(self) -> tuple[tuple[int, ...], int]:
        """A sort key: newer builds are greater. A suffix such as `rc1` is ignored, so the commit time decides."""
        major_minor_patch = re.findall(r"\d{1,18}", self.version)[:3]
        return tuple(int(number) for number in major_minor_patch), self.commit_time

    @property
    def full_version(self) -> str:
        """The version of a package. It contains the time of the commit, so a later commit is an upgrade."""
        return f"{self.version}+{self.commit_time}" if self.commit_time else self.version


def read_manifest(folder: Path) -> Manifest:
    """Raises `OSError` and `ValueError`."""
    return Manifest.parse((folder / MANIFEST).read_text())


def own_folder() -> Path | None:
    """The real path of the folder that this process runs from; None if that folder has no manifest."""
    folder = Path(sys.prefix).resolve()
    return folder if (folder / MANIFEST).is_file() else None


def own_manifest() -> Manifest | None:
    folder = own_folder()
    return None if folder is None else read_manifest(folder)


def own_sources() -> Path | None:
    """The sources of this installation as a tar file, which `own_manifest` describes. None if it has no manifest."""
    folder = own_folder()
    return None if folder is None else folder / SOURCES


def version_before_upgrade(folder: Path | None) -> str | None:
    """The version to which this installation rolls back unless its upgrade is confirmed. None if none is pending."""
    if folder is None or not (folder.parent / "go-back").exists():
        return None
    try:
        previous_build = (folder.parent / "previous").readlink()
    except FileNotFoundError:
        return None
    version, _, _hash = previous_build.name.rpartition("-")
    return version


def programs_folder() -> Path:
    """The folder of this installation's executables, by a path that stays valid after an upgrade."""
    folder = own_folder()
    if folder is not None and folder.parent.suffix == _VERSIONS:
        return folder.parent.with_suffix("") / "bin"
    return Path(sys.executable).parent


def installer_text() -> str:
    return (resources.files("smeg.edges") / "packaging" / "install.sh").read_text()
