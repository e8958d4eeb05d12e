"""Peers relay packets between clients even with firewalld, which lets no other program change its rules. Nothing else
is opened.

firewalld is not installed, because it would start on this machine. Instead, its packages are unpacked for one host of
the test.
"""

import json
import subprocess
from collections.abc import Iterator
from contextlib import closing
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from scenarios.real.hosts import Host
from smeg.util.replacing import replace
from tests.edges.gateway import DNS_PORT, HOME, OFFICE, WORK, Gateway, address, network, opening
from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, wait_for

pytestmark = pytest.mark.long
MESH = "home"
FIREWALLD = ("firewalld", "python3-firewall")
LIBRARIES = ("python3-nftables", "python3-dbus", "python3-gi", "gir1.2-glib-2.0", "libgirepository-1.0-1")
DEBIAN_13 = "trixie"
"""This release has firewalld 2, which applies policies differently from version 1, and refuses other things."""
BUS = """<busconfig><type>system</type><listen>unix:path=/run/dbus/system_bus_socket</listen><auth>EXTERNAL</auth>
<policy context="default"><allow user="*"/><allow own="*"/><allow send_destination="*"/><allow send_type="signal"/>
<allow send_requested_reply="true" send_type="method_return"/><allow send_requested_reply="true" send_type="error"/>
<allow receive_type="method_call"/><allow receive_type="method_return"/><allow receive_type="error"/>
<allow receive_type="signal"/></policy></busconfig>"""
APART = """
table inet apart {{
  chain output {{ type filter hook output priority 0; ip daddr {0} drop; ip6 daddr {1} drop; }}
  chain input {{ type filter hook input priority 0; ip saddr {0} drop; ip6 saddr {1} drop; }}
}}
"""
SYSTEM = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}


