"""A machine gets the sources of another installation, checks itself, and builds them."""

import subprocess
from pathlib import Path

from smeg.edges.packaging.running import PACKAGING
from smeg.edges.system.installation import FROM_SOURCE, SOURCES, Manifest
from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.index import serve_index, use_index
from tests.machines.installations import check_files
from tests.machines.machine import Machine
from tests.machines.trees import NEW, PYTHON, WITH_PYTHON
from tests.machines.user import ANYBODY

UPLOAD = "/srv/upload"
SCRIPT = f"sh {UPLOAD}/{FROM_SOURCE}"


def of_release(name: str) -> bytes:
    return subprocess.check_output(["tar", "-xzOf", packages.tar(), f"smegmesh/{name}"])


def receive_sources(machine: Machine, sources: bytes) -> None:
    machine.run(f"mkdir -m 777 {UPLOAD}; {ANYBODY} tar -xzm -C {UPLOAD}", stdin=sources)


def test_the_check_says_what_is_missing_and_changes_nothing(bed: Bed, tmp_path: Path) -> None:
    (one,) = bed.boot("one", packages=[NEW, WITH_PYTHON])
    subprocess.run(["sh", PACKAGING / "sources.sh", "pack", tmp_path / SOURCES], cwd=packages.TOP, check=True)
    receive_sources(one, (tmp_path / SOURCES).read_bytes())
    one.run(f"mv {PYTHON} /srv/")
    assert one.run(f"{SCRIPT} check").startswith("will_install=ca-certificates\nwill_install=python3\n")

    one.run(f"apt-get update; mv /srv/{Path(PYTHON).name} {PYTHON}")
    use_index(one)
    before = one.changed_files()
    assert "Connection refused" in one.run(f"{SCRIPT} check | grep ^missing=")
    serve_index(bed)
    said = one.run(f"{SCRIPT} check")
    assert "missing=" not in said
    assert "compiles=no" in said
    assert "gcc" not in said
    assert one.changed_files() == before

    # The Python of Debian and Ubuntu has neither pip nor certificates, and apt's lists are empty on a new machine.
    one.run(f"rm -r $({PYTHON} -c 'import ensurepip; print(*ensurepip.__path__)')")
    assert "the package ca-certificates" in one.run(f"{SCRIPT} check | grep ^missing=")
    one.run("apt-get install -qq --no-install-recommends ca-certificates; rm -r /var/lib/apt/lists/*")
    before = one.changed_files()
    said = one.run(f"{SCRIPT} check")
    assert "-venv" in said
    # Debian 12's pip does not run on this Python.
    assert "missing=" not in said or bed.release == 12
    assert one.changed_files() == before

    one.run("rm -r /srv/debian")
    assert "apt cannot fetch pip" in one.run(f"{SCRIPT} check | grep ^missing=")


def test_a_build_is_the_same_version_and_keeps_the_bundled_wireguard_go(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=packages.BUILD_PACKAGES)
    packages.install_tar(one)
    receive_sources(one, of_release(SOURCES))
    serve_index(bed)
    use_index(one)
    installed = one.run("ls -A /opt /opt/smegmesh.versions")
    one.run(f"umask 077; {SCRIPT} build {UPLOAD}", seconds=packages.MAKE_SECONDS)
    assert one.run("ls -A /opt /opt/smegmesh.versions") == installed

    one.run(f"sh {UPLOAD}/smegmesh/install upgrade; /opt/smegmesh/install confirm")
    check_files(one, "/opt/smegmesh")
    sent, built = Manifest.parse(of_release("manifest").decode()), Manifest.parse(one.run("cat /opt/smegmesh/manifest"))
    assert (built.source, built.order, built.self_contained) == (sent.source, sent.order, False)
    one.run("cmp /opt/smegmesh/bin/wireguard-go /opt/smegmesh.versions/previous/bin/wireguard-go")
