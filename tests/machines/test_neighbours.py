"""Other programs that manage the network are restarted beside a running mesh. Names, pings and rules still work."""

import json
from concurrent.futures import ThreadPoolExecutor
from itertools import permutations

import pytest

from tests.helpers.nodes import wait_for_value
from tests.machines.bed import Bed, switch_on
from tests.machines.machine import Machine
from tests.machines.user import form_mesh, install, mesh_name, ping

ALLOWED, FORBIDDEN = 8080, 9090
"""Two ports on every machine. The firewalls let both through, and the rules of the mesh only the first."""
RULES = f"allow: [{{from: all, to: all, ports: [icmp, {ALLOWED}]}}]"
OPEN_PORTS = ("51800/tcp", "51800/udp", "51820/tcp", "51820/udp", f"{ALLOWED}/tcp", f"{FORBIDDEN}/tcp")
FAMILIES = ("-6", "-4")
_PORTS = f"""[Socket]
ListenStream={ALLOWED}
ListenStream={FORBIDDEN}
Accept=yes
TriggerLimitIntervalSec=0
[Install]
WantedBy=sockets.target
"""


@pytest.fixture(scope="module")
def machines(shared_bed: Bed) -> dict[str, Machine]:
    """A mesh with rules, on machines whose firewalls are on. systemd-resolved insists on TLS."""
    # firewalld does not start without /etc/protocols, which a minimal Debian 12 lacks.
    protocols = ["netbase"] if shared_bed.release == 12 else []
    office = shared_bed.add("office", packages=["systemd-resolved"])
    server = shared_bed.add("server", packages=["docker.io", "ufw"])
    desktop = shared_bed.add("desktop", packages=["network-manager", "systemd-resolved", "firewalld", *protocols])
    made = (office, server, desktop)
    for machine in (office, desktop):
        machine.write("/etc/systemd/resolved.conf.d/tls.conf", "[Resolve]\nDNSOverTLS=yes\n")
    for machine in made:
        machine.write("/etc/systemd/system/ports.socket", _PORTS)
        machine.write("/etc/systemd/system/ports@.service", "[Service]\nExecStart=/bin/true\n")
        machine.prepare("systemctl enable ports.socket")
    office.prepare("systemctl enable nftables")
    switch_on(*made)
    server.run(f"for port in {' '.join(OPEN_PORTS)}; do ufw allow $port; done; ufw --force enable")
    opened = " ".join(f"--add-port={port}" for port in OPEN_PORTS)
    desktop.eventually("firewall-cmd --state")
    desktop.run(f"firewall-cmd {opened}; firewall-cmd --runtime-to-permanent")
    install(*made)
    form_mesh(*made)
    for source, target in permutations(made, 2):
        for family in FAMILIES:
            source.eventually(connect(family, target, FORBIDDEN))
    office.write("/root/rules.yaml", RULES)
    office.run("smeg-cli rules apply /root/rules.yaml")
    wait_until_all_works(office, server, desktop)
    return shared_bed.machines


def connect(family: str, target: Machine, port: int) -> str:
    """The command that connects to a port of a member."""
    address = f"$(getent ahostsv{family[1]} {mesh_name(target)} | grep -om 1 '^[^ ]*')"
    return f'timeout 1 bash -c "true </dev/tcp/{address}/{port}"'


def wait_until_all_works(machine: Machine, *others: Machine) -> None:
    """Wait until a machine and the others reach each other as the rules say, and its `status` agrees."""
    pairs = [pair for other in others for pair in ((machine, other), (other, machine))]
    ways = [(source, target, family) for source, target in pairs for family in FAMILIES]

    def check(source: Machine, target: Machine, family: str) -> None:
        source.eventually(f"{ping(target)} {family}")
        if target.name == "server":
            # The other two answer for their names by LLMNR, so those may lead beside the mesh.
            source.eventually(f"{ping(target.name)} {family}")
        source.eventually(connect(family, target, ALLOWED))
        source.eventually(f"! {connect(family, target, FORBIDDEN)}")

    def status() -> tuple[list[object], int]:
        answer = json.loads(machine.attempt("smeg-cli --json status").stdout)
        return answer["problems"], answer["meshes"][0]["alive"]

    with ThreadPoolExecutor(len(ways)) as pool:
        list(pool.map(lambda way: check(*way), ways))
    wait_for_value(f"{machine.name} has no problems, and all members are alive", status, ([], 1 + len(others)), 30)


@pytest.mark.parametrize(
    ("name", "command"),
    [
        ("office", "systemctl restart systemd-networkd"),
        ("office", "systemctl restart systemd-resolved"),
        ("office", "systemctl restart nftables"),
        ("server", "systemctl restart ufw"),
        ("server", "systemctl restart docker"),
        ("desktop", "systemctl restart NetworkManager; nm-online"),
        ("desktop", "systemctl restart systemd-resolved"),
        ("desktop", "systemctl restart firewalld"),
    ],
    ids=lambda value: value.split(";")[0].split()[-1],
)
def test_the_mesh_works_after_a_restart_of(machines: dict[str, Machine], name: str, command: str) -> None:
    machine, others = machines[name], [other for other in machines.values() if other.name != name]
    daemon = machine.run("systemctl show --property=InvocationID smeg-node")
    machine.run(command)
    wait_until_all_works(machine, *others)
    assert machine.run("systemctl show --property=InvocationID smeg-node") == daemon
