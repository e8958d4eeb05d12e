"""An emulated ARM machine, `pi`, with the kernel's WireGuard and a very slow CPU.

The tests of an architecture build on each other. At first pi is the server of two x86 clients, whose NATs drop each
other's packets. At the end it is a client itself.
"""

import json
import os
import re
from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

import pytest

from tests.arm import trees
from tests.arm.guest import Guest
from tests.helpers.nodes import wait_for_value
from tests.machines import packages
from tests.machines.bed import Bed, open_bed, switch_on
from tests.machines.logins import WITH_SSH, add_alice, answer_to, as_alice, members
from tests.machines.machine import Machine
from tests.machines.processes import DAEMON
from tests.machines.relaying import block_direct_paths, packets_relayed_by_daemon
from tests.machines.traffic import OFFICE, PRINTER, Running, add_printer, command, put_program
from tests.machines.user import install, mesh_addresses, ping, wait_until_all_reach_each_other

pytestmark = [
    pytest.mark.kernel,
    pytest.mark.skipif(not os.environ.get("SMEG_ARM"), reason="`make test-arm` runs these tests"),
    pytest.mark.timeout(2 * trees.STEP_SECONDS),
]


class Home(NamedTuple):
    bed: Bed
    pi: Guest
    laptop: Machine
    desk: Machine
    added: dict
    """The result of `smeg-cli add` for pi."""


@pytest.fixture(scope="module", params=["arm64", "armhf"])
def architecture(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module")
def home(architecture: str) -> Iterator[Home]:
    """`add` installs the release's tar file on arm64. The armhf system has been installed from source."""
    tar = packages.tar(processor="aarch64") if architecture == "arm64" else None
    tree = trees.userland(architecture) if tar else trees.armhf_with_smegmesh()
    packages.deb(trees.RELEASE)
    with open_bed(trees.RELEASE) as bed:
        pi = Guest(bed.router, tree)
        pi.switch_on()
        laptop, desk = (bed.add(name, packages=WITH_SSH, nat="home") for name in ("laptop", "desk"))
        try:
            switch_on(laptop, desk)
            install(laptop, desk)
            add_alice(laptop)
            block_direct_paths(bed, laptop, desk)
            pi.wait_until_booted()
            pi.run("cat >>.ssh/authorized_keys", stdin=laptop.file("/home/alice/key.pub").read_bytes())
            known = f"{pi.address} {pi.run('cat /etc/ssh/ssh_host_ed25519_key.pub')}"
            laptop.run(as_alice("cat >>.ssh/known_hosts"), stdin=known.encode())
            laptop.run("smeg-cli up --no-invite")
            if tar:
                laptop.put(tar, "/srv/arm64.tar.gz")
            add = (
                f"sudo smeg-cli add root@{pi.address} --prefix {OFFICE} {'--package /srv/arm64.tar.gz' if tar else ''}"
            )
            (added,) = answer_to(laptop, add)["hosts"]
            join(desk, laptop, "client")
            pi.run("command -v python3 || ln -s /opt/smegmesh/bin/python3 /usr/local/bin/")
            for machine in (pi, laptop, desk):
                put_program(machine)
            yield Home(bed, pi, laptop, desk, added)
        finally:
            print(pi.describe())


def join(machine: Machine, admin: Machine, role: str) -> None:
    token = json.loads(admin.run("smeg-cli --json invite"))["token"]
    machine.run(f"smeg-cli up --no-invite --no-ping --timeout 2m --role {role} -", stdin=token.encode())


def problems(machine: Machine | Guest) -> list[dict]:
    return json.loads(machine.attempt("smeg-cli --json status 2>/dev/null").stdout)["problems"]


def test_it_joins_with_the_kernels_wireguard_and_without_root(home: Home, architecture: str) -> None:
    pi = home.pi
    assert home.added["problems"] == []
    assert pi.run("uname -m; dpkg --print-architecture").split() == ["aarch64", architecture]
    links = json.loads(pi.run("ip -json -details link"))
    assert [link["linkinfo"]["info_kind"] for link in links if link["ifname"].startswith("smeg")] == ["wireguard"]
    assert pi.run(f"stat -c %U /proc/{DAEMON}") == "smeg-node\n"


def test_names_lead_to_both_addresses_of_each_member(home: Home) -> None:
    for source, target in ((home.pi, home.laptop), (home.pi, home.desk), (home.desk, home.pi)):
        for address in mesh_addresses(source, target):
            source.eventually(ping(address))
    home.pi.eventually(ping("laptop"))


def test_its_kernel_relays_between_two_clients(home: Home) -> None:
    Running(home.desk, "serve")
    addresses = mesh_addresses(home.laptop, home.desk)
    for address in addresses:
        home.laptop.eventually(ping(address))
    wait_for_value("the path", lambda: members(home.laptop)["desk"]["path"], "relay", 60)
    transfer = partial(home.laptop.run, command(home.laptop, "transfer", *addresses))
    wait_for_value("the packets that the daemon relays", lambda: packets_relayed_by_daemon(home.pi, transfer), 0, 60)


def test_it_shares_a_subnet(home: Home) -> None:
    add_printer(home.pi)
    assert not home.laptop.succeeds(command(home.laptop, "ask", PRINTER))
    home.pi.run(f"smeg-cli share {OFFICE}")
    home.laptop.eventually(command(home.laptop, "ask", PRINTER))
    home.laptop.run(command(home.laptop, "transfer", PRINTER))
    home.pi.run(f"smeg-cli unshare {OFFICE}")


def wait_until_only_the_laptop_gets_in(home: Home) -> None:
    for address in mesh_addresses(home.desk, home.pi):
        home.pi.eventually(ping(home.desk))
        home.laptop.eventually(ping(address))
        home.desk.eventually(f"! ping -n -c 3 -W 3 {address}")


def test_it_enforces_rules(home: Home) -> None:
    home.laptop.write("/root/rules.yaml", "allow: [{from: laptop}, {from: pi}]")
    home.laptop.run("smeg-cli rules apply /root/rules.yaml")
    wait_until_only_the_laptop_gets_in(home)


def test_a_slow_cpu_has_caused_no_alarm(home: Home) -> None:
    assert [problems(machine) for machine in (home.pi, home.laptop, home.desk)] == [[], [], []]
    home.pi.run("smeg-cli doctor")
    log = home.pi.run("journalctl --unit smeg-node")
    assert set(re.findall(r"Z \[(\w+) *\]", log)) == {"info"}, log


def test_tunnels_names_rules_and_relaying_are_back_after_a_reboot(home: Home) -> None:
    home.pi.reboot()
    assert home.pi.run("systemctl show --property NRestarts --value smeg-node; systemctl --failed --quiet") == "0\n"
    wait_until_only_the_laptop_gets_in(home)
    home.laptop.eventually(ping(home.desk))
    home.laptop.run("smeg-cli rules remove")


def test_it_is_relayed_as_a_client(home: Home) -> None:
    bed, pi, laptop, desk, _ = home
    (server,) = bed.boot("server", packages=WITH_SSH)
    install(server)
    join(server, laptop, "peer")
    wait_until_all_reach_each_other(laptop, desk, server)
    laptop.run("smeg-cli grant home pi --role client")
    wait_for_value("the role", lambda: members(desk)["pi"]["role"], "client", 60)
    block_direct_paths(bed, desk, pi)
    wait_for_value("the path", lambda: members(desk)["pi"]["path"], "relay", 60)
    wait_until_all_reach_each_other(pi, desk, server)
    wait_for_value("the problems", lambda: problems(pi), [], 60)
