"""The doctor reports the result of every check, and says for each problem what to do."""

import errno
import re
import shlex
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orjson
import pytest
from click.testing import CliRunner
from hypothesis import given, settings
from hypothesis import strategies as st

from smeg import __version__
from smeg.cli.main import main
from smeg.client.doctor import host_facts
from smeg.client.doctor.checks import CHECKS, WIREGUARD_OVERHEAD, check_host
from smeg.client.doctor.findings import DaemonFacts, Facts, Finding, Firewall, MeshPortTest, State
from smeg.client.doctor.host_facts import collect_facts
from smeg.config.configuration import Config, defaults, parse
from smeg.errors import Problem
from smeg.util.replacing import replace
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon
from tests.helpers.left_out import need_address
from tests.helpers.typed import typed

CONFIG = defaults("host", True, {})
TCP, UDP = ("tcp", 51800), ("udp", 51820)
UFW = Firewall("ufw", True, {TCP: ("ufw allow 51800/tcp",), UDP: ("ufw allow 51820/udp",)})


def arrivals(**arrived: bool) -> tuple[MeshPortTest, ...]:
    """The test of one mesh with the results of one member."""
    return (MeshPortTest("smeg-home", 51820, ({"member": "athens", **arrived},)),)


WELL = Facts(
    version="1.0",
    kernel_release="6.18",
    root=True,
    net_admin=True,
    kernel_module="loaded",
    program=None,
    tun_error="",
    ipv6=True,
    ipv6_disabled=False,
    forwarding=False,
    can_forward_per_interface=True,
    bind_errors={("tcp", 51800): "", ("udp", 51820): ""},
    synchronised=True,
    wall=2.0,
    installed=1.0,
    link=("eth0", 1500),
    addresses=("2600::1",),
    lookup_errors={"a.example": ""},
    daemon=DaemonFacts(
        "1.0", 51800, privileges={"user": "smeg-node", "capabilities": [], "helper": True, "why_root": ""}
    ),
)


def config(text: str) -> Config:
    return parse(text, "file", CONFIG)


def states_by_topic(found: Facts, text: str = "") -> dict[str, State]:
    """The worst state for each topic."""
    order = list(State)
    worst: dict[str, State] = {}
    for one in check_host(found, config(text)):
        worst[one.topic] = max(worst.get(one.topic, State.GOOD), one.state, key=order.index)
    return worst


@pytest.mark.parametrize("role", ["peer", "client"])
@pytest.mark.parametrize(
    ("interfaces", "message"),
    [
        ({4: ("lan", "smeg-home")}, "IPv4 forwarding is on for lan, smeg-home; IPv6 forwarding is off"),
        ({4: ("all", "lan"), 6: ("smeg-home",)}, "IPv4 forwarding is on; IPv6 forwarding is on for smeg-home"),
    ],
)
def test_forwarding_is_described_for_each_ip_version(role: str, interfaces: dict, message: str) -> None:
    findings = check_host(replace(WELL, forwarding_interfaces=interfaces), config(f"role: {role}"))
    assert [(each.state, each.message) for each in findings if each.topic == "forwarding"] == [(State.GOOD, message)]


def test_wireguard_is_good_if_the_daemon_has_real_interfaces() -> None:
    blind = replace(WELL, kernel_module=None, tun_error=None)
    assert states_by_topic(blind)["wireguard"] is State.WRONG
    working = replace(blind, daemon=DaemonFacts("1.0", 51800, backends=frozenset({"userspace"})))
    assert states_by_topic(working)["wireguard"] is State.GOOD
    idle = replace(blind, daemon=DaemonFacts("1.0", 51800, backends=frozenset({"dry-run"})))
    assert states_by_topic(idle)["wireguard"] is State.WRONG


@pytest.mark.parametrize(
    ("tun", "remedy"), [(None, "give a container /dev/net/tun"), ("Permission denied", "chmod 666 /dev/net/tun")]
)
def test_wireguard_go_without_a_usable_device_gets_the_remedy_for_containers(tun: str | None, remedy: str) -> None:
    contained = replace(
        WELL, kernel_module=None, program="wireguard-go", tun_error=tun, daemon=DaemonFacts("1.0", 51800)
    )
    (found,) = [each for each in check_host(contained, CONFIG) if each.topic == "wireguard"]
    assert found.state is State.WRONG
    assert remedy in found.hint


