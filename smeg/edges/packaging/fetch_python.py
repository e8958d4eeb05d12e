"""Installs the Python of a lock file from conda-forge, for `from-source.sh` on a machine that lacks that version.

    fetch_python.py check LOCK                    fails unless the channel answers
    fetch_python.py install LOCK FOLDER PREFIX    makes FOLDER, which is meant to be moved to PREFIX

The system's older Python runs this script, with py-rattler on its path. So it imports nothing of smegmesh.
"""

import asyncio
import hashlib
import sys
from http.client import HTTPException
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import urlopen

_SILENCE_SECONDS = 20
_MAX_PACKAGE_BYTES = 200_000_000


def locked_packages(lock: Path) -> dict[str, str]:
    """The SHA-256 of each URL. The lock is in conda's "explicit" format, whose lines are `URL#HASH`."""
    lines = [line for line in lock.read_text().splitlines() if not line.startswith(("#", "@"))]
    return dict(line.split("#") for line in lines)


def download(url: str, sha256: str, folder: Path) -> Path:
    """Save a package in `folder`, or exit. rattler could fetch it too, but would unpack it before it knows the hash."""
    try:
        with urlopen(url, timeout=_SILENCE_SECONDS) as response:
            content = response.read(_MAX_PACKAGE_BYTES)
    except (OSError, HTTPException) as error:
        sys.exit(f"cannot fetch {url}: {getattr(error, 'reason', error)}")
    if hashlib.sha256(content).hexdigest() != sha256:
        sys.exit(f"{url} does not have the locked hash")
    file = folder / url.rpartition("/")[2]
    file.write_bytes(content)
    return file


async def _install(files: list[Path], folder: str, prefix: str, cache: Path) -> None:
    import rattler  # `check` runs without it.

    records = [await rattler.RepoDataRecord.from_package_archive(file) for file in files]
    await rattler.install(
        records, folder, cache, alternative_target_prefix=prefix, execute_link_scripts=False, show_progress=False
    )


def main(arguments: list[str]) -> None:
    with TemporaryDirectory() as name:
        work = Path(name)
        match arguments:
            case ["check", lock]:
                url, sha256 = min(locked_packages(Path(lock)).items())
                download(url, sha256, work)
            case ["install", lock, folder, prefix]:
                files = [download(url, sha256, work) for url, sha256 in locked_packages(Path(lock)).items()]
                asyncio.run(_install(files, folder, prefix, work / "cache"))
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
