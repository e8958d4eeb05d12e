"""`exit use` tests the exit, and the exit's daemon answers DNS, on hosts with real WireGuard. The host `names` is the
router of both, with a DNS server at link-local addresses."""

import json
import signal
from dataclasses import dataclass
from typing import Any

import pytest

from scenarios.real.hosts import Host, World
from smeg.model.host_setup.firewall_openings import DNS_LISTENER_PORT
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from tests.daemons.host_resolvers import DNSMASQ, own_resolvers, set_resolvers, sh
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, start_mesh, wait_for

pytestmark = pytest.mark.long

MESH = "home"
CLOUD_4, CLOUD_6, NOBODY = "169.254.77.53", "fe80::77:53", "169.254.77.54"
COUNTS = f"""
table inet watch {{
  counter seen {{ }}
  chain c {{
    type filter hook prerouting priority raw
    ip daddr {EXIT_DNS_IPS[0]} counter name seen
    ip6 daddr {EXIT_DNS_IPS[1]} counter name seen
  }}
}}
"""


@dataclass
class Hosts:
    user: Node
    exit_node: Node
    names: Host

    def finds_names(self, *options: str) -> bool:
        argv = ["dig", "+short", "+time=3", "+tries=1", *options, "who.test", "@203.0.113.53"]
        return self.user.host.run(argv, check=False).stdout == "192.0.2.7\n"

    def check(self) -> Any:
        return self.user.call("exit-check")

    def fails_with(self, code: str) -> str:
        """Wait until the test of the exit finds this problem. Returns its message."""
        found: dict[str, str] = {}
        wait_for(code, lambda: found.update(self.check().get("problem", {})) or found.get("code") == code, 20)
        return found["message"]


@pytest.fixture(scope="module")
def hosts(world: World) -> Hosts:
    need("dig", "dnsmasq")
    user, exit_node = (Node(world.host(name), world.wireguard()) for name in ("user", "exit"))
    names = world.host("names")
    sh(names, f"ip address add {CLOUD_4}/32 dev eth0; ip address add {CLOUD_6}/64 dev eth0 nodad")
    names.run(["nft", "-f", "-"], input=COUNTS)
    names.start([*DNSMASQ.split(), "--address=/who.test/192.0.2.7"])
    for node in (user, exit_node):
        sh(node.host, f"ip route add default via {names.address(4)}; ip route add default via {names.address(6)}")
    own_resolvers(exit_node.host, CLOUD_4)
    own_resolvers(user.host, "203.0.113.53")
    start_mesh([exit_node, user], MESH)
    exit_node.cli("exit", "offer")
    wait_for("the exit is known", lambda: user.call("exits")["exits"] != [], 20)
    return Hosts(user, exit_node, names)


def test_names_are_found_once_the_command_has_returned(hosts: Hosts) -> None:
    result = hosts.user.ask_in_process("exit", "use")
    assert (result["works"], result["notes"]) == (True, [])
    assert hosts.finds_names()
    assert hosts.finds_names("+tcp")


def test_wide_exceptions_fool_neither_the_test_nor_why(hosts: Hosts) -> None:
    user = hosts.user
    exceptions = ["128.0.0.0/1", "::/0", "user:65534"]  # The networks cover the mesh, and what the test asks.
    result = user.ask_in_process("exit", "use", *(f"--except={each}" for each in exceptions))
    assert (result["works"], result["exceptions"]) == (True, exceptions)
    assert ["all of IPv6" in note["message"] for note in result["notes"]] == [True]
    assert "128.0.0.0/1, ::/0, user:65534" in user.cli_in_process("status", check=False).stdout
    for address in ("203.0.113.9", "2001:db8:9::1"):
        trace = user.ask_in_process("why", address)
        assert (trace["reached"], trace["interface"]) == (True, "eth0")
        assert "is an exception" in trace["steps"][0]["rule"]
    assert user.ask_in_process("why", hosts.exit_node.address(MESH))["steps"][0]["mesh"] == MESH
    tunnelled = user.ask_in_process("why", "9.9.9.9")
    assert tunnelled["interface"] == f"smeg-{MESH}"
    assert any("user:65534 bypass" in note for note in tunnelled["notes"])
    assert user.ask_in_process("exit", "use")["removed_exceptions"] == exceptions


def test_the_exit_follows_its_list_of_resolvers(hosts: Hosts) -> None:
    set_resolvers(hosts.exit_node.host, NOBODY)
    wait_for(
        "it is noticed", lambda: [each["code"] for each in hosts.check().get("notes", ())] == ["exit-no-resolver"], 20
    )
    set_resolvers(hosts.exit_node.host, NOBODY, f"{CLOUD_6}%eth0")
    wait_for("the second one answers", hosts.finds_names, 10)
    set_resolvers(hosts.exit_node.host, CLOUD_4)


def test_the_exit_answers_nobody_outside_the_mesh(hosts: Hosts) -> None:
    for family in (4, 6):
        for transport in ("+tcp", "+notcp"):
            at = f"@{hosts.exit_node.host.address(family)}"
            argv = ["dig", "+time=1", "+tries=1", transport, "-p", str(DNS_LISTENER_PORT), at, "localhost"]
            assert hosts.names.run(argv, check=False).returncode != 0


def test_the_exit_answers_again_after_a_restart_and_with_a_new_interface(hosts: Hosts) -> None:
    hosts.exit_node.stop(signal.SIGUSR1)
    hosts.exit_node.start()
    wait_for("names are found", hosts.finds_names, 20)
    hosts.exit_node.host.run(["ip", "link", "delete", f"smeg-{MESH}"])
    wait_for("names are found again", hosts.finds_names, 60)


