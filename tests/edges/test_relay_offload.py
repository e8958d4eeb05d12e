"""The kernel passes on the data packets of other members' WireGuard sessions, and only these."""

import json
import sys
from typing import Any

import pytest

from scenarios.real.hosts import Host, World
from tests.helpers.nodes import need_rewriting, wait_for

pytestmark = pytest.mark.slow

FAMILIES = pytest.mark.parametrize("family", [4, pytest.param(6, marks=pytest.mark.long)])
FAR = {4: "10.78.0.2", 6: "fd78::2"}
"""The addresses of the host `far`, behind the host `router`."""

IMPORTS = """
import json, socket, subprocess, sys
from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.flow import Flow
from smeg.edges.wireguard.relay_offload import RelayOffload

def bound(host, port):
    made = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM)
    made.bind(("", port))
    return made
"""
RELAY = """
ends = [Endpoint(host, 51820) for host in sys.argv[1:]]
port, rules, flows = bound(ends[0].host, 51820), RelayOffload(51820), set()
print("ready", flush=True)
while True:
    packet, (host, *_) = port.recvfrom(2000)
    source, to = sorted(ends, key=lambda end: end.host != host)
    print("data" if packet[0] == 4 else "handshake", flush=True)
    if packet[0] in (1, 2):
        flows.add(Flow(to, int.from_bytes(packet[4:8], "little"), source))
        assert rules.set(flows) == flows
    port.sendto(packet, (to.host, to.port))
"""
"""Passes on packets between two members, and adds a flow for each session number in a handshake."""
LISTENER = """
port = bound(sys.argv[1], 40000)
print("[]", flush=True)
while True:
    packet, (host, number, *_) = port.recvfrom(5000)
    print(json.dumps([packet[8:32].decode().strip(), host, number]), flush=True)
"""
SENDER = """
for to, number, packet in json.load(sys.stdin):
    with bound(to, number) as port:
        port.sendto(bytes.fromhex(packet), (to, 40000))
"""
CHECKSUMS = """
import array, fcntl, struct
ETHTOOL, SET_CHECKSUMS = 0x8946, 0x17
off = array.array("I", [SET_CHECKSUMS, 0])
with socket.socket() as any_socket:
    fcntl.ioctl(any_socket, ETHTOOL, struct.pack("16sP", b"eth0", off.buffer_info()[0]))
"""
"""Makes the kernel compute the checksums of what it sends. Otherwise a network of one machine never checks them."""
TAKEN = """
def sent_to():
    return subprocess.run(["nft", "list", "table", "netdev", "smeg-relay-7"], capture_output=True, text=True).stdout

def flow(source, to, session=5):
    return Flow(Endpoint(source, 51820), session, Endpoint(to, 51820))

near, other = flow("10.77.0.1", "10.77.0.9"), flow("fd77::1", "fd77::9")
into_mesh = "link add smeg-x type bridge\\nlink set smeg-x up\\nroute add 10.88.0.0/16 dev smeg-x\\n"
subprocess.run(["ip", "-batch", "-"], input=into_mesh, text=True, check=True)
not_taken = [
    flow("10.77.0.1", "10.88.0.1"),
    flow("10.88.0.1", "10.77.0.9"),
    flow("10.77.0.1", "fd77::9"),
    flow("10.77.0.1", "127.0.0.1"),
    flow("fd77::1", "::1"),
    flow("10.77.0.1", "192.0.2.1"),
    flow("10.77.0.1", "a.example"),
]
rules = RelayOffload(7)
assert rules.set([near, *not_taken]) == {near}
by_tcp = flow("127.0.0.1", "10.77.0.9")
assert rules.set([near, by_tcp]) == {near, by_tcp}
assert rules.set([near, other]) == {near, other}
assert "fwd ip to 10.77.0.9" in sent_to() and "fwd ip6 to fd77::9" in sent_to()
subprocess.run(["ip", "route", "add", "10.77.0.9", "via", "10.77.0.8"], check=True)
assert rules.set([near]) == {near}
assert "fwd ip to 10.77.0.8" in sent_to() and "fwd ip6" not in sent_to()
subprocess.run(["nft", "flush", "ruleset"], check=True)
assert rules.set([near]) == {near} and "fwd ip to 10.77.0.8" in sent_to()
many = {flow("10.77.0.1", f"10.77.1.{number % 250}", number) for number in range(1000)}
assert rules.set(many) == many and rules.set([near]) == {near}
assert sent_to().count("fwd") == 1
assert rules.set(not_taken) == set() and not sent_to()
"""
SECOND_LINK = """
first, second, gateway, length, near, far = sys.argv[1:]

def ip(*commands):
    for command in commands:
        subprocess.run(["ip", "-6" if ":" in first else "-4", *command.split()], check=True)

def rule_for(local):
    flows = {Flow(Endpoint(near, 5000), 7, Endpoint(far, 5000), local=local)}
    assert RelayOffload(7).set(flows) == flows
    listed = subprocess.run(["nft", "list", "table", "netdev", "smeg-relay-7"], capture_output=True, text=True).stdout
    return next(line for line in listed.splitlines() if "fwd" in line)

ip("link add eth1 type veth peer eth2", "link set eth1 up", "link set eth2 up")
ip(f"address add {second}/{length} dev eth1" + " nodad" * (":" in first))
ip(f"route add default via {gateway} table 7", f"rule add from {second} table 7")
rule = rule_for(second)
assert f"saddr set {second} " in rule and f'to {gateway} device "eth1"' in rule, rule
ip(f"address delete {second}/{length} dev eth1")
rule = rule_for(second)
assert f"saddr set {first} " in rule and 'device "eth0"' in rule, rule
ip("link delete eth1", f"rule delete from {second} table 7")
RelayOffload(7).close()
"""
BY_TCP = """
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as line:
    line.connect(("127.0.0.1", 40000))
    flow = Flow(Endpoint(*line.getsockname()), 7, Endpoint(sys.argv[1], 40000))
    rules = RelayOffload(40000)
    assert rules.set([flow]) == {flow}
    line.send(bytes.fromhex("0400000007000000") + b"by tcp".ljust(24))
    rules.close()
"""
PROXY = """
from pathlib import Path
from actors.gossip.edges.wireguard_over_tcp import TunnelSockets
from actors.host.edges.sysctl_manager import SysctlManager
from smeg.edges.system.sockets import is_readable
from smeg.edges.wireguard.relay_offload import loopback_accepts_relayed
from smeg.model.tunnels.path_state import LOOPBACK_SYSCTLS
from smeg.util.schedule import Schedule
from smeg.wire.payloads import PayloadKind, pack, unpack

wireguard, rules, sent = bound("0.0.0.0", 40000), RelayOffload(40000), []
proxies = TunnelSockets(lambda mesh, member, payload: sent.append(payload) or True)
proxies.set_port("home", 40000)
proxies.set_members("home", [b"member"], 0.0)
proxy = Endpoint("127.0.0.1", proxies.poll(Schedule(0.0))[0].initiated[b"member"])

def data(name, size=32):
    return bytes.fromhex("0400000007000000") + name.encode().ljust(size - 8)

def sysctls():
    return SysctlManager(Path.cwd(), lambda *change: None)
"""
BATCHES = """
subprocess.run("ip link set eth0 mtu 1460", shell=True, check=True)
assert rules.set([Flow(proxy, 7, Endpoint(sys.argv[1], 40000))])
packets = [data("fits", 1432)] * 3 + [data("too large", 1436)] * 2
proxies.receive("home", b"member", pack(PayloadKind.TUNNEL_PACKETS, (bytes(4), *packets)), 0.0)
wireguard.settimeout(10)
assert [wireguard.recv(5000), wireguard.recv(5000)] == packets[3:]
rules.close()
subprocess.run("ip link set eth0 mtu 1500", shell=True, check=True)
"""
TO_PROXY = """
assert not loopback_accepts_relayed()
assert sysctls().ensure(dict.fromkeys(LOOPBACK_SYSCTLS, "1"), permanent=()) is None
assert loopback_accepts_relayed()
flow = Flow(Endpoint(sys.argv[1], 5000), 7, proxy, local="127.0.0.1", is_to_proxy=True)
assert rules.set([flow]) == rules.offloaded_flows() == {flow}
print("ready", flush=True)
assert is_readable(proxies.descriptor, 30)
proxies.forward_packets(0.0)
assert unpack(sent[0])[1][1:] == [data("to proxy", 200)] and not is_readable(wireguard, 0)
rules.close()
for name in LOOPBACK_SYSCTLS:
    Path("/proc/sys/net", name).write_text("0")
    assert not loopback_accepts_relayed()
    Path("/proc/sys/net", name).write_text("1")
assert sysctls().restore_all_except(()) is None
assert [Path("/proc/sys/net", name).read_text().strip() for name in LOOPBACK_SYSCTLS] == ["0", "0"]
print("done", flush=True)
"""
WITH_SPLITTER = """
from smeg.edges.wireguard.splitter import Splitter
rules = RelayOffload(40000, Splitter(40000))
rules._uses_gro = lambda link: True
"""
READ_ONLY_SYSCTLS = """
subprocess.run("mount --bind /proc/sys /proc/sys && mount -o remount,bind,ro /proc/sys", shell=True, check=True)
problem = sysctls().ensure(dict.fromkeys(LOOPBACK_SYSCTLS, "1"), permanent=())
assert problem.code == "slow-relay" and "net.ipv4.conf.lo.route_localnet=1" in problem.hint, problem
assert not loopback_accepts_relayed()
assert sysctls().restore_all_except(()) is None
"""
FAILED_REMOVAL = """
from smeg.edges.netlink.nftables_objects import has_table
subprocess.run("nft add table netdev smeg-relay-7", shell=True, check=True)
rules = RelayOffload(7)
subprocess.run("mount --bind /bin/false $(command -v nft)", shell=True, check=True)
rules.set([])
assert has_table("netdev", "smeg-relay-7")
subprocess.run("umount $(command -v nft)", shell=True, check=True)
rules.set([])
assert not has_table("netdev", "smeg-relay-7")
"""
REFUSED = """
rules = RelayOffload(7)
assert rules.set([Flow(Endpoint("10.77.0.1", 51820), 5, Endpoint("10.77.0.9", 51820))]) == frozenset()
rules.close()
"""


