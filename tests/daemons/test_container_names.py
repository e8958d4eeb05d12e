"""A server with only a hosts file answers the DNS queries of its containers. Namespaces on bridges emulate them.

The server has a firewall, a strict `rp_filter`, and a DNS server of its own at port 53. The member `gate` is an exit,
and is the DNS server of an office. Each DNS server answers every name with another address.
"""

from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from scenarios.real.hosts import Host
from smeg.model.host_setup.firewall_openings import CONTAINER_DNS, DNS_LISTENER_PORT
from tests.daemons.fresh import fresh
from tests.daemons.host_resolvers import DNSMASQ, sh
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, all_at_once, make_world, wait_for, wait_for_value

pytestmark = pytest.mark.slow

BY_ROUTER, BY_GATE, BY_SERVER, BY_PI_HOLE = (f"198.51.100.{number}" for number in range(1, 5))
NO_ANSWER = ""
FIREWALL = """table inet filter {
  chain input {
    type filter hook input priority filter; policy drop
    ct state established,related accept
    iifname { "lo", "eth0", "vmbr0" } accept
    meta l4proto ipv6-icmp accept
    udp dport 53 accept
  }
}"""


def dig(host: Host, name: str, *options: str, server: object = CONTAINER_DNS, seconds: int = 1) -> str:
    """The last record of the answer, or else its status."""
    argv = ["dig", f"@{server}", "+noall", "+comments", "+answer", "+tries=1", f"+time={seconds}", name, *options]
    said = host.run(argv, check=False).stdout
    records = [line.split()[-1] for line in said.splitlines() if line and not line.startswith(";")]
    return records[-1] if records else said.partition("status: ")[2].partition(",")[0]


def finds(host: Host, name: str, expected: str, *options: str) -> None:
    wait_for_value(f"{name} on {host.name}", lambda: dig(host, name, *options), expected, 20)


def serve_dns(host: Host, *options: str):
    return host.start([*DNSMASQ.split(), "--log-queries", "--log-facility=-", *options], log=host.folder / "dns.log")


def queries(host: Host, name: str) -> int:
    return (host.folder / "dns.log").read_text().count(f"query[A] {name} ")


def use_resolver(host: Host, address: object) -> None:
    sh(host, f"rm /etc/resolv.conf; echo nameserver {address} >/etc/resolv.conf")


def add_bridge(server: Host, name: str, number: int) -> None:
    sh(server, f"ip link add {name} up type bridge; ip address add 172.{number}.0.1/16 dev {name}")


def attach(container: Host, server: Host, bridge: str, number: int, last: int = 2) -> None:
    """Make a bridge of the server the only network of a container."""
    port = f"veth{container.number}"
    sh(container, f"ip link delete eth0; ip link add eth0 up type veth peer name {port} netns 1")
    sh(container, f"ip address add 172.{number}.0.{last}/16 dev eth0; ip route add default via 172.{number}.0.1")
    sh(server, f"nsenter --target=1 --net ip link set {port} netns $$; ip link set {port} master {bridge} up")


@pytest.fixture(scope="module")
def town() -> Iterator[SimpleNamespace]:
    need("dnsmasq", "dig", "nft")
    with make_world() as world:
        router, app = world.host("router"), world.host("app")
        server = Node(fresh(world, "server"), world.wireguard(), hostsFile="/etc/hosts", containerDns=True)
        gate = Node(fresh(world, "gate"), world.wireguard())
        serve_dns(router, f"--address=/#/{BY_ROUTER}", "--local=//")
        serve_dns(gate.host, f"--address=/#/{BY_GATE}")
        use_resolver(server.host, router.address(4))
        use_resolver(gate.host, "127.0.0.1")
        for node in (server, gate):
            sh(node.host, f"ip route replace default via {router.address(4)}")
        sh(server.host, "echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter")
        server.host.run(["nft", "-f", "-"], input=FIREWALL)
        add_bridge(server.host, "docker0", 17)
        attach(app, server.host, "docker0", 17)
        all_at_once(node.start for node in (server, gate))
        gate.cli_in_process("new-mesh", "home")
        server.call("join-mesh", token=gate.ask_in_process("invite")["token"])
        for command in ("add wiki gate", "add *.lab.example.org gate", "forward office.lan gate"):
            gate.cli_in_process("name", *command.split())
        for domain in ("example.org", "office.lan"):
            server.cli_in_process("name", "accept", domain)
        wait_for("the short names work", lambda: all(dig(app, name).startswith("10.") for name in ("gate", "wiki")), 20)
        # A host that serves DNS to its network gives no new short names.
        serve_dns(server.host, f"--address=/#/{BY_SERVER}")
        wait_for("it has started", lambda: dig(app, "www.test", server="172.17.0.1") == BY_SERVER, 20)
        address = dig(app, "gate.home.smeg")
        yield SimpleNamespace(world=world, router=router, app=app, server=server, gate=gate, address=address)


