"""A simulated mesh in which `web1` and `web2` provide the service `wiki`, and `vps` is the admin."""

from actors.node.environment import ActorOnDemand
from actors.runtime.address import ActorKind
from scenarios.simulated.fakes import Prober, ProbeResult
from smeg.util.replacing import replace
from tests.alerts.simulated_senders import MESH, Home, Machine


class Server(Machine):
    runs_program = True

    def _environment(self, settings):
        environment = super()._environment(settings)
        prober = ActorOnDemand(self._make_prober, is_in_use=False)
        return replace(environment, optional={**environment.optional, ActorKind.PROBER: prober})

    def _make_prober(self, keys):
        self._prober = Prober(self.runtime, self.runs_program, checks_uplink=False)
        return self._prober

    def stop_program(self):
        self.runs_program = False
        self._prober.address.tell(ProbeResult(False))

    def start_program(self):
        self.runs_program = True
        self._prober.address.tell(ProbeResult(True))


class Wiki(Home):
    def __init__(self, folder):
        super().__init__(folder, "vps", "web1", "web2")
        self.serve("web1", "web2")

    def make_host(self, number):
        host = Server(self, number, self._names[number - 1])
        host.settings = {"role": "peer"}
        return host

    def serve(self, *providers):
        arguments = {"name": "wiki", "providers": list(providers), "ports": ["80/tcp"], "replace": True}
        self.address = self.hosts[0].ask("add-service-address", mesh=MESH, **arguments)["address"]
        self.run(15)
