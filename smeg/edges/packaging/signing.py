"""Writes the checksums of a release. With an OpenPGP key, it signs them and makes the folder a flat apt repository."""

import hashlib
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from smeg.edges.packaging.running import run

_CHECKSUMS = "SHA256SUMS"


def write_checksums(release: Path) -> None:
    lines = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in sorted(release.iterdir())]
    (release / _CHECKSUMS).write_text("".join(lines))


def check_key(key: Path) -> None:
    """Raises `ClickException` if nothing can be signed with this file."""
    with _gpg_with(key) as gpg:
        run(*gpg, "--output=-", "--detach-sign", os.devnull)


def sign(release: Path, key: Path) -> None:
    """Write the apt index, and sign it and the checksums. Any static web host can serve the result."""
    (release / "Packages").write_text(run("apt-ftparchive", "packages", ".", cwd=release).replace(": ./", ": "))
    (release / "Release").write_text(run("apt-ftparchive", "release", ".", cwd=release))
    with _gpg_with(key) as gpg:
        run(*gpg, "--detach-sign", release / _CHECKSUMS)
        run(*gpg, "--output", release / "InRelease", "--clearsign", release / "Release")
        run(*gpg, "--output", release / "smegmesh.asc", "--export")


@contextmanager
def _gpg_with(key: Path) -> Iterator[list[str]]:
    """Yield a gpg command whose temporary keyring has only this key. `NFPM_PASSPHRASE` has its passphrase."""
    with TemporaryDirectory() as home:
        passphrase = Path(home, "passphrase")
        passphrase.write_text(os.environ.get("NFPM_PASSPHRASE", ""))
        gpg = ["gpg", f"--homedir={home}", "--batch", "--quiet", "--armor", "--digest-algo=SHA512"]
        gpg += ["--pinentry-mode=loopback", f"--passphrase-file={passphrase}"]
        try:
            run(*gpg, "--import", key)
            yield gpg
        finally:
            run("gpgconf", "--homedir", home, "--kill", "all")
