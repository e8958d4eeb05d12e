"""smegmesh for the machines: its sources, its wheels, and what `make deb` and `make release` build."""

import ast
import configparser
import fnmatch
import io
import os
import re
import shutil
import subprocess
import sys
import tarfile
from functools import cache
from pathlib import Path

import pytest

from smeg.edges.packaging.running import LOCKS
from tests.helpers.cache import CACHE, build_step, cached, forget_unused
from tests.machines.machine import Machine
from tests.machines.trees import PYTHON, layers

TOP = Path(__file__).parents[2]
BUILD_PACKAGES = ("make", "gcc", "libc6-dev", "python3-venv")
"""The packages that a build needs on a minimal Debian. Only earlier releases need more than make."""
COMMIT = os.environ.get("SMEG_COMMIT") or None
"""The commit that is tested instead of the working tree."""
MAKE = "umask 077; cd /root/smegmesh; PIP_NO_INDEX=1 PIP_FIND_LINKS=/root/wheels make"
"""Runs make in the sources from `put_source`."""
MAKE_SECONDS = 900
KEEP_SECONDS = 24 * 3600
_PIP_SETTINGS = ("index-url", "extra-index-url", "trusted-host", "proxy", "timeout", "default-timeout")

_ENTER = """
result=$1 layers=$2
shift 2
mount -t tmpfs tmpfs /mnt
mkdir /mnt/changes /mnt/work /mnt/root
mount -t overlay -o "lowerdir=$layers,upperdir=/mnt/changes,workdir=/mnt/work" overlay /mnt/root
root=/mnt/root
mount -t proc proc $root/proc
mount --rbind /dev $root/dev
mkdir $root/result
mount --bind "$result" $root/result
inside() { chroot $root env -i PATH=/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8 "$@"; }
"""

_WHEELS = f"""{_ENTER}
python=$1 requirements=$2 certificates=$3
shift 3
cp /etc/resolv.conf /etc/hosts $root/etc/
cp "$certificates" $root/certificates
echo "$requirements" >$root/requirements
inside "$python" -m venv /venv
inside "$@" /venv/bin/pip download --cert /certificates -d /result -r /requirements
"""

# Neither root's umask nor the setgid bit of the build folder may affect the modes of the installed files.
_DEB = f"""{_ENTER}
mkdir $root/wheels $root/source
mount --bind "$1" $root/wheels
tar -xf "$result/source.tar" -C $root/source
rm "$result/source.tar"
mkdir -m 2770 $root/build
umask 077
inside PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheels DPKG_DEB_COMPRESSOR_LEVEL=1 make -C /source deb BUILD=/build
install -m 644 $root/build/smegmesh_*.deb "$result/"
"""

_RELEASE = """
result=$1 python=$2 cache=$3
cd "$result/source"
build() { "$python" -m smeg.edges.packaging.release --cache "$cache" build "$result" "$@"; }
"""
_SIGNED_RELEASE = f"""{_RELEASE}
mount -t tmpfs -o mode=700 tmpfs /mnt
export NFPM_PASSPHRASE='two words'
own_gpg() {{ gpg --homedir /mnt --batch --pinentry-mode loopback --passphrase "$NFPM_PASSPHRASE" "$@"; }}
own_gpg --quick-generate-key test@example.org rsa3072 sign never
own_gpg --armor --export-secret-keys >/mnt/key.asc
build --key /mnt/key.asc
"""


def _git(*arguments: str) -> bytes:
    return subprocess.run(
        ["git", "-c", "safe.directory=*", *arguments], cwd=TOP, capture_output=True, check=True
    ).stdout


def example(page: str, text: str) -> str:
    """The only block of code on a page of the manual that contains this text."""
    blocks = re.findall(
        r"^```\w*\n(.*?)^```", next(TOP.glob(f"docs/*/{page}.md")).read_text(), re.MULTILINE | re.DOTALL
    )
    (block,) = [each for each in blocks if text in each]
    return block


@cache
def source(commit: str | None = COMMIT) -> bytes:
    """A tar archive of a commit, or of the working tree, without the tests. Equal files give an equal archive."""
    if commit is not None:
        return _git("archive", commit, "--", ".", ":!tests")
    names = _git("ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", ".", ":!tests").decode()
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name in sorted(set(names.split("\0"))):
            file, entry = TOP / name, tarfile.TarInfo(name)
            entry.mtime = 1_700_000_000  # A wheel cannot hold a file from before 1980.
            if file.is_symlink():
                entry.type, entry.linkname = tarfile.SYMTYPE, os.readlink(file)
                tar.addfile(entry)
            elif file.is_file():
                content = file.read_bytes()
                entry.size, entry.mode = len(content), 0o755 if os.access(file, os.X_OK) else 0o644
                tar.addfile(entry, io.BytesIO(content))
    return archive.getvalue()


