"""A user's steps on the machines: install smegmesh, form a mesh, and ping."""

import re
from concurrent.futures import ThreadPoolExecutor
from itertools import permutations

from tests.machines import packages
from tests.machines.machine import Machine

PACKAGE = "/root/smegmesh.deb"
PHONE = ("curl", "procps", "systemd-resolved", "wireguard-tools")
"""The packages of a machine that stands in for a phone."""
ANYBODY = "setpriv --reuid=nobody --regid=nogroup --clear-groups"
"""Before a command: a user without any rights runs it."""


def install(*machines: Machine, commit: str | None = packages.COMMIT) -> None:
    """Install the package of the working tree, or of a commit. Where one is installed, this is an upgrade."""
    for machine in machines:
        machine.put(packages.deb(machine.release, commit), PACKAGE)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda machine: machine.run(f"dpkg --install {PACKAGE}"), machines))


def invitation(machine: Machine) -> str:
    """Run `smeg-cli up`, and return the command that it prints for the next machine."""
    said = machine.run("smeg-cli up")
    found = re.search(r"smeg-cli up \S+@\S+", said)
    assert found is not None, said
    return found[0]


def form_mesh(first: Machine, *others: Machine) -> None:
    """Form the mesh `home` as the README says, and wait until all reach each other."""
    if not others:
        invitation(first)
    for other in others:
        other.run(invitation(first))
    wait_until_all_reach_each_other(first, *others)


def mesh_name(machine: Machine) -> str:
    """The long name of a member. It always leads into the mesh."""
    return f"{machine.name}.home.smeg"


def mesh_addresses(asker: Machine, member: Machine) -> list[str]:
    """The IPv4 and the IPv6 address of a member, as another one finds them."""
    return [asker.eventually(f"getent ahostsv{family} {mesh_name(member)}").split()[0] for family in (4, 6)]


def ping(target: Machine | str) -> str:
    """The command that sends one ping to a name or an address, or to a machine through the mesh."""
    return f"ping -n -c 1 -W 1 {target if isinstance(target, str) else mesh_name(target)}"


def wait_until_all_reach_each_other(*machines: Machine) -> None:
    for source, target in permutations(machines, 2):
        source.eventually(ping(target))


def scan(phone: Machine, file: str) -> None:
    phone.write("/etc/wireguard/wg0.conf", file)
    phone.run("systemctl restart wg-quick@wg0")


def preinstall(machine: Machine, names: str) -> None:
    """As in an image of a cloud, apt has no lists afterwards."""
    machine.run(f"apt-get update; apt-get install -y --no-install-recommends {names}; rm -r /var/lib/apt/lists/*")
