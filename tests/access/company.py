"""A simulated mesh whose hosts enforce an ACL, and run the real command line."""

import json
from ipaddress import IPv6Address, IPv6Network
from unittest.mock import patch

from click.testing import CliRunner

from actors.acl.actor import RulesActor
from actors.control.reports.queries import QUERIES, Query
from actors.node.environment import OptionalActor
from actors.runtime.address import ActorKind
from scenarios.simulated.fakes import Console, MemoryDisk
from smeg import messages as m
from smeg.acl.in_memory import DryRunRulesTable
from smeg.acl.services import read_service
from smeg.cli.main import main
from smeg.commands.catalogue import find
from smeg.commands.questions import QUESTIONS
from smeg.documents.addresses import node_id, overlay_prefix
from smeg.documents.keys import wireguard_text
from smeg.messages.remote_replies import response_to
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from smeg.util.replacing import replace
from tests.access.model import PORTS
from tests.mesh.admins_world import MESH, AdminsWorld, Member
from tests.mesh.worlds import UntracedWorld, only_via


class Machine(Member):
    def __init__(self, world, number):
        super().__init__(world, number)
        self._admin_requests = {}

    def __repr__(self):
        return f"<{self.name} {self.id[:4]}>"

    @property
    def id(self):
        return node_id(self.key)

    @property
    def view(self):
        return next((each for each in self.dashboard.meshes.values() if each.name == MESH), None)

    def cli(self, *argv, input=None):
        """The simulator's console takes the place of the control socket."""
        polling = patch("smeg.client.rules_wait.poll_with_backoff", self.poll_for)
        with patch("smeg.edges.control.send", self._send), polling:
            return CliRunner().invoke(main, argv, input=input, catch_exceptions=False)

    def poll_for(self, seconds):
        """Simulated time passes while a command waits."""
        yield 0
        for elapsed in range(1, int(seconds) + 1):
            self.world.run(1)
            yield elapsed

    def _send(self, path, call, timeout):
        arguments = {name: value for name, value in call.arguments.items() if value is not None}
        reply = self._query(call.name, arguments)
        if reply is None:
            reply = dict(self.ask(call.name, **arguments))
        call.complete(reply)
        return reply

    def _query(self, name, arguments):
        """None unless the Control actor answers this command itself."""
        if (command := find(name, arguments)) in QUERIES:
            return QUERIES[command](Query(self.dashboard, self.runtime.now(), self.runtime.wall()), arguments)
        return None

    def on_message(self, message):
        """The console also takes the Control actor's part in an admin's device commands."""
        if isinstance(message, m.AdminRequest):
            self._run_for_admin(message)
        elif isinstance(message, m.Reply) and message.request_id in self._admin_requests:
            self._respond(self._admin_requests.pop(message.request_id), message.problem or message.result)
        else:
            super().on_message(message)

    def _run_for_admin(self, request):
        if (reply := self._query(request.command, request.arguments)) is not None:
            self._respond(request, reply)
            return
        self._last_request_id += 1
        self._admin_requests[self._last_request_id] = request
        self.console.tell(m.Request(self._last_request_id, request.command, request.arguments))

    def _respond(self, request, answer):
        (console,) = (each for each in self.runtime.actors if isinstance(each, Console))
        console.emit([response_to(request.mesh, request.sender, request.id, answer, request.command in QUESTIONS)])

    def shows(self, *argv, input=None):
        done = self.cli("--json", *argv, input=input)
        assert done.exit_code == 0, done.output
        return json.loads(done.stdout)

    def does(self, *argv, input=None):
        """Like `shows`, but the other members get the time to learn of it, and need not be reachable."""
        done = self.cli("--json", *argv, input=input)
        assert done.exit_code in (0, 3), done.output
        answer = json.loads(done.stdout)
        assert done.exit_code == (3 if answer.get("delivered") is False else 0), done.output
        self.world.run(2)
        return answer

    def refuses(self, *argv, input=None):
        done = self.cli("--json", *argv, input=input)
        assert done.exit_code == 1, done.output
        return json.loads(done.stdout)["error"]

    def join(self, token, via=None):
        """By default the founder admits it, so that the eviction of no other peer affects it."""
        self.ask("join-mesh", token=only_via(via or self.world.hosts[0], token))
        self.world.run(3)

    def new_key(self):
        return wireguard_text(self.runtime.entropy(32))

    def renew_device(self, text):
        return self.does("device", "renew", text, "--public-key", self.new_key())["address"]

    def add_device(self, name):
        address = self.do("add-device", name=name, wireguard=self.new_key())["address"]
        self.world.run(3)
        return address

    def leave(self):
        """Returns a backup from just before."""
        backup = self.disk.copy()
        self.do("leave-mesh")
        self.world.run(3)
        return backup

    def restore(self, backup):
        self.kill()
        self.disk = backup.copy()
        for stored in self.disk.load().meshes:
            self.disk.save_mesh(replace(stored, restored=self.runtime.wall(), stale=True))
        self.start()
        self.world.run(20)

    def rename(self, name):
        self.kill()
        self.configured_name = name
        self.start()
        self.world.run(10)

    def reset(self, name):
        """Start without meshes, but with the same keys."""
        self.kill()
        self.disk, self.configured_name = MemoryDisk(self.identity, self.curve), name
        self.start()
        self.world.run(1)

    def ports_for(self, address, among=()):
        """The ports that this address reaches here. None if no tunnel has it."""
        source, plan = IPv6Network(address), self.view.plan if self.view else None
        if plan is None or not any(source in peer.allowed_ips for peer in plan.peers.values()):
            return None
        return self.open_ports(address, among or PORTS.values())

    def open_ports(self, address, among):
        return {port for port in among if self.table.allows(IPv6Network(address), *read_service(f"{port}/tcp"))}

    def has_route(self, address):
        """Whether a tunnel leads to this address of another mesh."""
        networks = (network for peer in self.view.plan.peers.values() for network in peer.allowed_ips)
        return any(IPv6Address(address) in network for network in networks)


