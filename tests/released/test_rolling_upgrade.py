"""A mesh of the newest release, with a guest, a phone, a service, a bridge, an alert and exit exceptions, upgrades host
by host while pings flow. The bridge and the member with the alert are each rolled back and upgraded again. After each
step, every host connects to every other. Then the admin fails, and the release's spare file and root key are used.

`hub` is the admin, the exit node and the peer of `phone`. `web` is the phone's spare, and the bridge to the mesh of
`partner`. The clients `laptop` and `desktop` have no direct path, so a peer relays their packets. `visitor` is the
guest. `nas` is there to go offline. `pytest -s` prints the pings that each step has lost.
"""

import json
import signal
import sys
from functools import partial
from ipaddress import ip_network
from itertools import combinations

import pytest

from smeg import __version__
from tests.daemons.emulated_internet import WEB_4, WEB_6, make_internet, route_to_internet
from tests.daemons.fetching import PORT, fetch
from tests.daemons.host_resolvers import sh
from tests.daemons.phones import Phone
from tests.daemons.pings import Pings
from tests.daemons.unprivileged import serve_name
from tests.daemons.webhooks import Webhook, url
from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS, Node, all_at_once, form_mesh, wait_for, wait_for_value, wait_until_all_alive
from tests.released import programs
from tests.released.comparing import holds
from tests.released.kept import NEWEST, VERSIONS

MESH = "home"
BRIDGED_MESH = "work"
OLD_VERSION = VERSIONS[NEWEST]
EXCEPTED = (WEB_4, WEB_6)
NOT_EXCEPTED = ("203.0.113.80", "2001:db8:81::80")
SERVICE_PORT = 8001
RULES = f"""allow:
  - {{from: [hub, laptop]}}
  - {{from: non-guests, to: non-guests, ports: icmp}}
  - {{from: non-guests, to: web, ports: {PORT}}}
  - {{from: phone, to: desktop, ports: {PORT}}}
  - {{from: web, to: phone, ports: {PORT}}}
"""
LATER_RULES = (f"{{from: all, to: laptop, ports: {PORT}}}", "{from: non-guests, to: site:wiki}")
"""The first must leave the guest out, and the second needs the service."""
ROOT_FILE = ("home.root", "--passphrase-file", "passphrase")
GUEST = ("--owner=priya", "--lasts=30d", f"--reach=hub:{PORT}", "--reach=hub:icmp")
ACCESS = {
    "hub": {"web", "laptop", "desktop", "nas", "phone", "visitor", "partner"},
    "laptop": {"hub", "web", "desktop", "nas", "phone", "visitor", "partner"},
    "web": {"laptop", "phone", "partner"},
    "desktop": {"web", "laptop", "partner"},
    "nas": {"web", "laptop", "partner"},
    "phone": {"web", "laptop", "desktop", "partner"},
    "visitor": {"hub"},
    "partner": {"desktop"},
}
"""The hosts that each host may reach on `PORT`. The mesh of `partner` has no rules, so only the guest is kept out."""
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


