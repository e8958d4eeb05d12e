"""If a firewall keeps members out, `smeg-cli doctor` says so, and the commands that it suggests let them in."""

import json
import shutil
from collections.abc import Iterator

import pytest

from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
INPUT = "type filter hook input priority 0; policy"
NEIGHBOURS = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept"
KNOWN = "ct state established,related accept"
BEGIN = f"{KNOWN}; {NEIGHBOURS}; iifname lo accept"
OPEN = {
    "none": "",
    "verdict maps": f"""nft:table inet f {{
        chain outside {{ tcp dport vmap {{ 22 : accept, 51800 : accept }}; udp dport {{ 51800, 51820-51829 }} accept; }}
        chain c {{ {INPUT} drop; {BEGIN}; iifname vmap {{ eth0 : jump outside, smeg-home : accept }}; }} }}""",
    "against forged packets": f"""nft:table inet f {{ chain c {{
        type filter hook prerouting priority -290; policy accept;
        {NEIGHBOURS}; rt type 0 drop; fib saddr . iif oif missing drop; }} }}""",
}
CLOSED = {
    "all but neighbour discovery": f"nft:table inet f {{ chain c {{ {INPUT} drop; {BEGIN}; }} }}",
    "final reject": f"nft:table inet f {{ chain c {{ {INPUT} accept; {BEGIN}; tcp dport 22 accept; reject; }} }}",
    "two chains": f"""nft:table inet f {{ chain c {{ {INPUT} drop; {BEGIN}; }}
        chain d {{ type filter hook input priority 5; policy accept; {KNOWN};
        meta l4proto {{ tcp, udp }} reject; }} }}""",
    "before routing": """nft:table inet f { chain c {
        type filter hook prerouting priority -300; policy accept; tcp dport 51800 drop; } }""",
    "what goes out": f"""nft:table inet f {{ chain c {{
        type filter hook output priority 0; policy drop; {KNOWN}; {NEIGHBOURS}; oifname {{ lo, smeg-home }} accept;
        tcp dport {{ 80, 443 }} accept; udp dport 53 accept; }} }}""",
    "iptables": """iptables:*filter\n:INPUT ACCEPT [0:0]\n:FORWARD DROP [0:0]\n:OUTPUT ACCEPT [0:0]\n:mine - [0:0]
-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT\n-A INPUT -i lo -j ACCEPT\n-A INPUT -j mine
-A INPUT -j REJECT --reject-with icmp-port-unreachable\n-A mine -p tcp -m tcp --dport 22 -j ACCEPT\nCOMMIT\n""",
}


def cases(firewalls: dict[str, str], *quick: str) -> list:
    """The firewalls as parameters. `make test-slow` tries only the `quick` ones."""
    long = [pytest.mark.long]
    return [pytest.param(rules, id=name, marks=[] if name in quick else long) for name, rules in firewalls.items()]


@pytest.fixture(scope="module")
def nodes() -> Iterator[tuple[Node, Node]]:
    with make_world() as world:
        backend = world.wireguard()
        one, other = (Node(world.host(name), backend) for name in ("one", "other"))
        start_mesh([one, other], MESH)
        wait_for("the tunnel works", lambda: other.pings(one.address(MESH)), 30)
        yield one, other


def load(node: Node, rules: str) -> None:
    host = node.host
    for program in ("iptables", "ip6tables"):
        if shutil.which(program, path="/usr/sbin:/sbin"):
            host.run(["sh", "-c", f"{program} -P INPUT ACCEPT; {program} -P OUTPUT ACCEPT; {program} -F; {program} -X"])
    host.run(["nft", "flush", "ruleset"], check=False)
    if not rules:
        return
    kind, _, text = rules.partition(":")
    command = [kind, "-f", "-"] if kind == "nft" else [f"{kind}-restore"]
    if shutil.which(command[0], path="/usr/sbin:/sbin:/usr/bin") is None:
        pytest.skip(f"{command[0]} is not installed")
    text = text.replace("; }", "\n}").replace("} }", "}\n}") if kind == "nft" else text
    done = host.run(command, input=text, check=False)
    if done.returncode != 0:
        assert "syntax error" not in done.stderr
        pytest.skip(f"this kernel has no such filter: {done.stderr}")


def complaints(node: Node) -> list[str]:
    """The commands with which `doctor` would open the firewall."""
    answer = json.loads(node.cli("--json", "doctor", "--config", "node.yaml", check=False).stdout)
    rows = [row for row in answer["checks"] if row["check"] == "firewall"]
    assert rows
    return [row["hint"].split("`")[1] for row in rows if row["state"] != "good"]


@pytest.mark.parametrize("rules", cases(OPEN, "verdict maps"))
def test_a_firewall_that_lets_members_in_is_found_good(nodes: tuple[Node, Node], rules: str) -> None:
    load(nodes[0], rules)
    wait_for("it is found good", lambda: complaints(nodes[0]) == [], 10)


@pytest.mark.parametrize("rules", cases(CLOSED, "two chains", "iptables"))
def test_a_closed_firewall_is_found_and_the_suggested_commands_open_it(nodes: tuple[Node, Node], rules: str) -> None:
    def is_open() -> bool:
        """Type what `doctor` suggests. Members limit how often they test a host. Without a test, `doctor` can only name
        the commands for the ports, and names those for pings through the mesh the next time."""
        commands = complaints(nodes[0])
        for command in commands:
            nodes[0].host.run(["sh", "-ec", command])
        return not commands

    load(nodes[0], rules)
    assert not is_open()
    wait_for("it is open", is_open, 10)
