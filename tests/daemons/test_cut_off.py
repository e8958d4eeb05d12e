"""A machine that reaches nobody says what it has dialled and what came of it, and the remedy that it prints works.

A server with a public address and a laptop behind NAT are set up by `up`.
"""

import json
import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from scenarios.real.hosts import Host
from scenarios.real.nat import GATEWAY
from tests.daemons.machines import Machines, serve_names, use_resolver
from tests.daemons.natted import Nat
from tests.helpers.nodes import PATIENCE, make_world, wait_for
from tests.helpers.pasting import blocks

pytestmark = pytest.mark.slow

SERVER, ROUTER, NEW_ADDRESS = "11.0.0.7", "11.0.0.1", "11.0.0.8"
PRIVATE = "172.20.0.7"
FORWARDED = f"""table ip forwarded {{ chain c {{
  type nat hook prerouting priority -100
  ip daddr {SERVER} meta l4proto {{ tcp, udp }} th dport {{ 51800, 51820 }} dnat to {PRIVATE}
}}; }}"""
ONLY_THE_WEB = 'iifname "eth1" meta l4proto { tcp, udp } th dport != { 53, 80, 443 } drop'
SAYS_YES = """
import os, pty, sys
pid, terminal = pty.fork()
if not pid:
    os.execvp("sh", ["sh", "-c", sys.argv[1]])
output = b""
while not output.rstrip().endswith(b"[y/N]:"):
    output += os.read(terminal, 4096)
os.write(terminal, b"y\\n")
try:
    while piece := os.read(terminal, 4096):
        output += piece
except OSError:
    pass
sys.stdout.buffer.write(output)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"""
"""Runs a command on a terminal, and answers its question."""


def sh(host: Host, script: str, status: int = 0) -> str:
    """The output of a script that has no terminal, in one line."""
    done = host.run(["sh", "-ec", f"exec 2>&1; {script}"], check=False, timeout=90 * PATIENCE)
    assert done.returncode == status, done.stdout
    return " ".join(done.stdout.split())


@contextmanager
def firewall(host: Host, hook: str, rule: str) -> Iterator[None]:
    host.run(
        ["nft", "-f", "-"], input=f"table inet wall {{ chain c {{ type filter hook {hook} priority -1; {rule}; }}; }}"
    )
    yield
    host.run(["nft", "delete", "table", "inet", "wall"])


class Home:
    def __init__(self, machines: Machines, router: Host) -> None:
        self.machines, self.router = machines, router
        self.server, self.laptop = machines["server"], machines["laptop"]

    def invitation(self, options: str = "") -> str:
        """The command that `up` on the server prints."""
        return json.loads(self.server.run(f"smeg-cli --json up --no-ping {options}".split()).stdout)["next"]

    def join(self, options: str = "") -> None:
        sh(self.laptop, self.invitation(options))
        wait_for("the laptop is a client", lambda: self.status("laptop")["meshes"][0]["role"] == "client", 20)

    def status(self, name: str) -> dict:
        return self.machines.ask(name, "status")

    def hint_for(self, words: str, name: str = "laptop") -> str:
        """Wait until the first problem of a machine has these words. Returns its hint."""
        first = {}

        def is_named() -> bool:
            first.update(next(iter(self.status(name)["problems"]), {"message": ""}))
            return words in first["message"]

        wait_for(f"{name} says {words!r}", is_named, 30)
        return first["hint"]

    def works(self) -> None:
        wait_for("both are healthy", lambda: all(self.status(name)["healthy"] for name in ("laptop", "server")), 30)
        wait_for("the laptop reaches the server", lambda: self.machines.pings("laptop", "server.home.smeg"), 30)


def command_in(hint: str, beginning: str) -> str:
    return re.search(f"`({beginning}[^`]*)`", hint)[1]


@pytest.fixture
def home() -> Iterator[Home]:
    with make_world() as world:
        world.wireguard()
        machines = Machines(world)
        router = Nat(world, 1, machines["laptop"]).router
        router.run(["ip", "address", "add", f"{ROUTER}/24", "dev", "eth0"])
        sh(machines["server"], f"ip address flush dev eth0; ip address add {SERVER}/24 dev eth0")
        sh(machines["server"], f"ip route add default via {ROUTER}")
        yield Home(machines, router)


