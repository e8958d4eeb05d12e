"""The daemon as nearly everybody runs it: under systemd, as a user of its own, and with WireGuard in the kernel.

Where this machine's kernel has no WireGuard, `make test-kernel` boots the machines in a guest. The tests share one
mesh: a server, and three clients whose NATs drop each other's packets.
"""

import json

import pytest

from scenarios.real.sysctls import add_namespace
from tests.helpers.left_out import need
from tests.helpers.nodes import wait_for, wait_for_value
from tests.machines.bed import Bed, switch_on
from tests.machines.machine import INTERFACE, Machine
from tests.machines.processes import DAEMON
from tests.machines.relaying import block_direct_paths, packets_relayed_by_daemon
from tests.machines.router import INTERNET, INTERNET_NAME, NETWORK
from tests.machines.traffic import OFFICE, PRINTER, Running, add_printer, command, put_program
from tests.machines.user import form_mesh, install, mesh_addresses, ping
from tests.machines.watching import no_ping_lost, traces_in_the_running_system

NO_RESTART = "/etc/systemd/system/smeg-node.service.d/test.conf"
PHONE = f"""
{add_namespace("phone")}
ip link add phone master wire up type veth peer name eth0 netns phone
ip -netns phone address add {NETWORK}.250/24 dev eth0
ip -netns phone link set eth0 up
mount -t tmpfs -o mode=700 tmpfs /etc/wireguard
cat >/etc/wireguard/wg0.conf
ip netns exec phone wg-quick up wg0
"""


@pytest.fixture(scope="module")
def machines(shared_bed: Bed) -> list[Machine]:
    router = shared_bed.router
    if not router.succeeds("ip link add probe type wireguard; ip link delete probe"):
        pytest.skip("this kernel has no WireGuard; `make test-kernel` runs these tests")
    server = shared_bed.add("server")
    clients = [shared_bed.add(name, nat="home") for name in ("laptop", "desk", "nas")]
    block_direct_paths(shared_bed, *clients)
    made = [server, *clients]
    for machine in made:
        put_program(machine)
    switch_on(*made)
    install(*made)
    form_mesh(*made)
    return made


def interfaces(machine: Machine) -> dict[int, str]:
    """The kind of each interface of a mesh, by its index."""
    links = json.loads(machine.run("ip -json -details link"))
    return {link["ifindex"]: link["linkinfo"]["info_kind"] for link in links if link["ifname"].startswith("smeg")}


def member(asker: Machine, machine: Machine) -> dict:
    return next(
        row for row in json.loads(asker.run("smeg-cli --json members"))["members"] if row["name"] == machine.name
    )


def test_the_daemon_is_not_root_and_its_tunnels_are_the_kernels(machines: list[Machine]) -> None:
    for machine in machines:
        assert machine.run(f"stat -c %U /proc/{DAEMON}") == "smeg-node\n"
        assert set(machine.run(f"grep ^Cap /proc/{DAEMON}/status | cut -f 2").split()) == {"0000000000003400"}
        assert list(interfaces(machine).values()) == ["wireguard"]
    for machine in machines[:2]:
        machine.eventually("smeg-cli doctor")


def test_clients_reach_each_other_through_the_relay(machines: list[Machine]) -> None:
    _, laptop, desk, _ = machines
    for address in mesh_addresses(laptop, desk):
        laptop.eventually(ping(address))
    assert (member(laptop, desk)["role"], member(laptop, desk)["path"]) == ("client", "relay")


def crash_and_clean_up(machine: Machine) -> None:
    machine.write(NO_RESTART, "[Service]\nRestart=no\n")
    machine.run(f"systemctl daemon-reload; kill -KILL {DAEMON}")
    machine.eventually("systemctl is-failed smeg-node")
    assert "smeg_out" in machine.run("ip link")
    machine.run(f"smeg-node --clean-up; rm {NO_RESTART}; systemctl daemon-reload; systemctl reset-failed")
    wait_for_value("the traces", lambda: traces_in_the_running_system(machine), [], 10)


