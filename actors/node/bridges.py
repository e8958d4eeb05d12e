"""Handles `bridge on` and `bridge off`, a runtime override of the meshes for which `advertiseRoutes` is not written.

The override lists meshes by id, so a mesh that is joined later stays isolated. It never keeps a single mesh, which the
next `bridge on` would connect to meshes that the user has not named with it. A dormant mesh stays in the saved
override, but not in the configuration, so that the bridge returns with the mesh.
"""

from collections.abc import Collection, Mapping

from actors.control.reports.shared.lookup import find_mesh
from actors.node.mailbox import Outbox
from actors.node.meshes import Meshes
from actors.node.reloading import ReloadHandler
from smeg import messages as m
from smeg.commands.bridges import BridgeRequest
from smeg.config.configuration import Config
from smeg.config.userspace import check_userspace
from smeg.edges.disk.bridge_file import load_bridged, save_bridged
from smeg.edges.disk.state_files import BRIDGED
from smeg.errors import LocalError, set_in_configuration_error
from smeg.util.replacing import replace


def switch_bridge(reloading: ReloadHandler, request_id: int, arguments: BridgeRequest, now: float) -> list[Outbox]:
    """Raises `LocalError`."""
    if reloading.factory.environment.is_simulated:
        raise LocalError("no-exits", "this daemon offers nothing to members")
    config = reloading.factory.config
    meshes = reloading.meshes
    present = _memberships(meshes)
    named = [find_mesh(present, text, meshes).stored.id for text in arguments.get("meshes", ())]
    switch = with_bridge if arguments["on"] else without_bridge
    # This also drops a single mesh, which a failed command of 2.0.0 may have left.
    before = _without(config, present, _ended(config, meshes))
    after = switch(before, present, named).without_damage(BRIDGED.name)
    check_userspace(after)
    if after != config or config.is_damaged(BRIDGED.name) or meshes.suspended_bridges:
        save_bridged(after.state_dir, after.bridged)
        meshes.suspended_bridges = frozenset()
    return [*reloading.apply_config(after, now), m.Reply(request_id, {"changed": after != config})]


def with_bridge(config: Config, meshes: Mapping[str, str], named: Collection[str]) -> Config:
    """`meshes` has this node's mesh names by id. Without `named` ids, all are meant that the key does not isolate."""
    for mesh in named:
        _refuse_contradiction(config, mesh, meshes[mesh], on=True)
    added = {mesh for mesh in named or meshes if _key_for(config, mesh, meshes[mesh]) is None}
    after = replace(config, bridged=config.bridged | added)
    if _connects_meshes(after, meshes):
        return after

    if len(meshes) < 2:
        raise LocalError("bad-argument", "a bridge has to be in two meshes", "join another with `smeg-cli join-mesh`")
    if not named:
        for mesh, name in meshes.items():
            _refuse_contradiction(config, mesh, name, on=True)
    raise LocalError("bad-argument", "a bridge connects at least two meshes", "name another mesh too, or none for all")


def without_bridge(config: Config, meshes: Mapping[str, str], named: Collection[str]) -> Config:
    for mesh in named or meshes:
        _refuse_contradiction(config, mesh, meshes[mesh], on=False)
    return _without(config, meshes, named or config.bridged)


def follow_meshes(reloading: ReloadHandler, now: float) -> list[Outbox]:
    """Update the override for meshes that this node has left, can read again, or that are dormant or have woken. Call
    this once the meshes started."""
    config = reloading.factory.config
    meshes = reloading.meshes
    saved = config.bridged | meshes.suspended_bridges
    if meshes.damage.readable:
        on_disk, _ = load_bridged(config.state_dir)  # A marker may have been out of reach.
        saved |= on_disk
    if not saved:
        return []

    chosen = replace(config, bridged=saved)
    present = _memberships(meshes)
    dormant = {mesh: entry.name for mesh, entry in meshes.dormant.items()}
    ended = _ended(chosen, meshes).difference(dormant)
    if ended:
        chosen = _without(chosen, present | dormant, ended)
    after = chosen if chosen.bridged.isdisjoint(dormant) else _without(chosen, present, dormant)

    try:
        if ended:
            # After a failure, the override stays as on disk. The next call retries, and a rejoin is refused.
            save_bridged(chosen.state_dir, chosen.bridged)
        meshes.suspended_bridges = chosen.bridged - after.bridged
        return reloading.apply_config(after, now) if after.bridged != config.bridged else []
    except LocalError as error:
        reloading.runtime.log("warning", "the bridge setting was not updated", problem=str(error.problem))
        return []


def _memberships(meshes: Meshes) -> dict[str, str]:
    return {mesh: entry.stored.name for mesh, entry in meshes.items() if entry.is_member}


def _ended(config: Config, meshes: Meshes) -> frozenset[str]:
    """The meshes of the override that this node is no longer in. It is still in a damaged one."""
    return config.bridged.difference(_memberships(meshes), meshes.damage.unloaded)


def _without(config: Config, meshes: Mapping[str, str], removed: Collection[str]) -> Config:
    after = replace(config, bridged=config.bridged.difference(removed))
    # The override may have meshes that are damaged, and so are not among `meshes`.
    is_in_use = len(after.bridged) > 1 or _connects_meshes(after, meshes)
    return after if is_in_use else replace(config, bridged=frozenset())


def _connects_meshes(config: Config, meshes: Mapping[str, str]) -> bool:
    policy = config.routes
    return sum(policy.of(mesh, name).bridge for mesh, name in meshes.items()) > 1


def _key_for(config: Config, mesh: str, name: str) -> bool | None:
    return config.for_mesh(mesh, name).advertise_routes


def _refuse_contradiction(config: Config, mesh: str, name: str, on: bool) -> None:
    if _key_for(config, mesh, name) not in (None, on):
        raise set_in_configuration_error("advertiseRoutes", f"whether this node bridges {name}")
