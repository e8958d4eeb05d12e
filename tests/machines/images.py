"""Stand-ins for the two images that the Dockerfile begins with, because the machines reach no registry.

They have the names of the real ones, so the Dockerfile and the examples are used unchanged. They differ like this:

- `PYTHON` is a minimal Debian 12 with the machines' Python in /usr/local. The real one compiles its own.
- `GO` has the host's Go, and little else.
- apt, pip and go take what they download from folders inside the images. Go has compiled its packages once before.
"""

import os
import re
import shutil
from pathlib import Path

import pytest

from smeg.edges.packaging.running import GO_MODULE, run
from tests.helpers.cache import build_step, cached
from tests.machines import packages, trees
from tests.machines.machine import Machine

DOCKER = ("docker.io", "docker-cli", "docker-buildx", "docker-compose")
"""Debian 13's packages for the engine and Compose."""
PYTHON = "python:3.14-slim-bookworm"
GO = "golang:1.27-bookworm"
_WIREGUARD = "golang.zx2c4.com/wireguard"
_PATH = "ENV PATH=/usr/local/go/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_SETTINGS = {
    PYTHON: (_PATH, "ENV LANG=C.UTF-8 PIP_NO_INDEX=1 PIP_FIND_LINKS=/downloads/wheels"),
    GO: (_PATH, "ENV GOPROXY=file:///root/go/pkg/mod/cache/download GOSUMDB=off GOTOOLCHAIN=local"),
}

_DEBIAN = """
folder=$1 suite=$2 source=$3 tree=$1/tree
shift 3
apt-config dump | grep -iE '^Acquire::(https?::|Check-)' >"$folder/apt.conf" || [ $? = 1 ]
debian() {
  mmdebstrap --mode=root --aptopt="$folder/apt.conf" --dpkgopt=force-unsafe-io \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
    --dpkgopt='path-exclude=/usr/share/man/*' "$@" "$suite" "$tree" "$source"
}
pack() { tar -C "$tree" --exclude='./dev/*' -cf "$folder/image.tar" .; rm -rf "$tree"; }
"""

# The packages that the Dockerfile installs are only downloaded, so that a missing one shows.
_PYTHON = f"""{_DEBIAN}
python_layer=$1 python=$2 wheels=$3 wanted=$4
download="APT_CONFIG=\\$MMDEBSTRAP_APT_CONFIG apt-get install -qq --download-only --no-install-recommends $wanted"
debian --variant=apt --include=netbase --hook-dir=/usr/share/mmdebstrap/hooks/merged-usr \
  --customize-hook="$download" \
  --customize-hook='mkdir -p "$1/downloads/debs" && mv "$1"/var/cache/apt/archives/*.deb "$1/downloads/debs"'
cp -a "$python_layer/usr/local" "$tree/usr/"
ln -s "$python" "$tree/usr/local/bin/python3"
cp -R "$wheels" "$tree/downloads/wheels"
cd "$tree/downloads/debs"
for deb in *.deb; do
  dpkg-deb --field "$deb"
  printf 'Filename: %s\\nSize: %s\\nSHA256: %s\\n\\n' "$deb" "$(wc -c <"$deb")" "$(sha256sum <"$deb" | cut -c -64)"
done >Packages
echo 'deb [trusted=yes] file:/downloads/debs ./' >"$tree/etc/apt/sources.list"
cd /
pack
"""

_GO = f"""{_DEBIAN}
go_root=$1 go_mod=$2 go_sum=$3
shift 3
debian --variant=extract --include=dash,coreutils,sed
[ -e "$tree/bin" ] || ln -s usr/bin "$tree/bin"
[ -e "$tree/lib" ] || ln -s usr/lib "$tree/lib"
[ -e "$tree/lib64" ] || ln -s usr/lib64 "$tree/lib64"
mkdir -p "$tree/proc" "$tree/tmp" "$tree/dev" "$tree/etc" "$tree/root" "$tree/usr/local/go"
tar -C "$go_root" --dereference --exclude=./test --exclude=./api --exclude=./src/cmd -c . |
  tar -C "$tree/usr/local/go" -x
cp /etc/resolv.conf /etc/hosts "$tree/etc/"
cp "${{SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}}" "$tree/tmp/certificates"
mkdir "$tree/tmp/locks"
echo "$go_mod" >"$tree/tmp/locks/go.mod"
echo "$go_sum" >"$tree/tmp/locks/go.sum"
mount -t proc proc "$tree/proc"
mount -t tmpfs tmpfs "$tree/dev"
mknod -m 666 "$tree/dev/null" c 1 3
env -i "$@" HOME=/root SSL_CERT_FILE=/tmp/certificates CGO_ENABLED=0 GOBIN=/tmp GOTOOLCHAIN=local \
  "$(command -v chroot)" "$tree" /usr/local/go/bin/go -C /tmp/locks install -trimpath {_WIREGUARD}
env -i "$@" HOME=/root SSL_CERT_FILE=/tmp/certificates GOTOOLCHAIN=local \
  "$(command -v chroot)" "$tree" /usr/local/go/bin/go -C /tmp/locks mod download
umount "$tree/proc" "$tree/dev"
rm -rf "$tree"/tmp/* "$tree/etc/resolv.conf" "$tree/etc/hosts"
pack
"""


def import_base_images(machine: Machine) -> None:
    """Give the Docker of a machine both images."""
    for name, archive in ((PYTHON, _python()), (GO, _go())):
        machine.put(archive, "/root/image.tar")
        changes = " ".join(f"--change '{setting}'" for setting in _SETTINGS[name])
        machine.run(f"docker import {changes} /root/image.tar {name}; rm /root/image.tar")


def _python() -> Path:
    dockerfile = (packages.TOP / "Dockerfile").read_text().replace("\\\n", " ")
    wanted = " ".join(re.findall(r"--no-install-recommends +([^&]*)", dockerfile)).split()
    arguments = [str(trees.python_layer()), trees.PYTHON, str(packages.locked_wheels(12)), " ".join(wanted)]
    return _image("python", _PYTHON, arguments)


def _go() -> Path:
    if shutil.which("go") is None:
        pytest.skip("not installed: go")
    go_root = run("go", "env", "GOROOT", cwd=packages.TOP / GO_MODULE).strip()
    names = [name for name in os.environ if name in ("GOPROXY", "GOSUMDB") or name.lower().endswith("_proxy")]
    locks = [(packages.TOP / GO_MODULE / name).read_text() for name in ("go.mod", "go.sum")]
    return _image("go", _GO, [go_root, *locks, *(f"{name}={os.environ[name]}" for name in sorted(names))])


def _image(name: str, script: str, more: list[str]) -> Path:
    suite = trees.RELEASES[12]
    arguments = [suite, f"deb [signed-by={trees.KEYRING}] {trees.mirror()} {suite} main", *more]
    folder = cached(f"{name}-image", [script, *arguments], lambda made: build_step(script, [made, *arguments]))
    return folder / "image.tar"