@pytest.fixture(scope="module")
def hosts(world: World) -> dict[str, Host]:
    made = {name: world.host(name) for name in ("near", "relay", "router", "far")}
    if made["relay"].run(["nft", "add", "table", "netdev", "probe"], check=False).returncode != 0:
        pytest.skip("the kernel has no nftables for network devices, or nft is not installed")
    need_rewriting(made["relay"])
    for family, length in ((4, 24), (6, 64)):
        ip, own = ["ip", f"-{family}"], str(made["far"].address(family))  # type: ignore[arg-type]
        by, behind = str(made["router"].address(family)), FAR[family].removesuffix("2") + "1"  # type: ignore[arg-type]
        made["router"].run([*ip, "address", "add", f"{behind}/{length}", "dev", "eth0"])
        made["far"].run([*ip, "address", "add", f"{FAR[family]}/{length}", "dev", "eth0"])
        made["far"].run([*ip, "address", "delete", f"{own}/{16 if family == 4 else 64}", "dev", "eth0"])
        made["far"].run([*ip, "route", "add", "default", "via", behind])
        for name in ("near", "relay"):
            made[name].run([*ip, "route", "add", f"{FAR[family]}/{length}".replace("2/", "0/"), "via", by])
    forwarding = "echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding"
    for name in ("relay", "router"):
        made[name].run(["sh", "-c", forwarding])
    return made