def test_every_check_has_a_result_on_a_healthy_host() -> None:
    found = check_host(WELL, CONFIG)
    assert {one.state for one in found} == {State.GOOD}
    assert len({one.topic for one in found}) == len(CHECKS)


@pytest.mark.parametrize(
    ("changes", "text", "topic", "state"),
    [
        (
            {"daemon": None, "daemon_error": Problem("daemon-not-running", "nobody", "start it")},
            "",
            "daemon",
            State.WARNING,
        ),
        ({"daemon": DaemonFacts("0.9", 51800)}, "", "version", State.WARNING),
        ({"daemon": DaemonFacts("1.0", 1, (("no device", ""),))}, "", "daemon", State.WRONG),
        ({"kernel_module": None}, "", "wireguard", State.WRONG),
        ({"kernel_module": None, "program": "/bin/wireguard-go", "tun_error": None}, "", "wireguard", State.WRONG),
        ({"kernel_module": None, "program": "/bin/wireguard-go"}, "", "wireguard", State.GOOD),
        ({"kernel_module": None, "program": "/bin/wireguard-go"}, "backend: kernel", "wireguard", State.WRONG),
        (
            {"kernel_module": None, "program": "/bin/wireguard-go", "slow_wireguard_go": ("0.0.1", False)},
            "",
            "wireguard",
            State.WARNING,
        ),
        ({"slow_wireguard_go": ("0.0.1", False)}, "", "wireguard", State.GOOD),
        ({}, "backend: userspace", "wireguard", State.WRONG),
        ({}, "backend: dry-run", "wireguard", State.WARNING),
        ({"daemon": None, "net_admin": False}, "", "permission", State.WARNING),
        ({"ipv6": False}, "", "ipv6", State.WRONG),
        ({"ipv6_disabled": True}, "", "ipv6", State.WRONG),
        ({"can_forward_per_interface": False}, "", "forwarding", State.GOOD),
        ({"can_forward_per_interface": False}, "advertiseRoutes: true", "forwarding", State.WRONG),
        ({"can_forward_per_interface": False}, "meshes: {a: {advertiseRoutes: true}}", "forwarding", State.WRONG),
        ({}, "advertiseDefaults: true", "forwarding", State.WRONG),
        ({}, "advertiseDefaults: true\nforwarding: host", "forwarding", State.GOOD),
        ({"forwarding": True}, "advertiseDefaults: true", "forwarding", State.GOOD),
        ({"forwarding_interfaces": {6: ("eth0",)}}, "advertiseDefaults: true", "forwarding", State.GOOD),
        ({}, "role: client\nadvertise: 2001:db8::/48", "forwarding", State.WRONG),
        ({"daemon": DaemonFacts("1.0", 51800, forwarding_hint="run it")}, "role: client", "forwarding", State.WRONG),
        ({"can_forward_per_interface": False}, "role: client", "forwarding", State.GOOD),
        ({"can_forward_per_interface": False}, "metered: true", "forwarding", State.GOOD),
        ({"daemon": None, "bind_errors": {("tcp", 51800): "in use"}}, "metered: true", "ports", State.GOOD),
        ({"daemon": None, "bind_errors": {("tcp", 51800): "in use"}}, "", "ports", State.WRONG),
        ({"daemon": None, "bind_errors": {("udp", 51820): "in use"}}, "", "ports", State.WARNING),
        ({"bind_errors": {("tcp", 51800): "in use"}}, "", "ports", State.GOOD),
        ({"addresses": ()}, "", "endpoint", State.WRONG),
        ({"addresses": ("10.0.0.1", "fd00::1")}, "", "endpoint", State.GOOD),
        ({"addresses": ("10.0.0.1", "fd00::1")}, "role: peer", "endpoint", State.WARNING),
        ({"synchronised": False}, "", "clock", State.WARNING),
        ({"synchronised": None}, "", "clock", State.UNKNOWN),
        ({"wall": 0.0}, "", "clock", State.WRONG),
        ({"link": ("ppp0", 1492)}, "", "mtu", State.GOOD),
        ({"link": ("ppp0", 1492)}, "mtu: 1412", "mtu", State.GOOD),
        ({"link": ("tiny", 1300)}, "", "mtu", State.WRONG),
        ({"link": None}, "", "mtu", State.UNKNOWN),
        ({"networkd_removes_rules": "yes"}, "", "routing", State.WARNING),
        ({"networkd_removes_rules": "until-restart"}, "", "routing", State.WARNING),
        ({"tests": arrivals(tcp=True, udp=True, ping=True)}, "", "firewall", State.GOOD),
        ({"tests": arrivals(tcp=True, udp=True, ping=True), "firewalls": (UFW,)}, "", "firewall", State.GOOD),
        ({"tests": arrivals(tcp=True, udp=False, ping=True)}, "", "firewall", State.WRONG),
        ({"tests": arrivals(tcp=False, udp=False, ping=True)}, "role: client", "firewall", State.GOOD),
        ({"tests": arrivals(tcp=True, udp=True, ping=False)}, "", "firewall", State.WARNING),
        ({"firewalls": (UFW,)}, "", "firewall", State.UNKNOWN),
        ({"firewalls": (UFW,)}, "role: client", "firewall", State.GOOD),
        ({"firewalls": (replace(UFW, ports={}),)}, "", "firewall", State.GOOD),
        ({"firewalls": (Firewall("Docker", False),)}, "", "firewall", State.GOOD),
        ({"firewalls": (Firewall("ufw", False, outgoing=("ufw allow out 1/tcp",)),)}, "", "firewall", State.WARNING),
        ({"firewall_errors": ("not permitted",)}, "", "firewall", State.UNKNOWN),
        ({"lookup_errors": {"a.example": "no such name", "b.example": ""}}, "", "dns", State.WRONG),
        (
            {"resolver_error": "no such name", "daemon": DaemonFacts("1.0", 1, dns_addresses=("[::1]:53",))},
            "",
            "dns",
            State.WARNING,
        ),
        (
            {"resolver_error": "", "daemon": DaemonFacts("1.0", 1, dns_addresses=("[::1]:53",)), "lookup_errors": {}},
            "",
            "dns",
            State.GOOD,
        ),
    ],
)
def test_each_fault_is_found(changes: dict[str, Any], text: str, topic: str, state: State) -> None:
    assert states_by_topic(replace(WELL, **changes), text)[topic] is state