class Bridge(Machine):
    """A machine that bridges between all its meshes, and has a table for each."""

    def __init__(self, world, number):
        super().__init__(world, number)
        self._tables = {}

    def _environment(self, settings):
        environment = super()._environment({**settings, "routes": RoutePolicy(general=MeshPolicy(bridge=True))})
        rules = OptionalActor(lambda keys: RulesActor(self.runtime, self.key, self._table))
        return replace(environment, optional={ActorKind.RULES: rules})

    def _table(self, interface):
        return self._tables.setdefault(interface, DryRunRulesTable(interface))

    @property
    def lab(self):
        return self.dashboard.find("lab")

    @property
    def lab_prefix(self):
        return str(overlay_prefix(self.lab.facts.mesh))

    def forwards(self, address):
        """Whether this address of the company may open a connection to the mesh `lab`."""
        connection = IPv6Network(address), IPv6Network(self.lab.address), *read_service("1/tcp")
        return all(table.forwards(*connection) for table in self._tables.values())


def rules_text(ports, suffix_of_people=""):
    """The ACL for `Model.rules`."""
    if ports is None:
        return None
    ports = {source + suffix_of_people * source.startswith("user:"): port for source, port in ports.items()}
    rules = [{"from": source, "ports": port} if source else {"ports": port} for source, port in ports.items()]
    return json.dumps({"allow": rules})


class Company(UntracedWorld):
    """Only the first host is a member yet."""

    def __init__(self, hosts=4, seed=1, **settings):
        super().__init__(seed, hosts, heartbeat_interval=10.0, repair_interval=10.0, **settings)
        self.start()
        self.hosts[0].ask("new-mesh", name=MESH)
        self.hosts[0].do("rules-apply", text=rules_text(PORTS))

    def make_host(self, number):
        return Machine(self, number)

    cut_off = AdminsWorld.cut_off

    def hire(self, host, *options):
        """Returns the new member's address."""
        host.join(self.hosts[0].does("invite", *options)["token"])
        return host.view.address