def python(script: str, *given: str) -> list[str]:
    return [sys.executable, "-c", IMPORTS + script, *given]


@FAMILIES
def test_the_data_of_a_tunnel_never_reaches_the_program(world: World, hosts: dict[str, Host], family: Any) -> None:
    near, relay, far = hosts["near"], hosts["relay"], hosts["far"]
    program = relay.start(python(RELAY, str(near.address(family)), FAR[family]), log=relay.folder / f"relay{family}")
    wait_for("the relay is ready", lambda: "ready" in program.log.read_text(), 10)
    kernel, name = world.wireguard() == "kernel", f"wg{family}"
    keys = {}
    for host in (near, far):
        host.run(["ip", "link", "add", name, "type", "wireguard"] if kernel else ["wireguard-go", name])
        private = host.run(["wg", "genkey"]).stdout
        keys[host.name] = host.run(["wg", "pubkey"], input=private).stdout.strip()
        host.run(["wg", "set", name, "listen-port", "51820", "private-key", "/dev/stdin"], input=private)
    place = f"[{relay.address(6)}]" if family == 6 else str(relay.address(4))
    for host, other, address in ((near, far, "fd99::1"), (far, near, "fd99::2")):
        peer = ["peer", keys[other.name], "allowed-ips", "fd99::/64", "endpoint", f"{place}:51820"]
        host.run(["wg", "set", name, *peer])
        host.run(["ip", "address", "add", f"{address}/64", "dev", name, "nodad"])
        host.run(["ip", "link", "set", name, "mtu", "1420", "up"])
    wait_for(
        "the other end answers", lambda: near.run(["ping", "-c1", "-W1", "fd99::2"], check=False).returncode == 0, 10
    )
    said = near.run(["ping", "-c20", "-i0.01", "-w25", "-s1372", "fd99::2"]).stdout
    assert all(f"icmp_seq={number} ttl" in said for number in range(1, 21))
    assert set(program.log.read_text().split()) == {"ready", "handshake"}
    program.kill9()
    for host in (near, far):
        host.run(["ip", "link", "delete", name])