@pytest.mark.parametrize(
    ("link", "text", "larger"),
    [(9001, "", "mtu: 8921"), (65536, "", "mtu: 9000"), (9001, "mtu: 8900", ""), (1500, "", "")],
)
def test_a_network_that_takes_much_larger_packets_is_pointed_out(link: int, text: str, larger: str) -> None:
    (finding,) = [one for one in check_host(replace(WELL, link=("eth0", link)), config(text)) if one.topic == "mtu"]
    assert finding.state is State.GOOD
    assert finding.message.partition("; ")[2].partition("` raises")[0].strip("`") == larger
    assert not larger or config(larger).mtu + WIREGUARD_OVERHEAD <= link


def firewall(changes: dict[str, Any]) -> list[Finding]:
    return [one for one in check_host(replace(WELL, **changes), CONFIG) if one.topic == "firewall"]


def test_a_closed_port_is_named_with_the_command_that_opens_it() -> None:
    closed, good = firewall({"tests": arrivals(tcp=False, udp=True, ping=True), "firewalls": (UFW,)})
    assert closed.message == "packets from athens to TCP port 51800 of this host did not arrive; active here: ufw"
    assert closed.hint == "allow it with `ufw allow 51800/tcp`"
    assert good.message == "athens reached UDP port 51820 and smeg-home (pings) of this host"
    (closed, _) = firewall({"tests": arrivals(tcp=False, udp=True, ping=True)})
    assert "router" in closed.hint, "this host has no firewall"
    assert closed.hint.endswith("TCP port 51800 and UDP port 51820")


def test_a_member_is_not_said_to_have_reached_what_it_did_not_probe() -> None:
    with_ping = {"member": "athens", "tcp": True, "udp": True, "ping": True}
    without_ping = {"member": "berlin", "tcp": True, "udp": True}
    found = firewall({"tests": (MeshPortTest("smeg-home", 51820, (with_ping, without_ping)),)})
    assert [each.message for each in found] == [
        "athens and berlin reached TCP port 51800 and UDP port 51820 of this host",
        "athens reached smeg-home (pings) of this host",
    ]