def wheels(release: int, commit: str | None = COMMIT) -> Path:
    """A folder with all that pip needs to install smegmesh on this release, for `PIP_FIND_LINKS`."""
    with tarfile.open(fileobj=io.BytesIO(source(commit))) as tar:
        python = PYTHON if ".python-version" in tar.getnames() else "python3"
        locks = sorted(fnmatch.filter(tar.getnames(), f"{LOCKS}/*requirements.txt"))
        if f"{LOCKS}/build-requirements.txt" in locks:
            return _wheels(release, python, b"".join(tar.extractfile(each).read() for each in locks).decode())
        # A release without locks takes the newest packages.
        metadata = configparser.ConfigParser()
        metadata.read_string(tar.extractfile("setup.cfg").read().decode())
    needed = ["setuptools", "wheel", metadata["options"]["install_requires"], metadata["options.extras_require"]["api"]]
    return _wheels(release, python, "\n".join(needed))


def locked_wheels(release: int) -> Path:
    """The same for the packages that the Dockerfile installs."""
    locks = sorted((TOP / LOCKS).glob("*requirements.txt"))
    return _wheels(release, PYTHON, "".join(lock.read_text() for lock in locks))


def _wheels(release: int, python: str, requirements: str) -> Path:
    tree = layers(release, BUILD_PACKAGES)

    def download(folder: Path) -> None:
        build_step(_WHEELS, [folder, tree, python, requirements, *pip_of_host()])

    return cached(f"wheels{release}", [_WHEELS, python, requirements], download)


def pip_of_host() -> list[str]:
    """The file of the certificates that the host's pip trusts, and then its settings as environment variables."""
    listed = subprocess.run([sys.executable, "-m", "pip", "config", "list"], capture_output=True, text=True, check=True)
    settings = {}
    # The lines of the environment begin with a colon. They count most, so they come last.
    for line in sorted(listed.stdout.splitlines(), key=lambda line: line.startswith(":")):
        key, value = line.split("=", 1)
        settings[key.rpartition(".")[2]] = ast.literal_eval(value)
    return [
        settings.get("cert", "/etc/ssl/certs/ca-certificates.crt"),
        *(f"PIP_{key.upper().replace('-', '_')}={settings[key]}" for key in _PIP_SETTINGS if key in settings),
        *(f"{name}={value}" for name, value in os.environ.items() if name.lower().endswith("_proxy")),
    ]


def deb(release: int, commit: str | None = COMMIT) -> Path:
    """The package that `make deb` builds on this release."""
    tree, needed = layers(release, BUILD_PACKAGES), wheels(release, commit)

    def build(folder: Path) -> None:
        (folder / "source.tar").write_bytes(source(commit))
        build_step(_DEB, [folder, tree, needed], network=False)

    built = cached(f"package{release}", [_DEB, tree, needed.name, source(commit)], build)
    forget_unused(f"package{release}", KEEP_SECONDS)
    return next(built.glob("*.deb"))


def _build_release(
    script: str, version: str | None = None, append: dict[str, str] | None = None, commit: str | None = COMMIT
) -> Path:
    if shutil.which("micromamba") is None:
        pytest.skip("not installed: micromamba")

    def build(folder: Path) -> None:
        (top := folder / "source").mkdir()
        subprocess.run(["tar", "-x", "-C", top], input=source(commit), check=True)
        if version is not None:
            file = top / "smeg/__init__.py"
            file.write_text(re.sub(r"__version__ = .*", f'__version__ = "{version}"', file.read_text()))
        for name, text in (append or {}).items():
            (top / name).write_text((top / name).read_text() + text)
        build_step(script, [folder, sys.executable, CACHE / "tools-of-releases"])
        shutil.rmtree(top)
        shutil.rmtree(folder / "folders")

    built = cached("release", [script, source(commit), repr((version, append))], build)
    forget_unused("release", KEEP_SECONDS)
    return built / "release"


def tar(
    version: str | None = None,
    append: dict[str, str] | None = None,
    commit: str | None = COMMIT,
    processor: str = "x86_64",
) -> Path:
    """The tar file of a release. It may get another version, and more text at the end of some of its source files."""
    script = f"{_RELEASE}build --quick --processor={processor}"
    return next(_build_release(script, version, append, commit).glob("*.tar.gz"))


def signed_release() -> Path:
    """The folder with all that `make release KEY=...` builds."""
    return _build_release(_SIGNED_RELEASE)


def unpack_tar(machine: Machine, file: Path | None = None) -> str:
    """Unpack a tar file, by default that of the working tree. Returns the path of its installer."""
    folder = machine.run("mktemp -d /root/unpacked.XXXXXX").strip()
    machine.run(f"tar -xz -C {folder}", stdin=(file or tar()).read_bytes())
    return f"{folder}/smegmesh/install"


def install_tar(machine: Machine, tar: Path | None = None) -> str:
    """Install a tar file, and return what the installer says."""
    installer = unpack_tar(machine, tar)
    return machine.run(f"{installer}; rm -r {Path(installer).parents[1]}")


def put_source(machine: Machine, commit: str | None = COMMIT) -> None:
    """Give a machine the sources, which only root may read, and the wheels."""
    machine.put(wheels(machine.release, commit), "/root/wheels")
    unpack = "cd /root; rm -rf smegmesh; mkdir smegmesh; tar -x -C smegmesh; chmod -R go= smegmesh"
    machine.run(unpack, stdin=source(commit))


def make_install(machine: Machine, commit: str | None = COMMIT) -> str:
    """Run `make install` on a machine that has `BUILD_PACKAGES`, and return what it says."""
    put_source(machine, commit)
    return machine.run(f"{MAKE} install", seconds=MAKE_SECONDS)