@pytest.fixture(
    scope="module",
    params=[
        pytest.param("", id="of this system"),
        pytest.param(DEBIAN_13, id="of Debian 13"),
    ],
)
def unpacked(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("firewalld")
    try:
        apt_get(folder, "download", *LIBRARIES)
        options = packages_from(request.param, folder) if request.param else []
        apt_get(folder, *options, "download", *FIREWALLD)
        for file in folder.glob("*.deb"):
            subprocess.run(["dpkg", "-x", file, folder / "root"], check=True)
    except (OSError, subprocess.SubprocessError) as error:
        pytest.skip(f"the packages of firewalld cannot be had here: {error}")
    return folder / "root"


def packages_from(release: str, folder: Path) -> list[str]:
    """Options with which apt-get uses only this release of Debian, and does not change the package lists of this
    machine."""
    mirrors = apt_get(folder, "indextargets", "--format=$(SITE)", "Label: Debian", "Created-By: Packages")
    mirror, _, _ = mirrors.partition("\n")
    (folder / "sources.list").write_text(f"deb {mirror} {release} main\n")
    folders = {"Etc::SourceList": folder / "sources.list", "Etc::SourceParts": "/dev/null"}
    folders |= {"State": folder, "State::Status": "/var/lib/dpkg/status", "Cache": folder}
    options = [f"-oDir::{name}={path}" for name, path in folders.items()]
    apt_get(folder, *options, "-oAcquire::Languages=none", "update")
    return options


def apt_get(folder: Path, *argv: str) -> str:
    argv = ("apt-get", "-qq", *argv)
    return subprocess.run(argv, cwd=folder, check=True, capture_output=True, text=True, timeout=120).stdout


def start_firewalld(host: Host, root: Path) -> None:
    (host.folder / "bus.conf").write_text(BUS)
    mounts = f"""mkdir -p /run/dbus /run/upper/etc /run/upper/usr /run/work/etc /run/work/usr
for each in etc usr; do
  mount -t overlay overlay -o lowerdir={root}/$each:/$each,upperdir=/run/upper/$each,workdir=/run/work/$each /$each
done"""
    if (done := host.run(["sh", "-ec", mounts], check=False)).returncode:
        pytest.skip(f"no overlay can be mounted here: {done.stderr}")
    host.start(["dbus-daemon", "--config-file=bus.conf", "--nofork"])
    wait_for(
        "the bus is there",
        lambda: host.run(["test", "-S", "/run/dbus/system_bus_socket"], check=False).returncode == 0,
        10,
    )
    host.start(["/usr/sbin/firewalld", "--nofork", "--nopid"], env=SYSTEM)
    wait_for("firewalld runs", lambda: firewall_cmd(host, "--state") == "running", 20)


def firewall_cmd(host: Host, *argv: str) -> str:
    return host.run(["firewall-cmd", *argv], check=False, env=SYSTEM).stdout.strip()


def test_clients_reach_each_other_through_a_peer_with_firewalld_which_opens_nothing_else(unpacked: Path) -> None:
    with make_world() as world:
        backend = world.wireguard()
        peer = Node(world.host("peer"), backend)
        x, y = clients = [Node(world.host(name), backend, role="client") for name in ("x", "y")]
        start_firewalld(peer.host, unpacked)
        for port in ("51800/tcp", "51820/udp"):
            firewall_cmd(peer.host, f"--add-port={port}")
            firewall_cmd(peer.host, "--permanent", f"--add-port={port}")
        zones = firewall_cmd(peer.host, "--permanent", "--list-all-zones")
        all_at_once(node.start for node in (peer, *clients))
        form_mesh([peer, *clients], MESH)
        x.host.run(["nft", "-f", "-"], input=APART.format(y.host.address(4), y.host.address(6)))
        of_y = y.address(MESH)
        wait_for("clients ping each other", lambda: x.pings(of_y), 40)

        for reload in ("--reload", "--complete-reload"):
            assert firewall_cmd(peer.host, reload) == "success"
            wait_for(f"they do so again after {reload}", lambda: x.pings(of_y), 40)
        assert firewall_cmd(peer.host, "--permanent", "--list-all-zones") == zones
        peer.host.start(["python3", "-m", "http.server", "8080", "--bind", "::"])
        url = f"http://[{peer.address(MESH)}]:8080/"
        wait_for("it is served", lambda: peer.host.run(["curl", "-so/dev/null", url], check=False).returncode == 0, 10)
        assert x.host.run(["curl", "-sm2", "-o/dev/null", url], check=False).returncode != 0

        # The command that `doctor` suggests for a closed port opens no other while no short code is pending.
        firewall_cmd(peer.host, "--remove-port=51800/tcp")
        answer = json.loads(peer.cli("--json", "doctor", "--config", "node.yaml", check=False).stdout)
        (hint,) = [row["hint"] for row in answer["checks"] if row["check"] == "firewall" and row["state"] == "wrong"]
        peer.host.run(["sh", "-ec", hint.split("`")[1]], env=SYSTEM)
        assert firewall_cmd(peer.host, "--list-ports") == "51800/tcp 51820/udp"
        peer.stop()
        assert firewall_cmd(peer.host, "--policy=smegmesh", "--list-rich-rules") == ""


@pytest.fixture
def gateway(unpacked: Path) -> Iterator[Gateway]:
    with make_world() as world, closing(Gateway(world)) as made:
        start_firewalld(made.host, unpacked)
        yield made


@pytest.mark.parametrize("zone", ["", "internal"], ids=["office in no zone", "office in a zone"])
def test_firewalld_passes_ipv4_for_shares_and_exits_and_nothing_else(gateway: Gateway, zone: str) -> None:
    if zone:
        firewall_cmd(gateway.host, f"--zone={zone}", f"--add-interface={OFFICE}")
    gateway.serve_dns()
    assert gateway.blocks(HOME, OFFICE, 4)
    share = opening(4, beyond=True, dns_port=DNS_PORT)
    assert gateway.ensure(share) == {}
    assert gateway.passes(HOME, OFFICE, 4)
    assert gateway.answers(HOME, 4, 53, 30) == ["udp", "tcp"]
    assert gateway.answers(HOME, 4, DNS_PORT, 0.2) == []
    assert gateway.blocks(HOME, OFFICE, 6)
    if zone:
        # Within a zone, firewalld itself forwards packets.
        assert firewall_cmd(gateway.host, f"--get-zone-of-interface={OFFICE}") == zone
        assert gateway.blocks(OFFICE, HOME, 4)

    both_ways = opening(4, beyond=True, behind=(network(OFFICE, 4),))
    assert gateway.ensure(both_ways) == {}
    assert gateway.passes(OFFICE, HOME, 4)
    gateway.sh("nft add table ip another")
    assert gateway.ensure(both_ways) == {}
    assert not any("firewall-cmd" in command[0] for command in gateway.started)

    assert gateway.ensure(restarted=True) == {}
    assert gateway.blocks(HOME, OFFICE, 4)
    assert gateway.failures == []


def test_an_exit_with_firewalld_passes_packets_on_to_the_exit_that_it_uses(gateway: Gateway) -> None:
    firewall_cmd(gateway.host, "--zone=internal", f"--add-interface={WORK}")
    gateway.sh(f"ip route add default via {address(WORK, 4)}")
    gateway.machines[WORK].run(["ip", "address", "add", "192.0.2.1/32", "dev", "lo"])
    to_exit = replace(opening(4, WORK, between_members=True), routed=(network(WORK, 4), IPv4Network("0.0.0.0/0")))
    for wanted in ([opening(4, beyond=True)], [opening(4, between_members=True), to_exit]):
        assert gateway.ensure(*wanted) == {}
        gateway.machines[HOME].run(["ping", "-c1", "-w20", "192.0.2.1"])


def test_the_rules_that_the_owner_adds_to_firewalld_open_it_and_stay(gateway: Gateway) -> None:
    share = opening(4, beyond=True)
    gateway.sh(gateway.ensure(share, manage=False)[share].hint.split("`")[1])
    assert gateway.ensure(share, manage=False) == {}
    assert gateway.passes(HOME, OFFICE, 4)
    gateway.ensure(restarted=True)
    assert gateway.passes(HOME, OFFICE, 4)