@pytest.mark.long
def test_in_a_network_with_only_web_ports_the_guide_leads_to_port_443(home: Home) -> None:
    with firewall(home.server, "input", "tcp dport 51800 reject with tcp reset"):
        command = home.invitation()
        assert "TCP port 51800 and UDP port 51820" in sh(home.laptop, command, status=1)
        assert sh(home.laptop, "stat -c %a /run/smegmesh-codes /run/smegmesh-codes/*") == "700 600"
    sh(home.laptop, command)
    assert sh(home.laptop, "ls /run/smegmesh-codes") == "", "the same command has worked, and the token is gone"
    wait_for("the laptop is a client", lambda: home.status("laptop")["meshes"][0]["role"] == "client", 20)

    with firewall(home.router, "forward", ONLY_THE_WEB):
        assert "`gossipPort: 443`" in home.hint_for(f"server at {SERVER}:51800 (no answer)")
        assert f"{SERVER}:51800 (no answer)" in sh(home.laptop, "smeg-cli doctor", status=3)
        assert f"{SERVER}:51800 (no answer)" in sh(home.laptop, "cat /var/log/smeg-node.log")
        assert home.status("server")["healthy"], "its laptop may just be off"
        on_server, on_admin, on_laptop = blocks("docs/guides/nat-traversal.md#If only port 443 is open", "sh")
        home.machines.paste("server", on_server + "\n" + on_admin)
        assert home.status("server")["healthy"], "its former port is still open"
        home.laptop.run(["tee", "home.token"], input=home.server.run(["cat", "home.token"]).stdout)
        home.machines.paste("laptop", on_laptop)
        home.works()


@pytest.mark.long
def test_members_that_are_connected_follow_a_peer_to_another_gossip_port(home: Home) -> None:
    home.join()
    sh(home.server, "echo 'gossipPort: 443' >>/etc/smegmesh/node.yaml; smeg-cli reload")
    with firewall(home.server, "input", "tcp dport 443 drop"):
        assert home.machines.pings("laptop", "server.home.smeg")
        sh(home.server, "smeg-cli converge home --wait; smeg-cli service restart")
        assert "443`" not in home.hint_for(f"server at {SERVER}:443 (no answer)")
    home.works()


@pytest.mark.long
def test_a_missing_route_and_a_stopped_daemon_are_told_apart(home: Home) -> None:
    home.join()
    sh(home.laptop, "ip route delete default")
    home.hint_for(f"server at {SERVER}:51800 (no route)")
    sh(home.server, "smeg-cli service remove")
    sh(home.laptop, f"ip route add default via {GATEWAY}")
    sh(home.server, command_in(home.hint_for(f"server at {SERVER}:51800 (refused)"), "smeg-cli up") + " --no-ping")
    home.works()


@pytest.mark.long
def test_a_name_that_is_not_found_is_named(home: Home) -> None:
    use_resolver(home.laptop, GATEWAY)
    use_resolver(home.server, SERVER)
    serve_names(home.router, GATEWAY, f"--host-record=home.example,{SERVER}")
    home.join("--public-endpoint home.example")
    with firewall(home.router, "input", "udp dport 53 reject"):
        sh(home.laptop, "smeg-cli service restart")
        assert "`getent hosts home.example`" in home.hint_for("server at home.example:51800 (name not found)")
    home.works()


@pytest.mark.long
@pytest.mark.parametrize("has_terminal", [True, False])
def test_after_the_server_was_reinstalled_the_laptop_leaves_the_old_mesh(home: Home, has_terminal: bool) -> None:
    home.join()
    sh(home.server, "smeg-cli service remove; mv /var/lib/smegmesh /var/lib/lost")
    command = home.invitation()
    leave = command_in(home.hint_for(f"{SERVER}:51800 (another node or program answered)"), "smeg-cli leave-mesh")
    if has_terminal:
        home.laptop.run([sys.executable, "-IS", "-c", SAYS_YES, command], timeout=90 * PATIENCE)
    else:
        assert command_in(sh(home.laptop, command), "smeg-cli leave-mesh") == leave
        home.hint_for("another node or program answered")
        sh(home.laptop, leave)
    home.works()


@pytest.mark.long
def test_a_server_with_a_new_address_is_found_by_a_new_code_once_its_port_is_open(home: Home) -> None:
    home.join()
    sh(home.server, f"ip address flush dev eth0; ip address add {NEW_ADDRESS}/24 dev eth0")
    sh(home.server, f"ip route add default via {ROUTER}")
    home.hint_for(f"know this node's old address, {SERVER}", "server")
    sh(home.server, "smeg-cli service restart")
    assert "`smeg-cli up`" in home.hint_for(f"know this node's old address, {SERVER}", "server")
    command = home.invitation()
    with firewall(home.server, "input", "tcp dport 51820 drop"):
        mistaken = command.replace(NEW_ADDRESS, SERVER)
        assert f"{SERVER} " in sh(home.laptop, mistaken, status=1), "the failure is not taken for a used code"
    with firewall(home.server, "input", "tcp dport 51800 reject with tcp reset"):
        said = sh(home.laptop, command.replace(" up ", " --timeout 10 up "), status=3)
        assert f"{NEW_ADDRESS}:51800 (refused)" in said
        assert "doctor" not in said
    sh(home.laptop, command)
    home.works()


