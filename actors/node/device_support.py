"""Decides whether this host must serve DNS to devices (such as phones), and rejects devices that it cannot serve."""

from collections.abc import Iterator

from actors.node.environment import ActorForDevices
from actors.node.factory import ActorFactory
from actors.node.mailbox import Inbox
from actors.node.supervision import Supervisor
from actors.runtime.address import ActorKind
from smeg import messages as m
from smeg.config.userspace import needs_kernel
from smeg.errors import LocalError, Problem
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.problems.names import DEVICE_DNS_UNUSABLE


class DeviceSupport:
    def __init__(self, factory: ActorFactory, supervisor: Supervisor) -> None:
        self._factory = factory
        self._supervisor = supervisor
        self._meshes_needing_dns: set[str] = set()
        self._services: dict[str, m.DeviceServices] = {}
        """By mesh: what this host can do for devices, such as DNS and internet access."""
        self._import_problem: Problem | None = None

    def handle(self, message: Inbox) -> None:
        match message:
            case m.DeviceServices(mesh):
                self._services[mesh] = message
            case m.DevicesServed(mesh, devices) if message.disabled or any(device.details for device in devices):
                # DNS is served only to devices whose settings (`details`) this node knows.
                self._meshes_needing_dns.add(mesh)
                self._import_dns_actors()
            case m.DevicesServed(mesh):
                self._meshes_needing_dns.discard(mesh)
            case m.MeshStopped(mesh):
                self._meshes_needing_dns.discard(mesh)
                self._services.pop(mesh, None)

    def optional_actors(self) -> Iterator[ActorKind]:
        """The optional actors to run. Those for devices are left out while no device needs DNS."""
        serves_dns = bool(self._meshes_needing_dns) and self._import_problem is None
        optional = self._factory.environment.optional
        return (kind for kind, actor in optional.items() if serves_dns or not isinstance(actor, ActorForDevices))

    def problems(self) -> list[Problem]:
        return [self._import_problem] if self._import_problem is not None and self._meshes_needing_dns else []

    def services(self, mesh: StoredMesh) -> m.DeviceServices:
        return self._services.get(mesh.id) or m.DeviceServices(mesh.id)

    def offers_exit(self, mesh: StoredMesh) -> bool:
        return bool(self._factory.config.exit_in_force.offer) and self.services(mesh).may_be_exit

    def check_new_device(self, mesh: StoredMesh, wants_exit: bool, is_remote: bool = False) -> None:
        """Raises `LocalError` if a new device would not work. `is_remote`: an admin on another machine adds it."""
        if self._factory.config.backend == "netstack":
            raise needs_kernel("serving a device")
        services = self.services(mesh)
        lacks_exit = wants_exit and not self.offers_exit(mesh)
        if lacks_exit and is_remote:
            text = "a device reaches the internet through its peer, and this node is no exit node"
            raise LocalError("device-needs-exit", text, "run `smeg-cli exit offer` there first")
        if lacks_exit and not self._factory.config.exit_in_force.use:
            text = "a device reaches the internet through its peer, and this node neither is an exit node nor uses one"
            raise LocalError("device-needs-exit", text, "run `smeg-cli exit offer` or `smeg-cli exit use` first")
        if services.problem is not None:
            raise LocalError(services.problem.code, services.problem.message, services.problem.hint)
        for kind, actor in self._dns_actors().items():
            # The test binds the DNS port, which a running actor holds. A daemon-wide actor has an empty mesh id.
            if self._supervisor.have_ended([(kind, "")]):
                actor.check_interface(mesh.interface)

    def _dns_actors(self) -> dict[ActorKind, ActorForDevices]:
        optional = self._factory.environment.optional
        return {kind: actor for kind, actor in optional.items() if isinstance(actor, ActorForDevices)}

    def _import_dns_actors(self) -> None:
        self._import_problem = None
        try:
            for actor in self._dns_actors().values():
                actor.load_code()  # It is imported only once a device needs it.
        except LocalError as error:
            self._import_problem = DEVICE_DNS_UNUSABLE.caused_by(error.problem, "devices cannot resolve names")
