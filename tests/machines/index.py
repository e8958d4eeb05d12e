"""A package index for pip in a bed. The router serves it over HTTP, at the address that stands for the internet."""

import shlex
import sys
from pathlib import Path

from packaging.utils import parse_sdist_filename, parse_wheel_filename

from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.machine import Machine
from tests.machines.router import INTERNET, INTERNET_NAME

_FOLDER = "/run/index"


def serve_index(bed: Bed, downloads: Path | None = None) -> None:
    """Serve the files in `downloads`, by default the locked packages. The listings of folders are a valid index."""
    for file in (downloads or packages.wheels(bed.release)).iterdir():
        parse = parse_wheel_filename if file.suffix == ".whl" else parse_sdist_filename
        project = bed.router.file(f"{_FOLDER}/simple/{parse(file.name)[0]}")
        project.mkdir(parents=True, exist_ok=True)
        (project / file.name).symlink_to(file)
    server = shlex.join([sys.executable, "-m", "http.server", "--bind", INTERNET, "--directory", _FOLDER, "80"])
    bed.router.run(f"setsid {server} >{_FOLDER}.log 2>&1 &")
    bed.router.eventually("ss -Hltn 'sport = 80' | grep .")


def use_index(*machines: Machine) -> None:
    for machine in machines:
        settings = f"[global]\nindex-url = http://{INTERNET_NAME}/simple\ntrusted-host = {INTERNET_NAME}\n"
        machine.write("/etc/pip.conf", settings)