def test_a_container_finds_every_kind_of_name(town) -> None:
    for name in ("gate", "wiki", "wiki.home.smeg", "git.lab.example.org"):
        finds(town.app, name, town.address)
    finds(town.app, "gate.home.smeg", town.gate.address("home"), "AAAA", "+tcp")
    finds(town.app, "-x", "gate.home.smeg.", town.address)
    finds(town.app, "nas.office.lan", BY_GATE)
    finds(town.app, "www.example.org", BY_ROUTER)
    finds(town.app, "www.test", BY_ROUTER, "+tcp")
    assert town.server.problems() == []


def test_a_container_in_the_hosts_network_is_answered_too(town) -> None:
    for transport in ("+notcp", "+tcp"):
        finds(town.server.host, "gate.home.smeg", town.address, transport)


def test_the_hosts_own_dns_server_keeps_its_queries(town) -> None:
    assert dig(town.app, "www.test", server="172.17.0.1", seconds=20) == BY_SERVER


def test_a_bridge_is_served_whenever_it_exists(town) -> None:
    job = town.world.host("job")
    for number in (18, 19):
        add_bridge(town.server.host, "br-project", number)
        attach(job, town.server.host, "br-project", number)
        finds(job, "gate.home.smeg", town.address)
        sh(town.server.host, "ip link delete br-project")


def test_no_query_is_refused_while_the_daemon_does_not_listen_at_a_bridge(town) -> None:
    """A resolver repeats a query that was lost, but gives up at once on a refusal."""
    job, server = town.world.host("early-job"), town.server.host
    add_bridge(server, "br-early", 21)
    attach(job, server, "br-early", 21)
    finds(job, "gate.home.smeg", town.address)
    # A new bridge is in the table before the daemon listens there. The death of the daemon makes that moment last.
    town.server.kill9()
    for asker in (job, server):
        said = asker.run(["dig", f"@{CONTAINER_DNS}", "+tries=1", "+time=1", "gate.home.smeg"], check=False).stdout
        assert "timed out" in said
    town.server.start()
    finds(job, "gate.home.smeg", town.address)
    sh(server, "ip link delete br-early")


def test_a_query_that_came_before_the_daemon_saw_its_bridge_is_answered_when_repeated(town) -> None:
    """A resolver repeats its query from the same port, so conntrack must not remember the first one."""
    job, server, same_port = town.world.host("quick-job"), town.server.host, ("-b", "172.22.0.2#40053")
    town.server.daemon.stall()
    try:
        add_bridge(server, "br-quick", 22)
        attach(job, server, "br-quick", 22)
        assert dig(job, "gate.home.smeg", *same_port) == NO_ANSWER
    finally:
        town.server.daemon.resume()
    finds(job, "gate.home.smeg", town.address)
    assert dig(job, "gate.home.smeg", *same_port, seconds=20) == town.address
    sh(server, "ip link delete br-quick")


def gets_nothing(neighbour: Host, *addresses: object) -> bool:
    direct = (dig(neighbour, "gate.home.smeg", "-p", str(DNS_LISTENER_PORT), server=address) for address in addresses)
    return dig(neighbour, "gate.home.smeg") == NO_ANSWER and set(direct) == {NO_ANSWER}