@FAMILIES
def test_only_data_packets_of_known_sessions_are_passed_on(hosts: dict[str, Host], family: Any) -> None:
    near, relay, far = hosts["near"], hosts["relay"], hosts["far"]
    source, through = str(near.address(family)), str(relay.address(family))
    add = f"""
flows = {{Flow(Endpoint({source!r}, 5000), 7, Endpoint({FAR[family]!r}, 40000), local={through!r})}}
RelayOffload(40000).set([Flow(Endpoint({source!r}, 5000), 8, Endpoint({FAR[family]!r}, 40000))])
assert RelayOffload(40000).set(flows) == flows
assert RelayOffload(40000).offloaded_flows() == flows
"""
    listeners = [host.start(python(LISTENER, source), log=host.folder / f"heard{family}") for host in (relay, far)]
    logs = {"relay": listeners[0].log, "far": listeners[1].log}
    wait_for("the ports are open", lambda: all("[]" in log.read_text() for log in logs.values()), 10)

    def arrive(packets: dict[str, tuple[int, str, str]], to: str = through) -> dict[str, set[str]]:
        """Send packets to `to`. Returns where they arrive. Each is given by its source port, its first 8 octets, and
        what follows its name."""
        before = {name: len(log.read_text().splitlines()) for name, log in logs.items()}
        sent = [
            (to, number, start + name.ljust(24).encode().hex() + rest)
            for name, (number, start, rest) in packets.items()
        ]
        near.run(python(SENDER), input=json.dumps(sent))

        def heard(name: str) -> list[Any]:
            return [json.loads(line) for line in logs[name].read_text().splitlines()[before[name] :]]

        wait_for("all arrive", lambda: len(heard("relay") + heard("far")) == len(packets), 10)
        expected = (through, 40000) if to == through else (source, 5000)
        assert all((host, number) == expected for _, host, number in heard("far"))
        return {name: {what for what, *_ in heard(name)} for name in logs}

    data = "0400000007000000"
    packets = {
        "passed on": (5000, data, ""),
        "other port": (5001, data, ""),
        "other session": (5000, "0400000008000000", ""),
        "other type": (5000, "0300000007000000", ""),
        "longer type": (5000, "0400010007000000", ""),
        "fragments": (5000, data, "00" * 3000),
    }
    relay.run(python(add))
    assert arrive(packets) == {"far": {"passed on"}, "relay": packets.keys() - {"passed on"}}
    for sender in (relay, near):
        sender.run(python(CHECKSUMS))
        assert arrive({"checked": (5000, data, "")})["far"] == {"checked"}
    # The relay is also a router. What it routes to the same host keeps its source.
    near.run(["ip", f"-{family}", "route", "replace", FAR[family], "via", through])
    assert arrive({"routed": (5000, data, "")}, to=FAR[family])["far"] == {"routed"}
    relay.run(python("RelayOffload(40000).close()"))
    assert "smeg-relay-40000" not in relay.run(["nft", "list", "ruleset"]).stdout
    assert arrive(packets) == {"far": set(), "relay": set(packets)}
    for listener in listeners:
        listener.kill9()


