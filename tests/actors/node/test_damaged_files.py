"""The Node actor with a real state folder and a virtual clock: when a damaged mesh stops and starts, and what applies
while the file of a runtime override is damaged."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from actors.node.config_file import ConfigFile
from actors.node.overrides import run_override, save_overrides
from actors.runtime.address import ActorKind
from actors.store.actor import RETRY_INTERVAL
from scenarios.simulated.simulation import Host, World
from smeg.commands.catalogue import find
from smeg.config.configuration import Config
from smeg.edges.disk.damage_log import READ_RETRY_SECONDS
from smeg.edges.disk.exit_override import write_exit_override
from smeg.edges.disk.saved_kill_switch import SavedKillSwitch, save_kill_switch
from smeg.edges.disk.store import Store
from smeg.errors import LocalError
from smeg.model.routes.exit_choice import ExitOverride
from smeg.util.replacing import replace
from tests.actors.failing import actor_of, actors, fail
from tests.edges.damages import damage, without_root_access
from tests.mesh.worlds import UntracedWorld

TABLE = "table inet smegmesh {\n}\n"


class HostWithFolder(Host):
    def __init__(self, world: World, folder: Path) -> None:
        super().__init__(world, 1)
        self.folder = folder
        self.without_interfaces: set[str] = set()
        """The meshes whose leftover interfaces the daemon has removed."""

    def start(self) -> None:
        self.disk = Store(self.folder, self.runtime.entropy, self.runtime.now)
        super().start()
        factory = actors(self)["node"]._factory
        factory.environment = replace(factory.environment, remove_interfaces=self._remove_interfaces)
        self.world.run(1.0)

    def power_cut(self) -> None:
        self.crash()
        self.disk.close()

    def _remove_interfaces(self, meshes, keep) -> frozenset[str]:
        self.without_interfaces.update(() if keep else meshes)
        return frozenset()

    def problems(self) -> list[str]:
        return [each["code"] for each in self.dashboard.status(None, self.runtime.now())["problems"]]

    def states(self) -> list[str]:
        return [row["state"] for row in self.dashboard.list_meshes()["meshes"]]


@pytest.fixture
def host(tmp_path: Path) -> Iterator[HostWithFolder]:
    world = UntracedWorld(1, 0)
    made = HostWithFolder(world, tmp_path / "state")
    world.hosts = [made]
    made.start()
    made.ask("new-mesh", name="home")
    world.run(1.0)
    with without_root_access():
        yield made
    made.disk.close()


def boot_with(host: HostWithFolder, name: str, how: str) -> Path:
    host.power_cut()
    (path,) = host.folder.rglob(name)
    damage(path, how)
    host.start()
    return path


@pytest.mark.slow_variations
@pytest.mark.parametrize("name", ["mesh.json", "wireguard.key", "manifest.json", "state.db", "admin.key"])
def test_a_failed_read_at_the_start_heals_by_itself(host: HostWithFolder, name: str) -> None:
    token = host.ask("invite", mesh="home")["token"]
    path = boot_with(host, name, "unreadable")
    host.world.run(READ_RETRY_SECONDS - 2 * RETRY_INTERVAL)
    assert (host.problems(), host.states()) == (["store-failed"], ["active"] if name == "admin.key" else [])
    if name != "admin.key":
        with pytest.raises(LocalError, match="reading its files again"):
            host.ask("join-mesh", token=token)
    path.chmod(0o600)
    host.world.run(RETRY_INTERVAL + 1)
    assert (host.problems(), host.states(), host.without_interfaces) == ([], ["active"], set())
    assert host.ask("invite", mesh="home")["token"]


def test_a_lasting_read_error_costs_the_interface_and_still_heals(host: HostWithFolder) -> None:
    path = boot_with(host, "mesh.json", "unreadable")
    host.world.run(READ_RETRY_SECONDS + RETRY_INTERVAL)
    assert host.without_interfaces == {path.parent.name}
    path.chmod(0o600)
    assert host.world.run(RETRY_INTERVAL + 1, lambda: (host.problems(), host.states()) == ([], ["active"]))


@pytest.mark.slow
def test_a_mesh_that_cannot_be_restarted_loses_its_interface(host: HostWithFolder) -> None:
    (path,) = host.folder.rglob("wireguard.key")
    path.rename(elsewhere := host.folder.with_name("key"))
    host.world.runtime.tolerant = True
    fail(actor_of(host, ActorKind.MESH, path.parent.name))
    assert host.world.run(5.0, lambda: host.without_interfaces == {path.parent.name})
    assert "mesh-damaged" in host.problems()
    elsewhere.rename(path)
    assert host.world.run(20.0, lambda: (host.problems(), host.states()) == ([], ["active"]))


def test_no_mesh_is_created_with_a_temporary_key(host: HostWithFolder) -> None:
    boot_with(host, "curve.key", "zeroed")
    with pytest.raises(LocalError, match=r"curve\.key is damaged"):
        host.ask("new-mesh", name="work")


def test_a_lone_admin_with_a_damaged_manifest_admits_nobody_until_it_accepts_the_loss(host: HostWithFolder) -> None:
    boot_with(host, "manifest.json", "zeroed")
    assert host.problems() == ["state-file-damaged"]
    assert host.disk.load_mesh(host.dashboard.find("home").id).manifest.was_damaged
    assert host.ask("accept-loss", mesh="home")["changed"]
    host.power_cut()
    host.start()
    assert host.problems() == []


def read(folder: Path, text: str = "") -> Config:
    (folder / "node.yaml").write_text(f"backend: dry-run\n{text}")
    return ConfigFile(folder / "node.yaml", folder, environ={"HOME": str(folder)}).read()


@pytest.mark.parametrize("text", ["", "exitUse: paris", "acceptDefaults: true"])
def test_a_damaged_exit_setting_adds_no_kill_switch(tmp_path: Path, text: str) -> None:
    (tmp_path / "exit.json").write_bytes(bytes(100))
    config = read(tmp_path, text)
    assert (config.is_damaged("exit.json"), config.routes.uses_exit) == (True, False)


@pytest.mark.parametrize("text", ["exitUse: paris", "acceptDefaults: true"])
def test_a_kill_switch_from_the_configuration_is_no_witness(tmp_path: Path, text: str) -> None:
    expected = read(tmp_path, text).routes
    save_kill_switch(tmp_path, SavedKillSwitch(TABLE, ExitOverride()))
    assert read(tmp_path, text).damaged == ()
    (tmp_path / "exit.json").write_bytes(bytes(100))
    assert read(tmp_path, text).routes == expected


def test_the_kill_switch_of_an_earlier_version_stays_and_lets_no_exit_node_in(tmp_path: Path) -> None:
    save_kill_switch(tmp_path, SavedKillSwitch(TABLE, override=None))
    assert read(tmp_path).damaged == ()
    write_exit_override(tmp_path, ExitOverride(use=True, node="a" * 52))
    damage(tmp_path / "exit.json", "zeroed")
    config = read(tmp_path)
    assert config.exit_in_force.use
    assert not config.routes.general.accepts_exit("b" * 52, "other")


@pytest.mark.parametrize(
    ("name", "command", "arguments"),
    [
        ("shares.json", "ipv4", {"on": False}),
        ("exit.json", "exit", {"offer": False}),
        ("renamed", "rename", {"name": "bern"}),
        ("name", "rename", {"name": "bern"}),
    ],
)
def test_a_command_ends_the_report_and_keeps_a_copy(tmp_path: Path, name: str, command: str, arguments: dict) -> None:
    (tmp_path / name).write_bytes(bytes(9))
    before = read(tmp_path)
    assert before.is_damaged(name)
    after, _ = run_override(find(command, arguments), before, arguments, 0)
    save_overrides(before, after)
    assert after.damaged == read(tmp_path).damaged == ()
    assert (tmp_path / f"{name}.damaged-1").read_bytes() == bytes(9)