def test_a_neighbour_gets_nothing_even_with_the_address_of_a_container(town) -> None:
    neighbour, server = town.world.host("neighbour"), town.server.host
    sh(neighbour, f"ip route replace default via {server.address(4)}")
    assert dig(neighbour, "www.test", server="172.17.0.1", seconds=20) == BY_SERVER
    assert gets_nothing(neighbour, "172.17.0.1", server.address(4))
    sh(neighbour, "ip address add 172.17.0.9/32 dev eth0")
    sh(server, "ip route add 172.17.0.9 dev eth0")
    assert dig(neighbour, "www.test", "-b", "172.17.0.9", server="172.17.0.1", seconds=20) == BY_SERVER
    assert dig(neighbour, "gate.home.smeg", "-b", "172.17.0.9") == NO_ANSWER
    sh(server, "ip route delete 172.17.0.9")


def test_a_bridge_that_gets_a_network_card_is_no_longer_served(town) -> None:
    """A macvlan is built on another interface, as a VLAN or a bond is."""
    guest, server = town.world.host("guest"), town.server.host
    add_bridge(server, "vmbr0", 20)
    attach(guest, server, "vmbr0", 20)
    finds(guest, "gate.home.smeg", town.address)
    sh(server, "ip link add card type veth; ip link add port link card master vmbr0 type macvlan")
    # The daemon would notice the port only at its next regular check.
    sh(server, "ip address add 172.20.0.3/16 dev vmbr0")
    wait_for("the guest gets nothing", lambda: gets_nothing(guest, "172.20.0.1"), 40)
    assert dig(guest, "www.test", server="172.20.0.1", seconds=20) == BY_SERVER


@pytest.mark.long
def test_a_pi_hole_container_as_the_hosts_resolver(town) -> None:
    pi_hole, server = town.world.host("pi-hole"), town.server
    attach(pi_hole, server.host, "docker0", 17, last=53)
    filtering = serve_dns(pi_hole, f"--address=/test/{BY_PI_HOLE}", f"--server=/home.smeg/example.org/{CONTAINER_DNS}")
    server.reconfigure(dnsUpstream=str(town.router.address(4)))
    use_resolver(server.host, "172.17.0.53")
    for asker in (town.app, pi_hole):
        finds(asker, "ads.test", BY_PI_HOLE)
    for name, address in (("git.lab.example.org", town.address), ("www.example.org", BY_ROUTER)):
        assert dig(server.host, name, server="172.17.0.53", seconds=20) == address

    filtering.kill9()
    serve_dns(pi_hole, f"--server={CONTAINER_DNS}")
    wait_for("it has started", lambda: dig(town.app, "gate.home.smeg", server="172.17.0.53") == town.address, 20)
    assert dig(town.app, "circle.test", seconds=20) == "SERVFAIL"
    assert queries(pi_hole, "circle.test") == 1

    def is_noted() -> bool:
        dig(town.app, "www.test")
        return "containers-no-resolver" in str(server.call("status")["notes"])

    wait_for("status says why", is_noted, 40)
    assert queries(pi_hole, "circle.test") <= 3
    use_resolver(server.host, town.router.address(4))
    wait_for("the note ends", lambda: not is_noted(), 40)


@pytest.mark.long
def test_public_queries_take_the_exit_and_are_blocked_with_it(town) -> None:
    server, askers = town.server, (town.app, town.server.host)
    town.gate.cli_in_process("exit", "offer")
    wait_for("the exit is used", lambda: server.cli_in_process("exit", "use", "gate", check=False).exit_code == 0, 30)
    for asker in askers:
        finds(asker, "secret.test", BY_GATE)
    town.gate.cli_in_process("exit", "offer", "--stop")
    wait_for("the exit is gone", lambda: "exit-gone" in server.problems(), 30)
    for asker in askers:
        assert dig(asker, "secret.test", seconds=20) == "SERVFAIL"
        finds(asker, "gate.home.smeg", town.address)
    assert queries(town.router, "secret.test") == 0
    server.cli_in_process("exit", "off")


def test_nothing_is_left_without_the_key_or_after_the_daemon(town) -> None:
    server = town.server

    def has_rules() -> bool:
        rules = server.host.run(["nft", "list", "ruleset"]).stdout
        return str(CONTAINER_DNS) in rules or "smegmesh containers" in rules

    server.reconfigure(containerDns=False)
    wait_for("the firewall rules are gone", lambda: not has_rules(), 20)
    assert dig(town.app, "gate.home.smeg") == NO_ANSWER
    server.reconfigure(containerDns=True)
    finds(town.app, "gate", town.address)
    server.stop()
    assert not has_rules()