@pytest.mark.long
def test_behind_a_captive_portal_the_exit_is_named_and_the_pause_lets_the_user_log_in(home: Home) -> None:
    use_resolver(home.server, SERVER)
    use_resolver(home.laptop, SERVER)
    serve_names(home.server, SERVER)
    home.join()
    sh(home.server, "smeg-cli exit offer")
    wait_for("the exit is known", lambda: home.machines.ask("laptop", "exits")["exits"], 20)
    sh(home.laptop, "smeg-cli exit use")
    login_page = ["ping", "-c1", "-W1", ROUTER]
    with firewall(home.router, "forward", "drop"):
        hint = home.hint_for(f"server at {SERVER}:51800 (no answer)")
        assert "the exit node server blocks it" in hint
        assert home.laptop.run(login_page, check=False).returncode != 0
        sh(home.laptop, command_in(hint, "smeg-cli exit off"))
        home.laptop.run(login_page)
    home.works()


@pytest.mark.long
def test_a_machine_that_shares_its_network_has_the_problem_too(home: Home) -> None:
    home.join()
    sh(home.server, "smeg-cli grant laptop --prefix 192.168.7.0/24")
    wait_for(
        "it may share",
        lambda: home.laptop.run(["smeg-cli", "share", "192.168.7.0/24"], check=False).returncode == 0,
        20,
    )
    wait_for("it is a peer", lambda: home.status("laptop")["meshes"][0]["role"] == "peer", 20)
    with firewall(home.router, "forward", "drop"):
        home.hint_for(f"server at {SERVER}:51800 (no answer)")
    home.works()


@pytest.mark.long
def test_a_laptop_that_stands_in_as_a_peer_keeps_the_problem_also_after_a_restart(home: Home) -> None:
    home.join()
    with firewall(home.router, "forward", "drop"):
        wait_for("it stands in", lambda: home.status("laptop")["meshes"][0]["role"] == "peer", 120)
        home.hint_for(f"server at {SERVER}:51800 (no answer)")
        sh(home.laptop, "smeg-cli service restart")
        home.hint_for(f"server at {SERVER}:51800 (no answer)")
    home.works()


@pytest.mark.long
def test_a_server_that_is_known_only_by_a_private_address_is_given_a_public_one(home: Home) -> None:
    sh(home.server, f"ip address flush dev eth0; ip address add {PRIVATE}/24 dev eth0")
    sh(home.server, "ip route add default via 172.20.0.1")
    sh(home.router, "ip address add 172.20.0.1/24 dev eth0")
    home.join()
    with firewall(home.router, "forward", f"ct original ip daddr {PRIVATE} drop"):
        hint = home.hint_for(f"server at {PRIVATE}:51800 (no answer at this private address of another network)")
        assert "forward TCP ports 51800 and 51820 and UDP port 51820" in hint
        home.router.run(["nft", "-f", "-"], input=FORWARDED)
        sh(home.laptop, home.invitation(f"--public-endpoint {SERVER}"))
        home.works()


@pytest.mark.long
def test_a_server_that_has_left_the_mesh_unheard_is_told_from_one_that_is_off(home: Home) -> None:
    home.join()
    with firewall(home.router, "forward", "drop"):
        sh(home.server, "smeg-cli leave-mesh home --yes", status=3)
        home.hint_for(f"server at {SERVER}:51800 (no answer)")
    hint = home.hint_for(f"server at {SERVER}:51800 (connected, but nothing arrives)")
    sh(home.laptop, command_in(hint, "smeg-cli leave-mesh"))
    sh(home.laptop, home.invitation())
    home.works()


@pytest.mark.long
def test_when_the_servers_name_gets_another_address_the_problem_keeps_naming_what_was_dialled(home: Home) -> None:
    for host in (home.server, home.laptop):
        sh(host, f"echo {SERVER} vpn.example.org >>/etc/hosts")
    home.join("--public-endpoint vpn.example.org")

    def names_new_address() -> bool:
        message = home.status("laptop")["problems"][0]["message"]
        assert "vpn.example.org:51800 (no answer)" in message
        return NEW_ADDRESS in message

    with firewall(home.router, "forward", "drop"):
        home.hint_for(f"{SERVER}, the address of vpn.example.org:51800 (no answer)")
        sh(home.laptop, f"sed -i s/{SERVER}/{NEW_ADDRESS}/ /etc/hosts")
        wait_for("the new address was dialled", names_new_address, 20)