@pytest.mark.parametrize("is_pending", [True, False])
def test_one_fix_opens_all_ports_and_only_a_pending_code_needs_a_third(is_pending: bool) -> None:
    ufw = replace(UFW, ports={**UFW.ports, ("tcp", 51820): ("ufw allow 51820/tcp",)})
    daemon = replace(WELL.daemon, tunnels=(("smeg-home", 51820),), code_ports=(51820,) * is_pending)
    for tests in ((), arrivals(tcp=False, udp=False, ping=True)):
        first, *_ = firewall({"daemon": daemon, "tests": tests, "firewalls": (ufw,)})
        expected = {"51800/tcp", "51820/udp", *["51820/tcp"] * is_pending}
        assert set(first.hint.split("`")[1].split(" && ")) == {f"ufw allow {port}" for port in expected}
    found = firewall({"daemon": daemon, "tests": arrivals(tcp=True, udp=True, ping=True), "firewalls": (ufw,)})
    assert {each.state for each in found} == {State.GOOD}
    assert found[-1].message.endswith("short codes need; allow it with `ufw allow 51820/tcp`") == is_pending


@pytest.mark.parametrize(("firewalls", "state"), [((), State.UNKNOWN), ((UFW,), State.WARNING)])
def test_udp_from_a_member_that_may_have_none_proves_no_closed_port(firewalls, state) -> None:
    lost, _ = firewall({"tests": arrivals(tcp=True, udp=None, ping=True), "firewalls": firewalls})
    assert lost.state is state
    assert "did not arrive, but the network of athens may block UDP" in lost.message


@pytest.mark.parametrize(("firewalls", "state"), [((), State.UNKNOWN), ((UFW,), State.WARNING)])
def test_lost_pings_blame_no_firewall_if_there_is_none_and_the_daemon_has_a_problem(firewalls, state) -> None:
    daemon = DaemonFacts("1.0", 51800, problems=(("no peer of home answers", ""),))
    lost, *_ = firewall({"daemon": daemon, "tests": arrivals(ping=False), "firewalls": firewalls})
    assert ("(pings)" in lost.message, lost.state) == (True, state)


def test_a_closed_port_is_why_a_node_is_a_client_and_does_not_keep_it_from_working() -> None:
    client = DaemonFacts("1.0", 51800, tunnels=(("smeg-home", 51820),), is_client=True)
    (closed, _) = firewall({"daemon": client, "tests": arrivals(tcp=True, udp=False, ping=True)})
    assert closed.state is State.WARNING
    assert closed.message.endswith("UDP port 51820 of this host did not arrive, so this node can only be a client")


SERVER = {"member": "server", "outside": True, "tcp": False, "udp": False, "ping": True}
NEIGHBOUR = {"member": "desk", "outside": False, "tcp": True, "udp": True, "ping": True}
UNTESTED = {"member": "server", "ping": True}


def behind_nat(*results, text="", addresses=("192.168.1.10", "2600::1"), **daemon) -> State:
    running = DaemonFacts("1.0", 51800, tunnels=(("smeg-home", 51820),), **({"has_public_peers": True} | daemon))
    tests = (MeshPortTest("smeg-home", 51820, results),)
    found = replace(WELL, addresses=addresses, daemon=running, tests=tests, firewalls=(UFW,))
    return states_by_topic(found, text)["firewall"]


@pytest.mark.parametrize("is_client", [True, False], ids=["a client", "a peer that shares its network"])
@pytest.mark.parametrize("results", [(SERVER,), (SERVER, NEIGHBOUR), (UNTESTED,)])
def test_a_machine_behind_nat_needs_no_open_port(results, is_client) -> None:
    assert behind_nat(*results, is_client=is_client) is State.GOOD


