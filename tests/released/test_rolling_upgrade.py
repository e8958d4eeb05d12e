"""A mesh of the newest release, with an alert, a service and exit exceptions, upgrades host by host while pings flow.
The member that has all three is rolled back and upgraded again.

`hub` is the admin and the exit node, and `web` a second peer. The clients `laptop` and `desktop` have no direct path,
so a peer relays their packets. `nas` is there to go offline. `pytest -s` prints the pings that each step has lost.
"""

import signal
import sys
from itertools import combinations

import pytest

from smeg import __version__
from tests.daemons.emulated_internet import WEB_4, WEB_6, make_internet, route_to_internet
from tests.daemons.host_resolvers import sh
from tests.daemons.pings import Pings
from tests.daemons.webhooks import Webhook, url
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, all_at_once, form_mesh, wait_for, wait_for_value, wait_until_all_alive
from tests.released import programs
from tests.released.kept import NEWEST, VERSIONS

MESH = "home"
OLD_VERSION = VERSIONS[NEWEST]
EXCEPTED = (WEB_4, WEB_6)
NOT_EXCEPTED = ("203.0.113.80", "2001:db8:81::80")
SERVICE_PORT = 8000
MAX_LOST_BY_RELAY_CHANGES = 20
"""A client may change its relay when either of them restarts, and each change needs a new handshake. These pings take
2 s, whereas WireGuard by itself would repeat a handshake only after 5 s."""
MAX_LOST_BY_REKEYING = 2
"""When `nas` falls silent, members test the peers with handshakes that they never complete. At its next rekeying, a
tested peer's WireGuard then drops the packets in flight (see `smeg/paths/initiation.py`)."""
MIN_REKEY_INTERVAL = 119
"""WireGuard rekeys after 120 s, and `wg` shows whole seconds. A handshake that comes sooner excuses no loss."""
OUTAGE = "nas in home is offline (seen from laptop)"
RECOVERY = "nas in home is back online (seen from laptop)"


def get(node, address, port=80):
    """The page at this address, or an empty text."""
    host = f"[{address}]" if ":" in address else address
    return node.host.run(["curl", "-sm3", f"http://{host}:{port}/"], check=False).stdout


def start_web_server(node):
    (node.host.folder / "index.html").write_text(node.name)
    return node.host.start([sys.executable, "-IS", "-m", "http.server", "--bind", "0.0.0.0", str(SERVICE_PORT)])


def latest_handshake(node, other):
    """The Unix time of the latest handshake between the two, or 0."""
    key = other.host.run(["wg", "show", f"smeg-{MESH}", "public-key"]).stdout.strip()
    lines = node.host.run(["wg", "show", f"smeg-{MESH}", "latest-handshakes"]).stdout.splitlines()
    return int(dict(line.split() for line in lines).get(key, 0))


class Mesh:
    """All members start with the release, and `laptop` uses the exit node."""

    def __init__(self, world, release):
        self._release = release
        self.internet = make_internet(world)
        sh(self.internet, "; ".join(f"ip address add {address} dev lo" for address in NOT_EXCEPTED))
        roles = {"hub": "peer", "web": "peer", "laptop": "client", "desktop": "client", "nas": "client"}
        self.nodes = [Node(world.host(name), world.wireguard(), role=role) for name, role in roles.items()]
        self.hub, self.web, self.laptop, self.desktop, self.nas = self.nodes
        for node in self.nodes:
            route_to_internet(world, node.host)
        for node, other in ((self.laptop, self.desktop), (self.desktop, self.laptop)):
            sh(node.host, "; ".join(f"ip route add unreachable {other.host.address(family)}" for family in (4, 6)))

        all_at_once(lambda node=node: node.start(*release) for node in self.nodes)
        form_mesh(self.nodes, MESH)
        wait_until_all_alive(self.nodes, MESH)
        self.run_in_release(self.hub, "ipv4", "on")
        self.run_in_release(self.hub, "exit", "offer")
        wait_for("the exit node is known", lambda: self.laptop.call("exits")["exits"] != [], 20)
        self.run_in_release(self.laptop, "exit", "use", "hub", *(f"--except={address}" for address in EXCEPTED))
        self._flows = self._start_pings()
        """The pings by their sender, their receiver and its address. The receiver is None for the internet."""
        self._handshakes = self._latest_handshakes()

    def run_in_release(self, node, *argv):
        node.host.run([*self._release, "smeg-cli", *argv])

    def _start_pings(self):
        flows = [(self.laptop, None, address) for address in NOT_EXCEPTED]
        for sender, receiver in combinations((self.laptop, self.desktop, self.web, self.hub), 2):
            addresses = receiver.address(MESH), sender.ipv4_of(MESH, receiver.name)
            flows += [(sender, receiver, address) for address in addresses]
        return {flow: self._answered_pings(flow) for flow in flows}

    def _answered_pings(self, flow):
        sender, _, address = flow
        pings = Pings(sender.host, address)
        pings.wait_for_answers(1)
        return pings

    def _latest_handshakes(self):
        """The Unix time of the latest handshake in the tunnel of each flow."""
        return {flow: latest_handshake(flow[0], flow[1] or self.hub) for flow in self._flows}

    def check_lost_pings(self, step):
        """Check the pings since the last call. A few may be lost, but only if they are relayed or at a rekeying."""
        # This is read first, because a rekeying during this check may cost a ping of the next step.
        before, self._handshakes = self._handshakes, self._latest_handshakes()
        for pings in self._flows.values():
            pings.wait_for_answers(2)
        lost = {flow: pings.unanswered() for flow, pings in self._flows.items()}
        after = self._latest_handshakes()
        print(f"\n{step}: lost pings: {[len(numbers) for numbers in lost.values()]}")
        for flow, numbers in lost.items():
            sender, receiver, address = flow
            is_relayed = (sender, receiver) == (self.laptop, self.desktop)
            allowed = MAX_LOST_BY_RELAY_CHANGES if is_relayed else 0
            if after[flow] - before[flow] >= MIN_REKEY_INTERVAL:
                allowed += MAX_LOST_BY_REKEYING
            assert len(numbers) <= allowed, f"{step}: {sender.name} to {address}"
            if numbers:  # The next step must not count these again.
                self._flows[flow].stop()
                self._flows[flow] = self._answered_pings(flow)

    def upgrade(self, node):
        self._restart(node, __version__)

    def roll_back(self, node):
        self._restart(node, OLD_VERSION, *self._release)

    def _restart(self, node, version, *command):
        node.stop(signal.SIGUSR1)  # `service restart` sends this signal.
        node.start(*command)

        def as_seen():
            rows = [each.members(MESH)[node.name] for each in (self.hub, self.web, node)]
            return {(row["version"], row["state"]) for row in rows}

        wait_for_value(f"{node.name} is back", as_seen, {(version, "alive")}, 60)
        self.check_lost_pings(f"{node.name} to {version}")

    def wait_until_laptop_appears_as(self, node, addresses):
        """`addresses` are an IPv4 and an IPv6 address of the internet's web server."""
        expected = [f"internet sees {node.host.address(family)}" for family in (4, 6)]
        wait_for_value("the sources", lambda: [get(self.laptop, address) for address in addresses], expected, 20)

    def wait_until_exceptions_apply(self):
        self.wait_until_laptop_appears_as(self.laptop, EXCEPTED)
        self.wait_until_laptop_appears_as(self.hub, NOT_EXCEPTED)

    def service(self):
        (service,) = self.hub.call("shares", mesh=MESH)["service_addresses"]
        return service

    def wait_until_served_by(self, provider, address):
        def answers():
            return [get(user, address, SERVICE_PORT) for user in (self.desktop, self.laptop)]

        wait_for_value("the providers that answer", answers, [provider.name] * 2, 40)

    def wait_for_healthy_providers(self, *providers):
        def healthy():
            return {row["name"] for row in self.service()["providers"] if row["state"] == "healthy"}

        wait_for_value("the healthy providers", healthy, {each.name for each in providers}, 40)


