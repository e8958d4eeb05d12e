"""Decides whether the daemon has to answer DNS for devices, and refuses a device that this host could not serve. This
is a part of `Node`."""

from __future__ import annotations

from collections.abc import Iterator

from actors.node.environment import ActorForDevices
from actors.node.factory import ActorFactory
from actors.node.supervision import Supervisor
from actors.runtimes.address import ActorKind
from smeg import messages as m
from smeg.core import Message
from smeg.errors import LocalError, Problem
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.problems.names import DEVICE_DNS_UNUSABLE


class DeviceSupport:
    def __init__(self, factory: ActorFactory, supervisor: Supervisor) -> None:
        self._factory = factory
        self._supervisor = supervisor
        self._with_devices: set[str] = set()
        """The meshes in which this node has devices that ask it for names."""
        self._hosts: dict[str, m.DeviceServices] = {}
        self._not_loaded: Problem | None = None

    def handle(self, message: Message) -> None:
        match message:
            case m.DeviceServices(mesh):
                self._hosts[mesh] = message
            case m.DevicesServed(mesh, clients) if any(client.details for client in clients):
                self._with_devices.add(mesh)
                self._load()
            case m.DevicesServed(mesh):
                self._with_devices.discard(mesh)
            case m.MeshStopped(mesh):
                self._with_devices.discard(mesh)
                self._hosts.pop(mesh, None)

    def optional_actors(self) -> Iterator[ActorKind]:
        """The optional actors that should run now."""
        has_devices = bool(self._with_devices) and self._not_loaded is None
        optional = self._factory.environment.optional
        return (kind for kind, actor in optional.items() if has_devices or not isinstance(actor, ActorForDevices))

    def problems(self) -> list[Problem]:
        return [self._not_loaded] if self._not_loaded is not None and self._with_devices else []

    def host_for(self, mesh: StoredMesh) -> m.DeviceServices:
        return self._hosts.get(mesh.id) or m.DeviceServices(mesh.id)

    def check(self, mesh: StoredMesh, wants_exit: bool) -> None:
        """Raises `LocalError` if a new device would not work."""
        host = self.host_for(mesh)
        switch = self._factory.config.exit_in_force
        if wants_exit and not switch.use and not (switch.offer and host.may_be_exit):
            message = (
                "a device reaches the internet through its peer, and this node neither is an exit node nor uses one"
            )
            raise LocalError("device-needs-exit", message, "run `smeg-cli exit offer` or `smeg-cli exit use` first")
        if host.problem is not None:
            raise LocalError(host.problem.code, host.problem.message, host.problem.hint)
        for kind, actor in self._actors().items():
            if self._supervisor.have_ended([(kind, "")]):
                actor.check_interface(mesh.interface)

    def _actors(self) -> dict[ActorKind, ActorForDevices]:
        optional = self._factory.environment.optional
        return {kind: actor for kind, actor in optional.items() if isinstance(actor, ActorForDevices)}

    def _load(self) -> None:
        try:
            for actor in self._actors().values():
                actor.load_code()
        except LocalError as error:
            self._not_loaded = DEVICE_DNS_UNUSABLE.caused_by(error.problem, "devices cannot resolve names")
