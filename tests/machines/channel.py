"""A stand-in for conda-forge, with the locked Python. The router serves it over HTTPS under the real channel's name."""

import platform
import shlex
import sys
from pathlib import Path
from urllib.parse import urlsplit

import trustme

from smeg.edges.packaging.fetch_python import download, locked_packages
from smeg.edges.packaging.tools import ARCHITECTURES
from tests.helpers.cache import cached
from tests.machines.machine import Machine
from tests.machines.packages import TOP
from tests.machines.router import INTERNET, Router

LOCK = ARCHITECTURES[platform.machine()].lock
_HOST = "conda.anaconda.org"
_FOLDER = "/run/channel"
LOG = f"{_FOLDER}.log"
"""The router's file with a line for each request."""
_AUTHORITY = trustme.CA()


def serve_channel(router: Router) -> list[Path]:
    """Returns the served files, in the order of the lock. They are links, which a test may replace."""
    packages = locked_packages(TOP / LOCK)

    def download_all(folder: Path) -> None:
        for url, sha256 in packages.items():
            download(url, sha256, folder)

    downloads = cached("channel", packages.values(), download_all)
    files = [router.file(_FOLDER + urlsplit(url).path) for url in packages]
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.symlink_to(downloads / file.name)
    _AUTHORITY.issue_cert(_HOST).private_key_and_cert_chain_pem.write_to_path(router.file(f"{_FOLDER}.pem"))
    options = ["--bind", INTERNET, "--directory", _FOLDER, "--tls-cert", f"{_FOLDER}.pem", "443"]
    router.run(f"setsid {shlex.join([sys.executable, '-m', 'http.server', *options])} >{LOG} 2>&1 &")
    router.eventually("ss -Hltn 'sport = 443' | grep .")
    return files


def use_channel(*machines: Machine) -> None:
    """A machine without the package ca-certificates trusts the channel once it has installed that."""
    for machine in machines:
        machine.write("/usr/local/share/ca-certificates/channel.crt", _AUTHORITY.cert_pem.bytes())
        machine.run(f"echo {INTERNET} {_HOST} >>/etc/hosts")
        machine.run("! command -v update-ca-certificates || update-ca-certificates")