def test_a_machine_behind_nat_needs_open_ports_if_others_have_to_connect_to_it() -> None:
    assert behind_nat(SERVER, has_devices=True) is State.WRONG
    assert behind_nat(SERVER, has_public_peers=False) is State.WRONG
    assert behind_nat(SERVER, addresses=("198.51.100.7",)) is State.WRONG
    for text in ("role: peer", "publicEndpoint: home.example", "portMapping: true"):
        assert behind_nat(SERVER, text=text) is State.WRONG
    assert behind_nat(SERVER | {"tcp": True}) is State.WRONG, "the router forwards only one of the ports"
    assert behind_nat(SERVER, NEIGHBOUR | {"udp": False}) is not State.GOOD, "the host's own firewall is closed"


@pytest.mark.parametrize(
    ("test", "why"),
    [
        (None, "no other member could test"),
        (MeshPortTest("smeg-home", 51820, unanswered=("athens", "rome")), "athens and rome did not report"),
    ],
)
def test_without_a_test_the_active_firewall_and_its_commands_are_named(test: MeshPortTest | None, why: str) -> None:
    (finding,) = firewall({"tests": (test,) if test is not None else (), "firewalls": (UFW,)})
    assert finding.message.startswith("ufw is active, and ")
    assert why in finding.message
    assert finding.hint == "open the ports with `ufw allow 51800/tcp && ufw allow 51820/udp`"


@settings(deadline=None)
@given(
    st.fixed_dictionaries(
        {
            "kernel_module": st.sampled_from(["loaded", "installed", None]),
            "program": st.sampled_from(["/bin/wireguard-go", None]),
            "tun_error": st.sampled_from(["", "denied", None]),
            "ipv6": st.booleans(),
            "forwarding": st.booleans(),
            "can_forward_per_interface": st.booleans(),
            "synchronised": st.sampled_from([True, False, None]),
            "link": st.none() | st.tuples(st.just("eth0"), st.integers(576, 9000)),
            "addresses": st.sampled_from([(), ("10.0.0.1",), ("2600::1",)]),
            "daemon": st.sampled_from([None, DaemonFacts("1.0", 0), DaemonFacts("2.0", 5, (("p", ""),))]),
            "firewalls": st.sampled_from([(), (UFW,)]),
            "tests": st.builds(arrivals, tcp=st.booleans(), udp=st.booleans(), ping=st.booleans()) | st.just(()),
            "lookup_errors": st.dictionaries(st.text(max_size=3), st.sampled_from(["", "gone"]), max_size=2),
        }
    ),
    st.sampled_from(["", "role: client", "backend: userspace", "advertiseRoutes: true", "gossipPort: 0"]),
)
def test_every_warning_and_error_has_a_hint(changes: dict[str, Any], text: str) -> None:
    for one in check_host(replace(WELL, **changes), config(text)):
        assert one.message
        assert one.hint or one.state in (State.GOOD, State.UNKNOWN)


def test_a_user_who_may_not_ask_the_daemon_is_not_told_that_its_port_is_taken() -> None:
    refused = Problem("no-permission", "user 1000 has no permission", "run this as root")
    taken = {("tcp", 51800): "Address already in use", ("udp", 51820): "Address already in use"}
    seen = replace(WELL, daemon=None, net_admin=False, bind_errors=taken)
    assert (states_by_topic(seen)["ports"], states_by_topic(seen)["permission"]) == (State.WRONG, State.WARNING)
    found = states_by_topic(replace(seen, daemon_error=refused))
    assert found["ports"] is State.UNKNOWN
    assert "permission" not in found


