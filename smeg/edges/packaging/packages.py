"""Packs a built folder as a tar file, a .deb or an .rpm.

Run as a script (`make deb`), it packs its own virtual environment as a .deb, into the folder given as its argument.
"""

import gzip
import hashlib
import json
import shlex
import shutil
import sys
import tarfile
import textwrap
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Literal

from smeg.edges.packaging.folder import make_world_readable
from smeg.edges.packaging.running import PACKAGING, run
from smeg.edges.packaging.tools import ARCHITECTURES, Tools
from smeg.edges.system.installation import MANIFEST, read_manifest
from smeg.edges.system.service import DROP_INS, NAME

INSTALL_DIR = "usr/lib/smegmesh"
"""Where a .deb or an .rpm installs the folder."""
_UNITS = Path("smeg/edges/system/units")
_SCRIPTS = PACKAGING / "scripts"
_COMMON_FIELDS = {"maintainer": "The smegmesh authors", "section": "net", "priority": "optional"}
_SUGGESTS = ["graphviz", "wireguard-tools"]
_DESCRIPTION = """WireGuard mesh that needs no server
Each machine finds the others by itself and reaches them by name. Any of them
may fail, even the first one. To start, run `sudo smeg-cli up` on the first
machine, and what it prints on the others."""

_PYTHON_CHECK = """#!/bin/sh
[ "$1" = abort-upgrade ] || [ -x {python} ] || {{
  echo error: this package needs {python}, like the machine that built it. A release has its own Python. >&2
  exit 1
}}
"""
"""dpkg runs this before it replaces a working version. `Depends` cannot name a Python that dpkg has not installed."""

Kind = Literal["deb", "rpm"]


def pack_tar(folder: Path, output: Path, compression: int = 9) -> Path:
    """The manifest and the installer come first, so that they can be read without unpacking the rest."""

    def owned_by_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = 0
        entry.gid = 0
        entry.uname = "root"
        entry.gname = "root"
        entry.mtime = int(entry.mtime)
        return entry

    manifest = read_manifest(folder)
    file = output / f"smegmesh-{manifest.full_version}-{manifest.processor}.tar.gz"
    first = [folder, folder / MANIFEST, folder / "install"]
    with tarfile.open(file, "w:gz", compresslevel=compression) as tar:
        for path in dict.fromkeys([*first, *sorted(folder.rglob("*"))]):
            tar.add(path, "smegmesh" / path.relative_to(folder), recursive=False, filter=owned_by_root)
    return file


def pack_with_nfpm(tools: Tools, folder: Path, kind: Kind, output: Path, key: Path | None) -> None:
    """Pack a folder with a bundled Python. Only an .rpm is signed, because apt verifies the repository instead."""
    manifest = read_manifest(folder)
    scripts = {"postinstall": "postinst", "preremove": "prerm", "postremove": "postrm"}
    system = ["libc6 (>= 2.28)", "passwd"] if kind == "deb" else ["glibc >= 2.28", "/usr/sbin/useradd"]
    with _package_tree(folder, kind) as root:
        settings = {
            **_COMMON_FIELDS,
            "name": "smegmesh",
            "version": manifest.full_version,
            "version_schema": "none",
            "arch": ARCHITECTURES[manifest.processor].go,
            "description": _DESCRIPTION,
            "license": "MIT",
            "depends": [*system, "nftables"],
            "suggests": _SUGGESTS,
            "scripts": {when: str(_SCRIPTS / name) for when, name in scripts.items()},
            "disable_globbing": True,
            "contents": list(_contents(root)),
            "rpm": {"buildhost": "localhost", "signature": {"key_file": str(key or "")}},
        }
        (file := root.with_name("nfpm.json")).write_text(json.dumps(settings))
        run(tools.nfpm(), "package", "--config", file, "--packager", kind, "--target", output)


def _contents(root: Path) -> Iterator[dict[str, str]]:
    """The `contents` list for nfpm. It leaves out system directories such as /usr/bin, which an .rpm must not own."""
    for path in sorted(root.rglob("*")):
        target = "/" / path.relative_to(root)
        if path.is_symlink():
            yield {"dst": str(target), "src": str(path.readlink()), "type": "symlink"}
        elif path.is_file():
            yield {"dst": str(target), "src": str(path)}
        elif "smegmesh" in target.parts:
            yield {"dst": str(target), "type": "dir"}


