"""A simulated mesh that has existed for a long time, for tests that look at what its nodes know."""

from typing import Any

from actors.membership.core import Membership
from actors.runtime.address import ActorKind
from scenarios.simulated.population import populate
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.documents.records import OwnRecord, seal_record

QUIET = 12.0
"""Seconds until all nodes have heard each other after their start."""


class EstablishedMesh(World):
    """So many peers and clients. They are started by `begin`."""

    def __init__(self, peers: int, clients: int = 0, seed: int = 1, **settings: Any) -> None:
        super().__init__(seed, peers + clients, **settings)
        self.runtime.tracing = False
        self.mesh = populate(self, self.hosts, self.hosts[peers:])

    def begin(self) -> None:
        self.start()
        self.run(QUIET)

    def membership(self, host: Host) -> Membership:
        """The core of a host's Membership actor, for reading only."""
        core = vars(self._actor(host))["core"]
        assert isinstance(core, Membership)
        return core

    def _actor(self, host: Host) -> Any:
        return next(actor for actor in host.runtime.actors if actor.kind is ActorKind.MEMBERSHIP)

    def change_record(self, host: Host) -> None:
        """The host publishes a new record."""
        before = self.membership(host).store.replica.records[host.key]
        record_fields = OwnRecord(before.name, before.gossip, before.wireguard, before.keepalive + 1)
        record = seal_record(self.mesh, record_fields, before.counter + 1, before.credential, host.identity, host.key)
        self._actor(host).address.tell(m.Publish(self.mesh, (record.raw,)))

    def roots(self) -> set[bytes]:
        """The digests of all replicas. There is only one if all replicas are equal."""
        return {self.membership(host).store.replica.digest.of() for host in self.hosts}