def settings(node):
    """What the commands of the three features have stored, and whether the watched member is offline and reported."""
    return {
        "webhooks": [{"direct": True, **row} for row in node.ask_in_process("notify", "list")["webhooks"]],
        "names": node.call("list-names", mesh=MESH)["names"],
        "exit": (node.host.folder / "state/exit.json").read_text(),
    }


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.timeout(900)
def test_an_upgrade_and_a_rollback_keep_the_tunnels_and_the_settings(world, tmp_path):
    need("curl")
    mesh = Mesh(world, programs.launcher(programs.install(NEWEST, tmp_path)))
    hub, web, laptop, desktop, nas = mesh.nodes
    assert {row["version"] for row in hub.members(MESH).values()} == {OLD_VERSION}
    mesh.wait_until_exceptions_apply()

    webhook = Webhook(mesh.internet)
    mesh.run_in_release(laptop, "notify", "add", url(NOT_EXCEPTED[0], "topic"), "--watch", "nas", "--after", "10s")
    nas.stop()

    web_server = start_web_server(web)
    mesh.run_in_release(hub, "name", "add", "wiki", "--served-by=web", f"--port={SERVICE_PORT}")
    address = mesh.service()["address"]
    mesh.wait_until_served_by(web, address)
    start_web_server(laptop)
    providers = ("--served-by=web", "--served-by=laptop")
    mesh.run_in_release(hub, "name", "add", "wiki", *providers, f"--port={SERVICE_PORT}", "--replace")
    mesh.wait_for_healthy_providers(web, laptop)
    wait_for_value("the alerts", lambda: webhook.alerts("topic"), [OUTAGE], 60)
    wait_for("the alert counts as sent", lambda: settings(laptop)["webhooks"][0]["watched"][0]["reported"], 10)
    before = settings(laptop)

    def wait_until_all_works():
        wait_for_value("the settings", lambda: settings(laptop), before, 20)
        mesh.wait_until_exceptions_apply()
        mesh.wait_for_healthy_providers(web, laptop)

    for node in (desktop, hub, laptop, web):
        mesh.upgrade(node)
        wait_until_all_works()

    mesh.roll_back(laptop)
    wait_until_all_works()
    web_server.kill9()
    mesh.wait_until_served_by(laptop, address)
    start_web_server(web)
    assert (laptop.problems(), webhook.alerts("topic")) == ([], [OUTAGE])

    mesh.upgrade(laptop)
    wait_until_all_works()
    # Only now has this daemon seen `nas` offline. After an earlier return, it would wait for `UNCONFIRMED_SECONDS`.
    nas.start()
    # `laptop` still knows that it has reported the outage, so it reports only the recovery.
    wait_for_value("the alerts", lambda: webhook.alerts("topic"), [OUTAGE, RECOVERY], 60)
    assert {row["version"] for row in laptop.members(MESH).values()} == {__version__}
    assert laptop.problems() == []
    mesh.check_lost_pings("the end")
