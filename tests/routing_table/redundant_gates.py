"""A simulated mesh in which two members, the gates, offer the same service, subnets and exit to a few users."""

from ipaddress import IPv4Network, IPv6Network

from scenarios.runner.testbed import ResolvedAction
from scenarios.script import actions as a
from scenarios.script.reading import parse
from scenarios.simulated.testbed import SimulatedTestbed
from smeg import messages as m
from smeg.model.addressing.ipv4 import mapped
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.shares import Share
from smeg.util.replacing import replace
from tests.paths.random_networks import Nobody

OFFICE = mapped(IPv4Network("192.168.7.0/24"))
LAB = IPv6Network("2001:db8::/32")
FIRST, SECOND = "gates-1", "gates-2"
USERS = ("peers-1", "peers-2", "laptops-1", "laptops-2")
_SCRIPT = """
hosts:
  peers: {{count: 2}}
  laptops: {{count: 2, role: client, nat: yes}}
  gates: {{count: 2, advertises: ["::/0", "2001:db8::/32"], {gates}}}
expect: {{at-end: [{check}]}}
"""


class Gates:
    """All users begin with `FIRST` for the service and for `OFFICE`. They hash over the exits and over `LAB`."""

    def __init__(self, gates="role: peer", has_handshakes=False, both_ways=False, seed=1):
        # The check of a script decides how much of the tunnels is simulated.
        script = _SCRIPT.format(gates=gates, check="{by-path: direct}" if has_handshakes else "no-loop")
        self.stage = SimulatedTestbed(parse(script, "gates.yaml"), 6, seed)
        self.stage.set_up(Nobody())
        self.hosts = self.stage.hosts
        self._names = {host.key: name for name, host in self.hosts.items()}
        for name in (FIRST, SECOND):
            self._share_office(name, both_ways and name == FIRST)

        replies = []
        service = {"name": "db", "providers": [FIRST, SECOND], "ports": ["5432"], "failback": True}
        self.hosts["peers-1"].request(replies.append, "add-service-address", mesh=self.mesh, **service)
        self.stage.run(15.0)
        self.service = mapped(IPv4Network(replies[0].result["address"]))
        assert self.used_for(self.service) == self.used_for(OFFICE) == {FIRST}
        assert FIRST in self.used_for(DEFAULT_ROUTE) & self.used_for(LAB)

    @property
    def mesh(self):
        (mesh,) = self.stage.ids.values()
        return mesh

    def _share_office(self, name, both_ways):
        gate = self.hosts[name]
        share = Share(IPv4Network("192.168.7.0/24"), "office", both_ways=both_ways)
        gate.arguments = {**gate.arguments, "routes": replace(gate.arguments["routes"], shares=(share,))}
        gate.kill_daemon()
        gate.begin_on_old_interfaces()
        self.stage.run(5.0)

    def do(self, *verbs, on=FIRST, undo=False):
        for verb in verbs:
            action = a.Flap((), lasts=1.0) if verb is a.Flap else verb(())
            self.stage.do(ResolvedAction(action, hosts=(on,), undo=undo))

    def _next_hops(self, routes, prefixes):
        return {self._names[route.via] for route in (*routes.routes, *routes.ipv4) if route.prefix in prefixes}

    def used_for(self, *prefixes, users=USERS):
        """The gates to which the users send these prefixes now."""
        return {
            gate for user in users for gate in self._next_hops(self.hosts[user].mesh_views[self.mesh].routes, prefixes)
        }

    def used_during(self, seconds, *prefixes, users=USERS):
        """The same for all routes that they have while this time passes, however briefly."""
        used = self.used_for(*prefixes, users=users)

        def record(host, actor, message):
            if host in users and isinstance(message, m.RoutesChanged):
                used.update(self._next_hops(message, prefixes))

        runtime = self.stage.world.runtime
        runtime.recorder = record
        self.stage.run(seconds)
        runtime.recorder = None
        return used
