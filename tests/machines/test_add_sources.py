"""`smeg-cli add` for machines on which no self-contained build fits, and for machines with little room."""

import pytest

from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.index import serve_index, use_index
from tests.machines.installations import traces
from tests.machines.logins import BARE_WITH_SSH, PASSWORD, WITH_SSH, answer_to, at_terminal, boot_laptop, boot_server
from tests.machines.machine import Machine
from tests.machines.newer_version import NEWER, OBEYS_FAULT
from tests.machines.user import ping

_WITH_PYTHON = (*packages.BUILD_PACKAGES, *WITH_SSH)
_SAYS_32_BITS = """
mv /usr/bin/getconf /usr/bin/real-getconf
printf '#!/bin/sh\\n[ $1 = LONG_BIT ] && echo 32 || real-getconf "$@"\\n' >/usr/bin/getconf
chmod 755 /usr/bin/getconf
"""
"""A system of 32 bits on a kernel of 64 bits, as far as the installer can tell."""


@pytest.fixture(scope="module")
def laptop(shared_bed: Bed) -> Machine:
    serve_index(shared_bed)
    return boot_laptop(shared_bed, packages.tar(NEWER, OBEYS_FAULT))


def test_a_system_of_32_bits_builds_the_sources_once_it_has_python_and_an_index(
    shared_bed: Bed, laptop: Machine
) -> None:
    bare = boot_server(shared_bed, laptop, "bare", packages=BARE_WITH_SSH)
    pi = boot_server(shared_bed, laptop, "pi", packages=_WITH_PYTHON)
    for machine in (bare, pi):
        machine.run(_SAYS_32_BITS)
    pi.write("/etc/pip.conf", "[global]\nindex-url = http://127.0.0.1:1/simple\n")
    before = [traces(bare), traces(pi)]

    no_python, no_index = answer_to(laptop, f"sudo smeg-cli add root@{bare.address} root@{pi.address}", 1)["hosts"]
    assert "Python 3.14 is not installed" in no_python["error"]["message"]
    assert "Connection refused" in no_index["error"]["message"]
    assert "make release" in no_index["error"]["hint"]
    assert [traces(bare), traces(pi)] == before

    use_index(pi)
    with at_terminal(laptop, f"sudo smeg-cli add bob@{pi.address}") as terminal:
        terminal.type_after("Password for sudo", f"{PASSWORD}\n")
        terminal.type_after("building smegmesh", "")
        assert terminal.exit_status() == 0
    laptop.run(ping(pi))
    same = "grep -E '^(version|commit_time|source)=' /opt/smegmesh/manifest"
    assert pi.run(same) == laptop.run(same)
    assert pi.run("find /var/tmp -maxdepth 1 -name 'smeg*'") == ""


def test_too_little_room_is_found_before_anything_is_changed(shared_bed: Bed, laptop: Machine) -> None:
    small = boot_server(shared_bed, laptop, "small")
    small.run("mount -t tmpfs -o size=300m tmpfs /mnt; mkdir /mnt/opt /mnt/tmp")
    small.run("mount --bind /mnt/opt /opt; mount --bind /mnt/tmp /var/tmp")
    add = f"sudo smeg-cli add root@{small.address}"

    def refusal() -> str:
        (host,) = answer_to(laptop, add, status=1)["hosts"]
        assert not host["changed"]
        assert "--" not in host["error"]["hint"]
        return host["error"]["message"]

    assert "300 MB" in refusal()
    small.run("umount /var/tmp; mount -t tmpfs -o size=100m tmpfs /var/tmp")
    assert "/var/tmp" in refusal()
    small.run("mount -o remount,size=300m /var/tmp")
    answer_to(laptop, add)
