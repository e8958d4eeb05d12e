"""Reports damaged state files, and applies their policies (`smeg/edges/disk/state_files.py`) to the running daemon.

The Store actor watches the keys and the files of the meshes. A mesh that it cannot load loses its interface, and is
started as soon as it is readable again. The runtime overrides are a part of the configuration, and are read again here.
"""

from collections.abc import Collection

from actors.node.mailbox import Outbox
from actors.node.reloading import ReloadHandler
from actors.node.supervision import Supervisor
from actors.runtime.address import ActorKind
from actors.store.actor import RETRY_INTERVAL
from smeg import messages as m
from smeg.errors import LocalError, Problem
from smeg.model.storage.damage import StateDamage
from smeg.problems.daemon import MESH_DAMAGED
from smeg.util.schedule import Schedule

NODE_KEYS_REGAINED = Problem("node-keys-regained", "this node's keys can be read again", "start smeg-node again")
"""The reason for an exit after which `actors/program.py` starts the daemon again."""


class DamagedFiles:
    def __init__(self, reloading: ReloadHandler, supervisor: Supervisor) -> None:
        self._reloading = reloading
        self._factory = reloading.factory
        self._meshes = reloading.meshes
        self._supervisor = supervisor
        self._retry_at = 0.0
        self._removal_failure: Problem | None = None
        self._removed_interfaces: frozenset[str] = frozenset()
        """The removed interfaces that the Host actor has yet to learn of. It then removes their nftables tables."""

    def update(self, damage: StateDamage) -> None:
        self._meshes.damage = damage
        self._retry_at = 0.0
        self.remove_interfaces(damage.stopped)

    def problems(self) -> list[Problem]:
        overrides = (damage.problem for damage in self._factory.config.damaged)
        return [*self._meshes.damage.problems, *overrides, *filter(None, [self._removal_failure])]

    def act(self, schedule: Schedule) -> list[Outbox]:
        """Call this only once the meshes have started."""
        out: list[Outbox] = []
        damage = self._meshes.damage
        needs_retry = damage.unloaded or self._factory.config.damaged
        if needs_retry and schedule.is_due(self._retry_at):
            self._retry_at = schedule.now + RETRY_INTERVAL
            schedule.wake_at(self._retry_at)
            self.remove_interfaces(damage.stopped)
            out += [m.LoadMesh(mesh) for mesh in sorted(damage.readable - self._meshes.keys())]
            out += self._read_overrides_again(schedule.now)
        if names := self.take_removed_interfaces():
            self._supervisor.tell((ActorKind.HOST, ""), m.StaleInterfacesFound(names))
        return out

    def remove_interfaces(self, meshes: Collection[str]) -> None:
        """Remove those interfaces of these meshes that no actor manages."""
        stopped = self._meshes.damage.stopped
        self._removal_failure = None
        if not meshes:
            return

        in_use: set[str] = set()
        for mesh, entry in self._meshes.items():
            has_no_actors = mesh in stopped and entry.is_waiting_or_loading
            if has_no_actors:
                continue
            in_use.add(entry.stored.interface)
            # After a key rotation, a mesh has a second interface with its `former` key.
            if entry.stored.former is not None:
                in_use.add(entry.stored.former.interface)
        try:
            removed = self._factory.environment.remove_interfaces(meshes, in_use)
        except LocalError as error:
            self._removal_failure = MESH_DAMAGED.caused_by(error.problem, "an interface of a damaged mesh is still up")
            return
        for name in sorted(removed):
            self._reloading.runtime.log("warning", "removed an interface whose files are damaged", interface=name)
        self._removed_interfaces |= removed

    def take_removed_interfaces(self) -> frozenset[str]:
        names, self._removed_interfaces = self._removed_interfaces, frozenset()
        return names

    def _read_overrides_again(self, now: float) -> list[Outbox]:
        config = self._factory.config
        read = self._factory.environment.read_overrides
        if not config.damaged or read is None:
            return []
        try:
            fresh = read()
            return self._reloading.apply_config(fresh, now) if fresh.damaged != config.damaged else []
        except LocalError as error:
            # The damage stays in `status`, and the next attempt follows.
            self._reloading.runtime.log("warning", "the saved settings were not applied", problem=str(error.problem))
            return []
