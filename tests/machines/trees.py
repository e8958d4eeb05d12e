"""The files that a machine starts with: a minimal Debian, and over it layers with further packages and with Python.

The host's apt downloads everything, so its mirror, its proxy and its certificates apply.
"""

import platform
import subprocess
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from smeg.edges.packaging.tools import ARCHITECTURES, conda_create
from tests.helpers.cache import build_step, cached

RELEASES = {12: "bookworm", 13: "trixie"}
BASE_PACKAGES = (
    "systemd-sysv", "systemd-container", "dbus", "iproute2", "iputils-ping", "nftables", "python3", "wireguard-go",
)  # fmt: skip
"""All that a machine has, beside apt and what these depend on. Add nothing: a missing file shows a hidden need."""
_PYTHON_VERSION = (Path(__file__).parents[2] / ".python-version").read_text().strip()
_PYTHON_PREFIX = f"/usr/local/python{_PYTHON_VERSION}"
PYTHON = f"/usr/local/bin/python{_PYTHON_VERSION}"
"""A Python 3.14 that the machine's owner has installed. Debian's older one runs the tests' scripts, and smegmesh 1."""
WITHOUT_NFTABLES = "(without nftables)"
"""Among the packages of a machine: it has no nftables. Its apt has never been updated, and has one source, which is a
local folder with nftables."""
BARE = "(bare)"
"""The same, and the machine has neither a Python nor wireguard-go."""
NEW = "(new)"
"""Like `BARE`, but the local source also has all that a build of smegmesh installs on x86-64. That is no compiler."""
WITH_PYTHON = "(with Python)"
"""Beside `BARE` or `NEW`: the machine has `PYTHON` all the same."""
OFFERS_RESOLVED = "(offers systemd-resolved)"
"""Among the packages of a machine: the only source of its apt is a local folder with systemd-resolved, and with the
packages that systemd-resolved recommends."""
_NFTABLES = "nftables '?installed ?name(libnftables)'"
_REMOVED = {WITHOUT_NFTABLES: _NFTABLES, BARE: f"'?installed ?name(python3)' {_NFTABLES} wireguard-go"}
_REMOVED[NEW] = _REMOVED[BARE]
_OFFERED = {NEW: "nftables make python3 python3-pip-whl ca-certificates wireguard-go"}
_ALSO = {13: ("passwd",)}
"""Debian's installer always brings this package. On Debian 12 apt depends on it."""
KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
_DEFAULT_MIRROR = "http://deb.debian.org/debian"

_BASE = """
tree=$1 suite=$2 source=$3 packages=$4
apt-config dump | grep -iE '^Acquire::(https?::|Check-)' >"$tree.apt" || [ $? = 1 ]
[ "$suite" != bookworm ] || merged=--hook-dir=/usr/share/mmdebstrap/hooks/merged-usr
mmdebstrap --mode=root --variant=apt --include="$packages" --aptopt="$tree.apt" --dpkgopt=force-unsafe-io ${merged-} \
  "$suite" "$tree" "$source"
rm "$tree.apt"
: >"$tree/etc/machine-id"
: >"$tree/etc/resolv.conf"
rm -f "$tree/var/lib/dbus/machine-id"
"""

_LAYER = """
layer=$1 base=$2
shift 2
root=$layer/root
mkdir "$layer/files" "$layer/work" "$root"
mount -t overlay -o "lowerdir=$base,upperdir=$layer/files,workdir=$layer/work" overlay "$root"
mount -t proc proc "$root/proc"
for folder in run var/cache/apt var/lib/apt/lists; do mount -t tmpfs -o mode=755 tmpfs "$root/$folder"; done
apt_of_host() {
  apt-get -qq -o Dir::State="$root/var/lib/apt" -o Dir::State::status="$root/var/lib/dpkg/status" \
    -o Dir::Cache="$root/var/cache/apt" -o Dir::Etc::SourceList="$root/etc/apt/sources.list" \
    -o Dir::Etc::SourceParts=/dev/null -o Dir::Etc::PreferencesParts=/dev/null -o APT::Default-Release= \
    -o APT::Sandbox::User=root -o Acquire::Languages=none -o Acquire::Retries=3 "$@"
}
apt_of_host update --error-on=any
apt_of_host install --download-only --no-install-recommends "$@"
printf '#!/bin/sh\\nexit 101\\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
unshare --net --uts chroot "$root" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive \
  apt-get install -qq --no-download --no-install-recommends "$@"
rm -f "$root/usr/sbin/policy-rc.d" "$root/var/lib/dbus/machine-id"
: >"$root/etc/machine-id"
"""