def _pack_own_environment(output: Path) -> Path:
    """Pack this virtual environment as a .deb. Uses dpkg-deb, so that `make deb` needs only Debian's tools."""
    folder = Path(sys.prefix)
    python = Path(sys.executable).resolve()
    # Debian names the package of a Python like its program.
    python_package = [python.name] if python.parent == Path("/usr/bin") else []
    version = read_manifest(folder).full_version
    architecture = run("dpkg", "--print-architecture").strip()
    package = output.resolve() / f"smegmesh_{version}_{architecture}.deb"
    with _package_tree(folder, "deb") as root:
        files = sorted(file for file in root.rglob("*") if file.is_file() and not file.is_symlink())
        fields = {
            "package": "smegmesh",
            "version": version,
            "architecture": architecture,
            **_COMMON_FIELDS,
            "installed-size": sum(file.stat().st_size // 1024 + 1 for file in files),
            "depends": ", ".join([*python_package, "passwd", "nftables"]),
            "recommends": "wireguard-go",
            "suggests": ", ".join(_SUGGESTS),
            "description": textwrap.indent(_DESCRIPTION, " ").lstrip(),
        }
        control = root / "DEBIAN"
        shutil.copytree(_SCRIPTS, control)
        (control / "preinst").write_text(_PYTHON_CHECK.format(python=shlex.quote(str(python))))
        for script in control.iterdir():
            script.chmod(0o755)
        (control / "control").write_text("".join(f"{key.title()}: {value}\n" for key, value in fields.items()))
        sums = (f"{hashlib.md5(file.read_bytes()).hexdigest()}  {file.relative_to(root)}\n" for file in files)
        (control / "md5sums").write_text("".join(sums))
        make_world_readable(control)
        run("dpkg-deb", "--root-owner-group", "-Zzstd", "--build", root, package)
    return package


@contextmanager
def _package_tree(folder: Path, kind: Kind) -> Iterator[Path]:
    """Stage a package's file tree. The installed folder stays complete, because `smeg-cli add` copies it elsewhere."""
    with TemporaryDirectory(dir=folder.parent) as work:
        root = Path(work, "root")
        shutil.copytree(folder, root / INSTALL_DIR, symlinks=True)
        (root / "usr/bin").mkdir()
        for program in folder.glob("bin/smeg-*"):
            (root / "usr/bin" / program.name).symlink_to(f"../lib/smegmesh/bin/{program.name}")
        _add_documentation(folder, root / "usr/share", kind)
        _add_units(root / "usr/lib/systemd/system")
        make_world_readable(root)
        yield root


def _add_documentation(folder: Path, share: Path, kind: Kind) -> None:
    shutil.copytree(folder / "share", share, ignore=shutil.ignore_patterns("*.service"))
    if kind == "deb":
        (share / "zsh/site-functions").rename(share / "zsh/vendor-completions")
    third_party_note = f"\nFor the software of others in this package, see /{INSTALL_DIR}/licences.\n"
    licence = Path("LICENSE").read_text() + (third_party_note if (folder / "licences").exists() else "")
    (share / "doc/smegmesh/copyright").write_text(licence)
    shutil.copy("CHANGELOG.md", share / "doc/smegmesh/changelog")
    for file in (share / "doc/smegmesh/changelog", *share.glob("man/man1/*")):
        file.with_name(f"{file.name}.gz").write_bytes(gzip.compress(file.read_bytes(), mtime=0))
        file.unlink()


def _add_units(units: Path) -> None:
    for path, file in DROP_INS[NAME].items():
        drop_in = units.parent / path
        _copy_for_package(_UNITS / file, drop_in, 0o644)
    for unit in _UNITS.glob("*.service"):
        _copy_for_package(unit, units / unit.name, 0o644)
    for generator in _UNITS.glob("*-generator"):
        _copy_for_package(generator, units.with_name("system-generators") / generator.name, 0o755)


def _copy_for_package(file: Path, target: Path, mode: int) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text(file.read_text().replace("/opt/smegmesh/bin/", "/usr/bin/"))
    target.chmod(mode)


if __name__ == "__main__":
    print(f"To install it: sudo apt install {_pack_own_environment(Path(sys.argv[1]))}")
