"""The guide for unprivileged containers, pasted on a machine with LXC and with rootless Podman.

Both containers have a copy of the machine's own files, with the package of smegmesh.
"""

import shlex
from collections.abc import Iterator

import pytest

from tests.helpers.pasting import blocks, with_code
from tests.machines import packages
from tests.machines.bed import Bed, open_bed, switch_on
from tests.machines.machine import Machine
from tests.machines.router import INTERNET
from tests.machines.shell import Shell
from tests.machines.user import PACKAGE, install, ping

GUIDE = "docs/guides/docker.md#Unprivileged containers"
GIVING_DEVICE, JOINING_IN_LXC, STARTING_PODMAN, JOINING_IN_PODMAN, CHECK = (
    block.replace("sudo ", "") for block in blocks(GUIDE, "sh")
)
ENGINES = ("lxc", "podman", "passt", "uidmap", "crun", "sudo")
NEIGHBOUR = "192.168.1.20"
"""An address of the containers' host, at which a web server listens."""
AS_ROOT_OF_BOX = "lxc-usernsexec -m b:0:100000:65536 --"
FILES = "/var/lib/lxc/box/rootfs"

# The machine is a container itself, with parts of /proc and /sys covered. A user namespace may mount these file systems
# only if they are mounted whole somewhere, so this does what LXC's own nesting.conf does.
HOST = f"""
mkdir -p /run/whole/proc /run/whole/sys
mount -t proc proc /run/whole/proc
mount -t sysfs sysfs /run/whole/sys
echo root:100000:65536 | tee -a /etc/subuid >>/etc/subgid
ip link add lan up type bridge
ip address add {NEIGHBOUR}/24 dev lan
systemd-run python3 -m http.server --directory /srv 8000

mkdir -p {FILES}
chown 100000:100000 {FILES}
cd {FILES}
tar -C / -c --exclude='var/lib/lxc/*' --exclude=usr/share/doc bin sbin lib lib64 etc usr var root |
  {AS_ROOT_OF_BOX} tar -x
{AS_ROOT_OF_BOX} sh -ec '
  mkdir dev proc sys run tmp
  chmod 1777 tmp
  echo box >etc/hostname
  : >etc/machine-id
  rm etc/systemd/system/*/lxc*'
"""
BOX = f"""\
lxc.include = /usr/share/lxc/config/common.conf
lxc.include = /usr/share/lxc/config/userns.conf
lxc.idmap = u 0 100000 65536
lxc.idmap = g 0 100000 65536
lxc.rootfs.path = dir:{FILES}
lxc.uts.name = box
lxc.net.0.type = veth
lxc.net.0.link = lxcbr0
lxc.net.0.flags = up
# The machine's own /sys is read-only.
lxc.mount.auto =
lxc.mount.auto = cgroup:mixed proc:mixed sys:ro
"""
# Podman cannot keep its overlays on the machine's overlay, and the user has no session of systemd.
USER = """
useradd --create-home ada
mount -t tmpfs -o uid=ada,mode=700 tmpfs /home/ada
printf '[engine]\\ncgroup_manager = "cgroupfs"\\n' >/etc/containers/containers.conf
"""


class Inside(Shell):
    """A shell that a command on a machine opens: in a container, or as another user."""

    def __init__(self, machine: Machine, name: str, entering: str) -> None:
        self.name, self._machine, self._entering = name, machine, entering

    def argv(self, command: str) -> list[str]:
        return self._machine.argv(f"cd /; {self._entering} sh -ec {shlex.quote(command)}")


@pytest.fixture(scope="module")
def ready_bed() -> Iterator[Bed]:
    """`server` has the mesh. On `host`, the container `box` runs, and has the package but not the device."""
    with open_bed(13) as bed:
        server, host = bed.add("server"), bed.add("host", packages=ENGINES)
        switch_on(server, host)
        install(server)
        server.run("smeg-cli up --no-invite; smeg-cli exit offer")
        host.put(packages.deb(host.release), PACKAGE)
        host.run(HOST)
        host.write("/var/lib/lxc/box/config", BOX)
        host.run("lxc-start box")
        booted_box(host).run(f"dpkg --install {PACKAGE}")
        yield bed


def booted_box(host: Machine) -> Inside:
    box = Inside(host, "box", "lxc-attach box --")
    box.eventually("systemctl is-system-running | grep -E 'running|degraded'; ip -4 route show default | grep via")
    return box


def with_new_code(server: Machine, block: str) -> str:
    return with_code(block, server.run("smeg-cli invite --code"))


def fetch(address: str) -> str:
    return f"python3 -c 'import urllib.request as r; r.urlopen(\"http://{address}:8000\", timeout=5)'"


def test_an_lxc_container_is_told_what_it_lacks_and_then_works_like_a_machine(ready_bed: Bed) -> None:
    server, host = ready_bed.machines.values()
    box = booted_box(host)
    assert box.run("cat /proc/self/uid_map").split() == ["0", "100000", "65536"]

    def is_told(cause: str, remedy: str) -> None:
        for command in (with_new_code(server, JOINING_IN_LXC), "smeg-cli doctor"):
            done = box.attempt(command)
            assert done.returncode != 0
            assert cause in done.stdout
            assert remedy in done.stdout

    is_told("there is no /dev/net/tun", "smeg-cli manual docker")
    assert "lxc.mount.entry" in box.run("smeg-cli manual docker")
    host.run(f"chmod 600 /dev/net/tun\n{GIVING_DEVICE}")
    booted_box(host)
    is_told("cannot open /dev/net/tun", "chmod 666 /dev/net/tun")
    host.run("chmod 666 /dev/net/tun")
    box.run(with_new_code(server, JOINING_IN_LXC))
    server.eventually(CHECK)

    server.run("smeg-cli grant box --prefix 10.0.3.0/24")
    box.eventually("smeg-cli share 10.0.3.0/24")
    server.eventually(fetch("10.0.3.1"))
    box.run("smeg-cli exit use server")
    assert "smeg-home" in box.run(f"{ping(INTERNET)} -W 30; ip route get {INTERNET}")
    box.run("smeg-cli exit off")
    server.run("echo 'allow: [{from: box}]' >/root/rules.yaml; smeg-cli rules apply /root/rules.yaml")
    server.eventually(f"! {CHECK}")
    box.eventually(ping(server))
    box.eventually("smeg-cli status")
    server.run("smeg-cli rules remove")


def test_a_container_of_rootless_podman_joins_and_shares_a_network(ready_bed: Bed) -> None:
    server, host = ready_bed.machines.values()
    host.run(f"{USER}chmod 666 /dev/net/tun")
    as_user = "runuser -u ada -- env HOME=/home/ada"
    files = f"{AS_ROOT_OF_BOX} tar -C {FILES} -c --exclude=./var/lib/smegmesh --exclude=./etc/smegmesh ."
    host.run(f"""cd /; {files} | {as_user} podman import --change 'ENTRYPOINT ["smeg-node"]' - smegmesh""", seconds=600)
    user, app = Inside(host, "ada", as_user), Inside(host, "app", f"{as_user} podman exec app")

    user.run(STARTING_PODMAN)
    user.eventually("podman logs app 2>&1 | grep starting")
    user.run(with_new_code(server, JOINING_IN_PODMAN))
    server.eventually(CHECK.replace("box", "app"))
    app.eventually(ping(server))
    app.eventually("smeg-cli status | grep 'client in home'")

    server.run(f"smeg-cli grant app --prefix {NEIGHBOUR}/32")
    app.eventually(f"smeg-cli share {NEIGHBOUR}")
    server.eventually(fetch(NEIGHBOUR))