def test_the_kernel_relays_two_transfers_of_one_sender_with_and_without_rx_gro_list(
    shared_bed: Bed, machines: list[Machine]
) -> None:
    need("ethtool")
    server, laptop, *receivers = machines
    addresses = [mesh_addresses(laptop, receiver)[0] for receiver in receivers]
    for receiver in receivers:
        Running(receiver, "serve")

    def set_features(features: str) -> None:
        shared_bed.router.run(f"ip netns exec {server.network_namespace} ethtool -K {INTERFACE} {features}")
        # A daemon that merely restarts keeps the rules for relaying until the next handshake.
        server.run("systemctl stop smeg-node; systemctl start smeg-node")
        for address in addresses:
            laptop.eventually(ping(address))

    def packets_that_the_daemon_forwards() -> int:
        return packets_relayed_by_daemon(server, lambda: laptop.run(command(laptop, "transfer", *addresses)))

    # A veth interface joins packets only if the other end of its cable has no segmentation offload.
    shared_bed.router.run(f"ethtool -K {server.cable} tso off tx-udp-segmentation off")
    set_features("gro on rx-gro-list on")
    wait_for("the kernel forwards the data", lambda: packets_that_the_daemon_forwards() < 50, 10)
    assert "smeg_out" in server.run("ip link")
    crash_and_clean_up(server)
    set_features("gro on rx-gro-list off")
    wait_for_value("the packets that the daemon forwards", packets_that_the_daemon_forwards, 0, 10)
    assert "smeg_out" not in server.run("ip link")


def test_rules_keep_packets_out(machines: list[Machine]) -> None:
    server, laptop, desk, _ = machines
    server.write("/root/rules.yaml", "allow: [{from: laptop}]")
    server.run("smeg-cli rules apply /root/rules.yaml")
    for target in (server, laptop):
        for address in mesh_addresses(desk, target):
            desk.eventually(f"! {ping(address)}")
    for target in (server, desk):
        laptop.eventually(ping(target))
    server.run("smeg-cli rules remove")
    desk.eventually(ping(laptop))


def test_a_client_reaches_a_shared_network(machines: list[Machine]) -> None:
    server, laptop, *_ = machines
    add_printer(server)
    assert not laptop.succeeds(command(laptop, "ask", PRINTER))
    server.run(f"smeg-cli share {OFFICE}")
    laptop.eventually(command(laptop, "ask", PRINTER))


def test_a_client_reaches_the_internet_through_an_exit(shared_bed: Bed, machines: list[Machine]) -> None:
    server, laptop, *_ = machines
    Running(shared_bed.router, "serve")
    seen_as = f"{command(laptop, 'ask', INTERNET)} | grep -x"
    server.run("smeg-cli exit offer")
    laptop.eventually("smeg-cli exit use")
    laptop.eventually(f"{seen_as} {server.address}; getent ahostsv4 {INTERNET_NAME}")
    laptop.run("smeg-cli exit off")
    laptop.eventually(f"{seen_as} {laptop.public_address}")


def test_a_phone_reaches_the_members(shared_bed: Bed, machines: list[Machine]) -> None:
    need("wg-quick")
    server, laptop, *_ = machines
    added = json.loads(server.run(f"smeg-cli --json device add phone --dns none --endpoint {server.address}"))
    shared_bed.router.run(PHONE, stdin=added["configuration"].encode())
    for address in (*mesh_addresses(laptop, server), *mesh_addresses(server, laptop)):
        shared_bed.router.eventually(f"ip netns exec phone {ping(address)}")
    server.run("smeg-cli device remove phone")


@pytest.mark.parametrize("end", ["systemctl restart smeg-node", f"kill -KILL {DAEMON}"], ids=["restart", "kill"])
def test_the_next_daemon_adopts_the_interface(machines: list[Machine], end: str) -> None:
    server, laptop, *_ = machines
    before = interfaces(server)
    with no_ping_lost(laptop, server):
        daemon = server.run(f"echo {DAEMON}; {end}").strip()
        server.eventually(f"test ! -e /proc/{daemon}; smeg-cli members")
    assert interfaces(server) == before
    assert server.run(f"stat -c %U /proc/{DAEMON}") == "smeg-node\n"


def test_a_new_key_gets_a_second_interface_until_the_overlap_ends(machines: list[Machine]) -> None:
    server, laptop, desk, _ = machines
    for machine in (laptop, server):
        old = member(desk, machine)["address"]
        before = interfaces(machine)
        machine.run("smeg-cli rotate-key")
        new = member(machine, machine)["address"]
        assert new != old
        for address in (new, old):
            desk.eventually(ping(address))
        assert list(interfaces(machine).values()) == ["wireguard", "wireguard"]
        machine.run("smeg-cli rotate-key --end-old")
        wait_for_value("the interfaces", lambda machine=machine: interfaces(machine), before, 10)
        desk.eventually(ping(new))


def test_leaving_removes_the_interface_and_so_does_stopping(machines: list[Machine]) -> None:
    server, laptop, *_ = machines
    laptop.run("smeg-cli leave-mesh")
    assert interfaces(laptop) == {}
    server.run("systemctl stop smeg-node")
    wait_for_value("the traces", lambda: traces_in_the_running_system(server), [], 10)