def test_a_port_that_is_taken_is_seen_on_this_host() -> None:
    need_address("::1")
    with socket.socket(socket.AF_INET6, socket.SOCK_STREAM) as taken:
        taken.bind(("::1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        found = collect_facts(config(f'gossipPort: {port}\ngossipAddress: "::1"'), None, None, [])
    assert found.bind_errors["tcp", port]
    assert found.version == __version__
    assert found.wall > found.installed


@pytest.fixture
def daemon(tmp_path: Path) -> Iterator[CannedDaemon]:
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon:
        yield daemon


def test_the_doctor_tells_by_its_exit_status_whether_something_is_wrong(daemon: CannedDaemon, tmp_path: Path) -> None:
    need_address("::1")
    file = tmp_path / "node.yaml"
    file.write_text("role: client\nbackend: dry-run\n")
    status = {"version": __version__, "problems": [], "notes": [], "meshes": [], "gossip": {"port": 1}}
    daemon.answers["status"] = status
    result = typed(daemon, "doctor", "--config", str(file), "--json")
    answer = orjson.loads(result.stdout)
    assert (result.exit_code, answer["healthy"]) == (0, True), answer
    daemon.answers["status"] = {
        **status,
        "problems": [{"code": "device-failed", "message": "no \x1b device", "hint": "look"}],
    }
    result = typed(daemon, "doctor", "--config", str(file))
    assert result.exit_code == 3
    assert "no \\x1b device" in result.stdout
    assert "fix: look" in result.stdout


def test_the_doctor_needs_no_daemon_and_names_mistakes_of_the_configuration(tmp_path: Path) -> None:
    file = tmp_path / "node.yaml"
    file.write_text("role: boss\nmtu: 3\n")
    arguments = ["--socket", str(tmp_path / "none"), "doctor", "--config", str(file)]
    result = CliRunner().invoke(main, arguments)
    assert result.exit_code == 3
    assert ":1: role" in result.stdout
    assert ":2: mtu" in result.stdout
    assert "not running" in result.stdout


def test_the_names_of_members_endpoints_are_looked_up(daemon: CannedDaemon) -> None:
    mesh = {"id": "a", "name": "home", "interface": "smeg-home", "port": 1, "backend": "dry-run", "role": "client"}
    mesh["state"] = "active"
    status = {"version": __version__, "problems": [], "notes": [], "meshes": [mesh], "gossip": {"port": 1}}
    member = {"self": False, "role": "client", "endpoints": ["localhost:1", "192.0.2.1:5", "[2001:db8::1]:7"]}
    daemon.answers = {"status": status, "members": {"members": [member], "statics": []}}
    answer = orjson.loads(typed(daemon, "doctor", "--json").stdout)
    (dns,) = [row for row in answer["checks"] if row["check"] == "dns"]
    assert dns["message"].endswith("localhost")
    daemon.answers["members"] = Problem("busy", "busy", "")
    assert typed(daemon, "doctor").exit_code in (0, 3)


def test_a_free_port_is_usable_on_a_kernel_without_ipv6(monkeypatch: pytest.MonkeyPatch) -> None:
    class OnlyIpv4(socket.socket):
        def __init__(self, family: int = -1, *more: Any, **named: Any) -> None:
            if family == socket.AF_INET6:
                raise OSError(errno.EAFNOSUPPORT, "Address family not supported by protocol")
            super().__init__(family, *more, **named)

    monkeypatch.setattr(socket, "socket", OnlyIpv4)
    monkeypatch.setattr(host_facts, "ipv6_state", lambda: "absent")
    assert host_facts._bind_error(socket.SOCK_DGRAM, "*", 0) == ""


@pytest.mark.parametrize(("backend", "useless"), [("kernel", "wireguard-go"), ("userspace", "modprobe wireguard")])
def test_a_missing_backend_gets_no_advice_for_the_other_one(backend: str, useless: str) -> None:
    bare = replace(WELL, kernel_module=None)
    (found,) = [each for each in check_host(bare, config(f"backend: {backend}")) if each.topic == "wireguard"]
    assert found.state is State.WRONG
    assert useless not in found.message + found.hint


def test_an_untested_client_is_not_told_that_it_has_no_firewall() -> None:
    findings = check_host(replace(WELL, firewalls=(UFW,)), config("role: client"))
    assert [each.message for each in findings if each.topic == "firewall"] == [
        "not tested: a client needs no open port"
    ]


def test_two_active_firewalls_are_plural() -> None:
    (finding,) = firewall({"firewalls": (UFW, replace(UFW, name="nftables"))})
    assert finding.message.startswith("ufw and nftables are active, and ")


def test_the_hint_for_a_slow_wireguard_go_builds_a_patched_one_outside_world_writable_folders() -> None:
    facts = replace(WELL, kernel_module=None, program="/bin/wireguard-go", slow_wireguard_go=("0.0.1", False))
    (command,) = re.findall("`(sh .*?)`", " ".join(finding.hint for finding in check_host(facts, CONFIG)))
    _, script, *arguments = shlex.split(command)
    assert Path(script).is_file()
    assert arguments == ["build", "-o", "/usr/local/bin/wireguard-go", "golang.zx2c4.com/wireguard"]