def first_answer(host, address, port=PORT):
    """The page, or `refused`. Only a connection that gets neither is tried again."""
    answers = []

    def is_answered():
        answers.append(fetch(host, address, port))
        return bool(answers[-1])

    wait_for(f"{address} answers {host.name}", is_answered, 20)
    return answers[-1]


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
        self.visitor = Node(world.host("visitor"), world.wireguard(), role=None)
        self.partner = Node(world.host("partner"), world.wireguard())
        self.phone = Phone(world)
        self._hosts = {each.host.name: each.host for each in (*self.nodes, self.visitor, self.partner, self.phone)}
        for host in self._hosts.values():
            serve_name(host)
        for node in self.nodes:
            route_to_internet(world, node.host)
        for node, other in ((self.laptop, self.desktop), (self.desktop, self.laptop)):
            sh(node.host, "; ".join(f"ip route add unreachable {other.host.address(family)}" for family in (4, 6)))

        all_at_once(lambda node=node: node.start(*release) for node in (*self.nodes, self.visitor, self.partner))
        form_mesh(self.nodes, MESH)
        wait_until_all_alive(self.nodes, MESH)
        self.run_in_release(self.hub, "ipv4", "on")
        self._add_bridge()
        self._add_phone_and_guest()
        self._move_root_key_to(self.web)
        self.run_in_release(self.hub, "exit", "offer")
        wait_for("the exit node is known", lambda: self.laptop.call("exits")["exits"] != [], 20)
        self.run_in_release(self.laptop, "exit", "use", "hub", *(f"--except={address}" for address in EXCEPTED))
        self._flows = self._start_pings()
        """The pings by their sender, their receiver and its address. The receiver is None for the internet."""
        self._handshakes = self._latest_handshakes()

    def run_in_release(self, node, *argv, **options):
        return node.host.run([*self._release, "smeg-cli", *argv], timeout=GENEROUS, **options)

    def _add_bridge(self):
        form_mesh([self.partner, self.web], BRIDGED_MESH)
        self.run_in_release(self.web, "bridge", "on")
        address = self.partner.address(BRIDGED_MESH)
        self._addresses = {"partner": (address,)}
        # The phone's files get only the routes that their peer has.
        wait_for("the bridge forwards", lambda: self.hub.pings(address), 30)

    def _move_root_key_to(self, node):
        """Only the exported file stays, and it lies unused on this node."""
        (self.hub.host.folder / "passphrase").write_text("a long passphrase")
        self.run_in_release(self.hub, "root", "export", MESH, *ROOT_FILE)
        self.run_in_release(self.hub, "root", "forget", MESH)
        for name in ("home.root", "passphrase"):
            (self.hub.host.folder / name).move_into(node.host.folder)

    def _add_phone_and_guest(self):
        made = json.loads(self.run_in_release(self.hub, "--json", "device", "add", "phone", "--spare=web").stdout)
        self.phone.up(made["configuration"])
        self.spare_file = made["spare_configuration"]
        # The admin is not in the other mesh, so it has to name it by its prefix.
        bridged = ip_network((self.partner.address(BRIDGED_MESH), 64), strict=False)
        rules = f"{RULES}  - {{from: '{bridged}', to: desktop, ports: {PORT}}}\n"
        self.run_in_release(self.hub, "rules", "apply", "-", "--yes", input=rules)
        invitation = json.loads(self.run_in_release(self.hub, "--json", "invite", *GUEST).stdout)
        self.visitor.call("join-mesh", token=invitation["token"])
        self._addresses["phone"] = made["address"], made["ipv4"]
        for node in (*self.nodes, self.visitor):
            self._addresses[node.name] = node.address(MESH), self.hub.ipv4_of(MESH, node.name)

    def rules(self):
        return self.hub.call("rules", mesh=MESH)["text"]

    def add_rules_in_release(self, *rules):
        text = self.rules() + "".join(f"  - {rule}\n" for rule in rules)
        self.run_in_release(self.hub, "rules", "apply", "-", "--yes", input=text)

        def are_enforced():
            return self.run_in_release(self.hub, "rules", "status", check=False).returncode == 0

        wait_for("all members enforce the rules", are_enforced, 30)

    def check_access(self, step, offline=()):
        """Connect from every host to both addresses of every other. Only IPv6 crosses the bridge."""
        names = [name for name in self._hosts if name not in offline]
        expected, found = {}, {}

        def connect_from(source):
            for target in names:
                if target == source:
                    continue
                addresses = self._addresses[target]
                for address in addresses[:1] if source == "partner" else addresses:
                    expected[source, target, address] = target if target in ACCESS[source] else "refused"
                    found[source, target, address] = first_answer(self._hosts[source], address)

        all_at_once(partial(connect_from, name) for name in names)
        assert found == expected, step

    def _start_pings(self):
        flows = [(self.laptop, None, address) for address in NOT_EXCEPTED]
        pairs = combinations((self.laptop, self.desktop, self.web, self.hub), 2)
        others = (self.phone, self.web), (self.visitor, self.hub), (self.desktop, self.partner)
        for sender, receiver in (*pairs, *others):
            flows += [(sender, receiver, address) for address in self._addresses[receiver.name]]
        return {flow: self._answered_pings(flow) for flow in flows}

    def _answered_pings(self, flow):
        sender, _, address = flow
        pings = Pings(sender.host, address)
        pings.wait_for_answers(1)
        return pings

    def _latest_handshakes(self):
        """The Unix time of the latest handshake in the tunnel of each flow."""
        handshakes = {}
        next_hops = {None: self.hub, self.partner: self.web}
        for flow in self._flows:
            sender, receiver, _ = flow
            member = self.hub if sender is self.phone else sender
            handshakes[flow] = latest_handshake(member, next_hops.get(receiver, receiver))
        return handshakes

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
            assert len(numbers) <= allowed, f"{step}: {sender.host.name} to {address}"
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
        mesh, observers = (BRIDGED_MESH, [self.web]) if node is self.partner else (MESH, [self.hub, self.web])

        def as_seen():
            rows = [each.members(mesh)[node.name] for each in (*observers, node)]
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
        "webhooks": node.ask_in_process("notify", "list")["webhooks"],
        "names": node.call("list-names", mesh=MESH)["names"],
        "exit": (node.host.folder / "state/exit.json").read_text(),
    }


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.timeout(900)
def test_an_upgrade_and_a_rollback_keep_the_tunnels_the_access_and_the_settings(world, tmp_path):
    need("curl")
    mesh = Mesh(world, programs.launcher(programs.install(NEWEST, tmp_path)))
    hub, web, laptop, desktop, nas = mesh.nodes
    assert {row["version"] for row in hub.members(MESH).values()} == {OLD_VERSION}
    mesh.wait_until_exceptions_apply()

    web_server = start_web_server(web)
    mesh.run_in_release(hub, "name", "add", "wiki", "--served-by=web", f"--port={SERVICE_PORT}")
    address = mesh.service()["address"]
    mesh.add_rules_in_release(*LATER_RULES)
    mesh.check_access("before")

    webhook = Webhook(mesh.internet)
    mesh.run_in_release(laptop, "notify", "add", url(NOT_EXCEPTED[0], "topic"), "--watch", "nas", "--after", "10s")
    nas.stop()

    mesh.wait_until_served_by(web, address)
    start_web_server(laptop)
    providers = ("--served-by=web", "--served-by=laptop")
    mesh.run_in_release(hub, "name", "add", "wiki", *providers, f"--port={SERVICE_PORT}", "--replace")
    mesh.wait_for_healthy_providers(web, laptop)
    wait_for_value("the alerts", lambda: webhook.alerts("topic"), [OUTAGE], 60)
    wait_for("the alert counts as sent", lambda: settings(laptop)["webhooks"][0]["watched"][0]["reported"], 10)
    before = settings(laptop)

    def check_all_works(step):
        wait_for(f"{step}, and the settings are {before}", lambda: holds(settings(laptop), before), 20)
        mesh.wait_until_exceptions_apply()
        mesh.wait_for_healthy_providers(web, laptop)
        mesh.check_access(step, offline=[nas.name])
        for user in (desktop, mesh.phone):
            assert first_answer(user.host, address, SERVICE_PORT) in ("web", "laptop"), step
        assert fetch(mesh.visitor.host, address, SERVICE_PORT) not in ("web", "laptop"), step

    for node in (desktop, hub, mesh.visitor, laptop, web, mesh.partner):
        mesh.upgrade(node)
        check_all_works(f"{node.name} is upgraded")

    mesh.roll_back(web)
    check_all_works("web is rolled back")
    mesh.upgrade(web)
    check_all_works("web is upgraded again")

    mesh.roll_back(laptop)
    check_all_works("laptop is rolled back")
    web_server.kill9()
    mesh.wait_until_served_by(laptop, address)
    start_web_server(web)
    assert (laptop.problems(), webhook.alerts("topic")) == ([], [OUTAGE])

    mesh.upgrade(laptop)
    check_all_works("laptop is upgraded again")
    # Only now has this daemon seen `nas` offline. After an earlier return, it would wait for `UNCONFIRMED_SECONDS`.
    nas.start()
    # `laptop` still knows that it has reported the outage, so it reports only the recovery.
    wait_for_value("the alerts", lambda: webhook.alerts("topic"), [OUTAGE, RECOVERY], 60)
    assert {row["version"] for row in laptop.members(MESH).values()} == {__version__}
    assert laptop.problems() == []
    mesh.check_access("the end")
    mesh.check_lost_pings("the end")

    hub.stop()
    mesh.phone.up(mesh.spare_file)
    mesh.check_access("the phone uses its spare", offline=[hub.name])

    web.cli("root", "use", *ROOT_FILE)
    web.cli("admin", "add", MESH, "desktop")
    wait_for("desktop is an admin", lambda: desktop.cli("invite", check=False).returncode == 0, 30)
    rules = desktop.cli("rules", "show").stdout + f"  - {{from: web, to: nas, ports: {PORT}}}\n"
    desktop.cli("rules", "apply", "-", "--yes", input=rules)
    assert first_answer(web.host, nas.address(MESH)) == "nas"
