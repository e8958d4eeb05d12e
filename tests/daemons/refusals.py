"""Checks that a join which fails leaves nothing behind."""

from collections.abc import Iterable

import pytest
from msgspec.structs import force_setattr

from scenarios.simulated.simulation import Host
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.errors import LocalError
from smeg.model.tunnels.interface import Backend, InterfaceSpec


def meshes(host: Host) -> tuple[list[str], list[str]]:
    """The ids of the meshes that a host shows, and of those on its disk."""
    return [row["id"] for row in host.dashboard.list_meshes()["meshes"]], sorted(host.disk._meshes)


def refuse(host: Host, token: str) -> str:
    """Try to join with a token that is refused, and check that nothing is left behind. Returns the error code."""
    before = meshes(host)
    opened = record_devices(host)
    with pytest.raises(LocalError) as refused:
        host.ask("join-mesh", token=token)
    host.world.run(3.0)
    assert meshes(host) == before
    assert open_devices(opened) == 0
    assert refused.value.problem.message
    return refused.value.problem.code


def record_devices(host: Host) -> list[DryRunBackend]:
    """A list to which each interface is added that this host opens from now on."""
    opened: list[DryRunBackend] = []

    def open_backend(spec: InterfaceSpec) -> Backend:
        backend = DryRunBackend()
        backend.open(spec)
        opened.append(backend)
        return backend

    for actor in host.runtime.actors:
        if actor.name == "node":
            environment = vars(actor)["_factory"].environment
            force_setattr(environment, "open_backend", open_backend)
    return opened


def open_devices(devices: Iterable[DryRunBackend]) -> int:
    return sum(backend._model is not None for backend in devices)