_REMOVAL = """
chroot "$root" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive \
  apt-get purge -qq --auto-remove {packages}
apt_of_host clean
apt_of_host install --download-only --no-install-recommends {offered}
"""
_DOWNLOAD_RESOLVED = "apt_of_host install --download-only --install-recommends systemd-resolved\n"
_LOCAL_SOURCE = """\
mkdir "$root/srv/debian"
cd "$root/srv/debian"
cp "$root"/var/cache/apt/archives/*.deb .
apt-ftparchive packages . >Packages
echo 'deb [trusted=yes] file:/srv/debian ./' >"$root/etc/apt/sources.list"
"""

# Otherwise root's programs would write .pyc files, which would count as files that smegmesh has left.
_PREPARE_PYTHON = """
layer=$1 prefix=$2 python=$3
"$prefix/bin/$python" -I -m compileall -q -j0 -x /site-packages/ "$prefix/lib/$python"
chmod -R u=rwX,go=rX "$layer"
"""


@cache
def mirror() -> str:
    """The address from which the host gets Debian's packages."""
    command = ["apt-get", "indextargets", "--no-release-info", "--format", "$(RELEASE) $(COMPONENT) $(REPO_URI)"]
    listed = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    debian = ("bullseye", *RELEASES.values(), "forky", "stable", "testing", "unstable", "sid")
    found = [words[2] for words in map(str.split, listed) if words[0] in debian and words[1] == "main"]
    # Other makers name their repositories after Debian's releases too.
    return min(found, key=lambda address: not address.rstrip("/").endswith("/debian"), default=_DEFAULT_MIRROR)


def base(release: int) -> Path:
    """The root folder of a minimal Debian."""
    suite, packages = RELEASES[release], (*BASE_PACKAGES, *_ALSO.get(release, ()))
    arguments = [suite, f"deb [signed-by={KEYRING}] {mirror()} {suite} main", ",".join(packages)]
    return cached(f"debian{release}", [_BASE, *arguments], lambda tree: build_step(_BASE, [tree, *arguments]))


def python_layer() -> Path:
    """A layer with `PYTHON`."""

    def build(layer: Path) -> None:
        prefix, link = Path(f"{layer}{_PYTHON_PREFIX}"), Path(f"{layer}{PYTHON}")
        arguments = [f"--relocate-prefix={_PYTHON_PREFIX}", "--always-copy", f"python={_PYTHON_VERSION}"]
        conda_create(prefix, ARCHITECTURES[platform.machine()], *arguments)
        link.parent.mkdir()
        link.symlink_to(f"{_PYTHON_PREFIX}/bin/{link.name}")
        build_step(_PREPARE_PYTHON, [layer, prefix, link.name])

    return cached("python", [_PYTHON_PREFIX, _PREPARE_PYTHON], build)


def layers(release: int, packages: Iterable[str] = ()) -> str:
    """A Debian with these further packages, as the `lowerdir` of an overlay. Each set of packages has one layer."""
    names = sorted(set(packages))
    debian = _debian_layers(release, [name for name in names if name != WITH_PYTHON])
    has_python = WITH_PYTHON in names or {BARE, NEW}.isdisjoint(names)
    return f"{python_layer()}:{debian}" if has_python else debian


def _debian_layers(release: int, names: list[str]) -> str:
    below = base(release)
    if not names:
        return str(below)
    script = _LAYER + "".join(
        _REMOVAL.format(packages=_REMOVED[name], offered=_OFFERED.get(name, "nftables")) + _LOCAL_SOURCE
        for name in names
        if name in _REMOVED
    )
    script += _DOWNLOAD_RESOLVED + _LOCAL_SOURCE if OFFERS_RESOLVED in names else ""
    names = [name for name in names if name not in (*_REMOVED, OFFERS_RESOLVED)]
    ingredients = [script, below.name, *names]
    layer = cached(f"layer{release}", ingredients, lambda folder: build_step(script, [folder, below, *names]))
    return f"{layer}/files:{below}"