def test_flows_are_taken_where_the_kernel_has_a_route_outside_the_meshes(hosts: dict[str, Host]) -> None:
    hosts["relay"].run(python(TAKEN))


@FAMILIES
def test_packets_from_a_second_address_take_its_routes_for_as_long_as_the_host_has_it(
    hosts: dict[str, Host], family: Any
) -> None:
    second = {4: ("10.79.0.2", "10.79.0.1", "24"), 6: ("fd79::2", "fd79::1", "64")}[family]
    first, near = (str(hosts[name].address(family)) for name in ("relay", "near"))
    hosts["relay"].run(python(SECOND_LINK, first, *second, near, FAR[family]))


def test_packets_from_a_gossip_connection_are_relayed_like_others(hosts: dict[str, Host]) -> None:
    relay, far = hosts["relay"], hosts["far"]
    listener = far.start(python(LISTENER, FAR[4]), log=far.folder / "heard by tcp")
    wait_for("the port is open", lambda: "[]" in listener.log.read_text(), 10)
    relay.run(python(BY_TCP, FAR[4]))
    wait_for("it arrives", lambda: len(listener.log.read_text().splitlines()) == 2, 10)
    assert json.loads(listener.log.read_text().splitlines()[1])[0] == "by tcp"
    listener.kill9()


def test_a_proxys_batch_is_relayed_if_its_packets_fit_into_the_next_link(hosts: dict[str, Host]) -> None:
    relay, far = hosts["relay"], hosts["far"]
    listener = far.start(python(LISTENER, FAR[4]), log=far.folder / "heard in batches")
    wait_for("the port is open", lambda: "[]" in listener.log.read_text(), 10)
    relay.run(python(CHECKSUMS + PROXY + BATCHES, FAR[4]))
    wait_for("they arrive", lambda: listener.log.read_text().count("fits") == 3, 10)
    listener.kill9()


@pytest.mark.parametrize("splits", [False, pytest.param(True, marks=pytest.mark.long)])
def test_the_kernel_relays_to_a_proxy_and_the_next_process_restores_the_sysctls(
    hosts: dict[str, Host], splits: bool
) -> None:
    near, relay = hosts["near"], hosts["relay"]
    script = PROXY + (WITH_SPLITTER if splits else "") + TO_PROXY
    program = relay.start(python(script, str(near.address(4))), log=relay.folder / f"to proxy {splits}")
    wait_for("the rule is loaded", lambda: "ready" in program.log.read_text(), 30)
    packet = "0400000007000000" + b"to proxy".ljust(192).hex()
    near.run(python(SENDER), input=json.dumps([(str(relay.address(4)), 5000, packet)]))
    wait_for("it arrives", lambda: "done" in program.log.read_text(), 30)


def test_read_only_sysctls_only_make_the_relay_slow(hosts: dict[str, Host]) -> None:
    hosts["relay"].run(["unshare", "--mount", *python(PROXY + READ_ONLY_SYSCTLS)])


@pytest.mark.parametrize("without", ["mount --bind /dev/null $(command -v nft) &&", "unshare --user"])
def test_nothing_is_passed_on_where_nft_is_missing_or_refuses(hosts: dict[str, Host], without: str) -> None:
    hosts["relay"].run(["unshare", "--mount", "sh", "-c", f'{without} "$@"', "sh", *python(REFUSED)])


def test_a_failed_removal_of_the_rules_is_tried_again(hosts: dict[str, Host]) -> None:
    hosts["relay"].run(["unshare", "--mount", *python(FAILED_REMOVAL)])
