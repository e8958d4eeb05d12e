"""Adds the launchers, the installer, the sources and the manifest to a folder into which smegmesh was installed.

The finished folder is relocatable. Run as a script, this module finalises its own virtual environment.
"""

import hashlib
import os
import platform
import shutil
import sys
from importlib import metadata
from pathlib import Path

from smeg import __version__
from smeg.edges.disk.mesh_description import FORMAT
from smeg.edges.disk.schema import MIGRATIONS
from smeg.edges.packaging.running import run, run_sources_script
from smeg.edges.system.installation import MANIFEST, SOURCES, Manifest, installer_text

_WRAPPER = """#!/bin/sh
# Python is started by its real path, so that a running program never imports the files of the next version.
program=$(command -p readlink -f "$0")
folder=${{program%/bin/*}}
{check}exec "$folder/bin/python3" -I "$folder/libexec/{name}" "$@"
"""
_PYTHON_CHECK = """if [ ! -x "$folder/bin/python3" ]; then
  echo "error: smegmesh was installed for $(readlink "$folder/bin/python3"), which this machine no longer has" >&2
  echo 'hint: run `sudo make install` in the repository again, or install the tar file, which has its own Python.' \\
    "If an exit blocks the internet, see 'If Python is gone' in $folder/{pages}/guides/install.md" >&2
  exit 1
fi
"""
_LAUNCHER = """import sys

if __name__ == "__main__":
    try:
        with open("/proc/self/comm", "w") as process_name:
            process_name.write("{name}")
    except OSError:
        pass  # ps then calls this process python3.
    from {module} import {function}

    sys.exit({function}())
"""
_INSTALLATION_RECORDS = ("RECORD", "direct_url.json", "uv_cache.json", "uv_build.json")
"""These files of pip and uv depend on the path and the time of the build, and would make it irreproducible."""


def site_packages(folder: Path) -> Path:
    (found,) = folder.glob("lib/python3*/site-packages")
    return found


def compile_modules(python: Path, folder: Path, *parts: Path) -> None:
    """Precompile these parts of a folder, because the daemon's user cannot write .pyc files.

    The files are hash-based (PEP 552), so they stay valid when copying changes the timestamps.
    """
    options = ["-q", "-f", "-j0", "--invalidation-mode=checked-hash"]
    run(python, "-IB", "-m", "compileall", *options, "-s", folder, *parts)


def finalise(folder: Path, processor: str, *, self_contained: bool) -> None:
    """`processor` is the CPU architecture. `self_contained` says whether the folder bundles its own Python."""
    for name in _INSTALLATION_RECORDS:
        for record in site_packages(folder).glob(f"*.dist-info/{name}"):
            record.unlink()
    for file in (*folder.glob("bin/*"), *folder.glob("share/man/*/*")):
        if file.is_dir():
            shutil.rmtree(file)
        elif file.name not in ("python3", "wireguard-go", "smeg-netstack", "smeg-cli.1"):
            file.unlink()
    (folder / "bin/python").symlink_to("python3")
    _write_launchers(folder, self_contained)
    _write_script(folder / "install", installer_text())
    manifest = Manifest(
        version=__version__,
        commit_time=int(run_sources_script("time")),
        source=run_sources_script("hash"),
        hash=_hash_contents(folder),
        processor=processor,
        self_contained=self_contained,
        state_format=f"{len(MIGRATIONS)}.{FORMAT}",
    )
    (folder / MANIFEST).write_text(manifest.text())
    # Pack the sources after hashing: they contain the commit time, which alone must not make a new version.
    run_sources_script("pack", folder / SOURCES)
    make_world_readable(folder)


def make_world_readable(folder: Path) -> None:
    """Let all users read and run the files, whatever the modes of the sources and of the build folder are."""
    run("chmod", "-R", "a-s,u=rwX,go=rX", folder)


def _write_launchers(folder: Path, self_contained: bool) -> None:
    packages = site_packages(folder)
    check = "" if self_contained else _PYTHON_CHECK.format(pages=packages.relative_to(folder) / "smeg/pages")
    (smegmesh,) = metadata.distributions(name="smegmesh", path=[str(packages)])
    (folder / "libexec").mkdir()
    for entry in smegmesh.entry_points.select(group="console_scripts"):
        _write_script(folder / "bin" / entry.name, _WRAPPER.format(name=entry.name, check=check))
        launcher = _LAUNCHER.format(name=entry.name, module=entry.module, function=entry.attr)
        (folder / "libexec" / entry.name).write_text(launcher)


def _write_script(file: Path, text: str) -> None:
    file.write_text(text)
    file.chmod(0o755)


def _hash_contents(folder: Path) -> str:
    """Hash the folder's content without the .pyc files, which are derived and not reproducible."""
    digest = hashlib.sha256(run_sources_script("hash").encode())
    for file in sorted(folder.rglob("*")):
        if file.is_symlink() or (file.is_file() and file.suffix != ".pyc"):
            content = bytes(file.readlink()) if file.is_symlink() else file.read_bytes()
            digest.update(bytes(file.relative_to(folder)) + b"\0" + hashlib.sha256(content).digest())
    return digest.hexdigest()[:12]


def _finalise_own_environment() -> None:
    folder = Path(sys.prefix)
    python = Path(os.path.realpath(sys.executable))
    # A link to /usr/bin/python3 would follow an upgrade of the system, to a Python that finds none of the packages.
    (folder / "bin/python3").unlink()
    (folder / "bin/python3").symlink_to(python)
    (folder / "pyvenv.cfg").write_text(f"home = {python.parent}\ninclude-system-site-packages = false\n")
    compile_modules(python, folder, site_packages(folder))
    finalise(folder, platform.machine(), self_contained=False)


if __name__ == "__main__":
    _finalise_own_environment()