@pytest.mark.parametrize(
    ("allowed", "words"),
    [("to: exit", "deny this node internet access"), ("to: internet, ports: https", "deny this node DNS queries")],
)
def test_rules_that_keep_the_user_out_are_named(hosts: Hosts, allowed: str, words: str) -> None:
    def apply(rule: str) -> None:
        hosts.exit_node.cli_in_process("rules", "apply", MESH, "-", "--yes", input=f"allow:\n- {{from: all, {rule}}}\n")

    hosts.user.cli_in_process("exit", "use")
    apply(allowed)
    wait_for("the user knows the rules", lambda: allowed in (hosts.user.call("rules", mesh=MESH)["text"] or ""), 20)
    done = hosts.user.cli_in_process("exit", "use", "--or-direct", check=False)
    assert (done.exit_code, words in done.stderr) == (1, True)
    after = hosts.user.call("exits")
    assert (after["uses"], after["or_direct"]) == (True, False)
    is_denied = "internet" not in allowed
    assert {"exit-forbidden", "exit-gone"} & set(hosts.user.problems()) == {"exit-forbidden"}
    assert words in hosts.user.cli("doctor", check=False).stdout
    for address in ("203.0.113.80", "2001:db8:77::80"):
        assert ("access rules" in hosts.user.call("why", destination=address)["problem"]) == is_denied
    assert hosts.user.call("why", destination="exit")["reached"]
    apply("to: internet")
    wait_for("the exit works", lambda: hosts.check()["works"], 20)
    assert "exit-forbidden" not in hosts.user.problems()


def test_a_vpn_that_takes_the_internet_traffic_is_named(hosts: Hosts) -> None:
    host = hosts.user.host
    sh(host, "ip link add vpn0 type veth peer name vpn1; ip link set vpn0 up; ip link set vpn1 up")
    sh(host, f"ip route add {EXIT_DNS_IPS[0]} dev vpn0 table 77; ip rule add priority 0 lookup 77")
    assert "IPv4 to vpn0" in hosts.fails_with("exit-diverted")
    sh(host, "ip route flush table 77; ip route add 203.0.113.53 dev vpn0 table 77")
    wait_for("its DNS server is named", lambda: "203.0.113.53 to vpn0" in hosts.fails_with("exit-diverted"), 20)
    sh(host, "ip rule delete priority 0 lookup 77; ip link delete vpn0")


def test_a_pause_is_shown_and_ends_by_itself(hosts: Hosts) -> None:
    def is_paused() -> bool:
        return "exit-paused" in [note["code"] for note in hosts.user.call("status").get("notes", ())]

    hosts.user.cli_in_process("exit", "off", "--for", "1h")
    assert is_paused()
    hosts.user.cli_in_process("exit", "off", "--for", "1s")
    wait_for("the exit is used again", lambda: not is_paused() and hosts.finds_names(), 20)


def test_of_two_exits_the_named_one_answers_and_only_one_can_use_the_other(hosts: Hosts, world: World) -> None:
    second = Node(world.host("second"), world.wireguard())
    sh(second.host, f"ip route add default via {hosts.names.address(4)}")
    own_resolvers(second.host, "127.0.0.1")
    second.host.start([*DNSMASQ.split(), "--address=/who.test/192.0.2.8"])
    second.start()
    second.call("join-mesh", token=hosts.exit_node.call("invite", mesh=MESH, exit=True)["token"])
    second.cli_in_process("exit", "offer")
    wait_for("both are known", lambda: len(hosts.user.call("exits")["exits"]) == 2, 20)
    for name, address in (("second", "192.0.2.8"), ("exit", "192.0.2.7")):
        assert hosts.user.ask_in_process("exit", "use", name)["works"]
        assert hosts.user.host.run(["dig", "+short", "who.test"]).stdout.split() == [address]
    assert hosts.user.ask_in_process("exit", "use")["works"]
    assert second.ask_in_process("exit", "use", "exit")["works"]
    wait_for("the chain is known", lambda: any(row["uses"] for row in hosts.exit_node.call("exits")["exits"]), 20)
    assert "would be a loop" in hosts.exit_node.cli_in_process("exit", "use", check=False).stderr
    assert hosts.user.ask_in_process("exit", "use", "second")["works"]
    second.call("exit", offer=False)
    wait_for("one is left", lambda: len(hosts.user.call("exits")["exits"]) == 1, 20)


def test_the_exit_works_while_both_have_the_interface_of_a_former_key(hosts: Hosts) -> None:
    # The admin comes last, because it has to be reachable to sign the user's key.
    for node in (hosts.user, hosts.exit_node):
        node.cli("rotate-key", MESH)
        assert hosts.user.ask_in_process("exit", "use")["works"]
        wait_for("names are found", hosts.finds_names, 20)


@pytest.mark.parametrize("options", [(), ("--or-direct",)])
def test_the_test_of_a_dead_exit_fails_and_sends_nothing_directly(hosts: Hosts, options: tuple[str, ...]) -> None:
    hosts.exit_node.host.run(["ip", "link", "set", "eth0", "down"])
    hosts.user.call("exit", use=True, node="", or_direct=bool(options))
    hosts.fails_with("exit-no-answer")
    (counter,) = json.loads(hosts.names.run(["nft", "-j", "list", "counters"]).stdout)["nftables"][1:]
    assert counter["counter"]["packets"] == 0
