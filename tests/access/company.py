"""A simulated mesh whose hosts enforce an ACL, and run the real command line."""

from __future__ import annotations

import json
from ipaddress import IPv6Network
from unittest.mock import patch

from click.testing import CliRunner

from scenarios.simulated.fakes import MemoryDisk
from smeg.answers.queries import QUERIES, Query
from smeg.cli.main import main
from smeg.commands.catalogue import find
from smeg.documents.addresses import node_id
from smeg.documents.keys import wireguard_text
from smeg.replacing import replace
from smeg.rules.services import read_service
from tests.access.model import PORTS
from tests.local.admins_world import MESH, Member
from tests.local.worlds import UntracedWorld, only_via


class Machine(Member):
    @property
    def id(self):
        return node_id(self.key)

    @property
    def view(self):
        return next((each for each in self.dashboard.meshes.values() if each.name == MESH), None)

    def cli(self, *argv, input=None):
        """The simulator's console takes the place of the control socket."""
        with patch("smeg.edges.serving.control_client.send", self._send):
            return CliRunner().invoke(main, argv, input=input, catch_exceptions=False)

    def _send(self, path, call, timeout):
        arguments = {name: value for name, value in call.arguments.items() if value is not None}
        if (command := find(call.name, arguments)) in QUERIES:
            reply = QUERIES[command](Query(self.dashboard, self.runtime.now(), self.runtime.wall()), arguments)
        else:
            reply = dict(self.ask(call.name, **arguments))
        call.complete(reply)
        return reply

    def does(self, *argv, input=None):
        done = self.cli("--json", *argv, input=input)
        assert done.exit_code == 0, done.output
        self.world.run(2)
        return json.loads(done.stdout)

    def refuses(self, *argv, input=None):
        done = self.cli("--json", *argv, input=input)
        assert done.exit_code == 1, done.output
        return json.loads(done.stdout)["error"]

    def join(self, token):
        """The founder admits all, so that no eviction affects the members that another peer has admitted."""
        self.ask("join-mesh", token=only_via(self.world.hosts[0], token))
        self.world.run(3)

    def add_device(self, name):
        address = self.do("add-device", name=name, wireguard=wireguard_text(self.runtime.entropy(32)))["address"]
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

    def reset(self, name):
        """Start without meshes, but with the same keys."""
        self.kill()
        self.disk, self.configured_name = MemoryDisk(self.identity, self.curve), name
        self.start()
        self.world.run(1)

    def ports_for(self, address):
        """The ports that this address reaches here. None if no tunnel has it."""
        source, plan = IPv6Network(address), self.view.plan if self.view else None
        if plan is None or not any(source in peer.allowed_ips for peer in plan.peers.values()):
            return None
        return {port for port in PORTS.values() if self.table.allows(source, *read_service(f"{port}/tcp"))}


class Company(UntracedWorld):
    """Only the first host is a member yet."""

    def __init__(self, hosts=4, **settings):
        super().__init__(1, hosts, heartbeat_interval=10.0, repair_interval=10.0, **settings)
        self.start()
        self.hosts[0].ask("new-mesh", name=MESH)
        rules = [{"from": name, "ports": port} for name, port in PORTS.items()]
        self.hosts[0].do("rules-apply", text=json.dumps({"allow": rules}))

    def make_host(self, number):
        return Machine(self, number)

    def hire(self, host, *options):
        """Returns the new member's address."""
        host.join(self.hosts[0].does("invite", *options)["token"])
        return host.view.address
