"""Today's program reads the state folders of each release without losing anything, and the meshes in them work
again."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import orjson
import pytest
from click.testing import CliRunner

from scenarios.simulated.simulation import Host
from smeg.cli.main import main
from smeg.documents.addresses import node_id
from smeg.documents.keys import Secret
from smeg.edges.disk.backup_encryption import unseal
from smeg.errors import LocalError
from smeg.wire.versions import VERSION
from tests.released.comparing import holds
from tests.released.kept import RELEASES, newest_first
from tests.released.network import NAMES, PASSPHRASE
from tests.released.reopening import Reopened, reopened

LASTING = (
    "node", "name", "alias", "description", "services", "address", "role", "wireguard", "endpoints",
)  # fmt: skip
"""The fields of a member in `members` that do not change with time."""
WITH_PASSPHRASES = newest_first(2)
"""The releases that have saved encrypted files. These are slow to open on purpose, and all have the same format."""


@pytest.fixture(scope="module", params=newest_first())
def release(request: pytest.FixtureRequest) -> int:
    return int(request.param)


@pytest.fixture(scope="module")
def hosts(release: int, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mapping[str, Reopened]]:
    """All five hosts, 30 s after they have been started again."""
    with reopened(RELEASES[release]["states"], tmp_path_factory.mktemp("state")) as found:
        yield found


def lasting(rows: list[dict[str, Any]], names: tuple[str, ...]) -> dict[str, dict[str, Any]]:
    return {row["name"]: {name: row[name] for name in names} for row in rows}


@pytest.mark.parametrize("name", NAMES)
def test_a_node_knows_itself_and_all_members_as_before(release: int, hosts: Mapping[str, Reopened], name: str) -> None:
    host, before = hosts[name], RELEASES[release]["members"][name]
    assert {mesh["name"] for mesh in host.dashboard.list_meshes()["meshes"]} == before.keys()
    for mesh, recorded in before.items():
        today = host.dashboard.members(mesh, wall=host.runtime.wall())
        assert today["mesh"] == recorded["mesh"]
        assert lasting(today["members"], LASTING) == lasting(recorded["members"], LASTING)
        assert {row["node"] for row in today["members"] if row["self"]} == {node_id(host.key)}
        devices = ("name", "address", "wireguard", "expires", "via")
        assert lasting(today.get("statics", []), devices) == lasting(recorded.get("statics", []), devices)


def test_the_meshes_are_alive_and_hear_which_gossip_is_spoken(release: int, hosts: Mapping[str, Reopened]) -> None:
    for name in ("one", "two", "three", "four"):
        for mesh in RELEASES[release]["members"][name]:
            rows = hosts[name].dashboard.members(mesh)["members"]
            assert {(row["state"], row["protocol"]) for row in rows} == {("alive", VERSION)}


def test_the_first_start_writes_a_manifest_and_reports_no_loss(hosts: Mapping[str, Reopened]) -> None:
    manifests = [mesh.manifest for host in hosts.values() for mesh in host.disk.load().meshes]
    assert {(each.entries is None, each.was_damaged) for each in manifests} == {(False, False)}


def test_names_lead_where_they_led(release: int, hosts: Mapping[str, Reopened]) -> None:
    before = RELEASES[release]["names"]
    assert {question: hosts["one"].answer(*question.split()) for question in before} == before


@pytest.mark.parametrize("release", newest_first(2), indirect=True)
@pytest.mark.parametrize("name", NAMES[:4])
def test_admins_tokens_and_history_are_known_as_before(release: int, hosts: Mapping[str, Reopened], name: str) -> None:
    for mesh, before in RELEASES[release]["known"][name].items():
        host = hosts[name]
        assert host.ask("admin-list", mesh=mesh) == before["admin list"]
        entries = host.ask("history", mesh=mesh)["entries"]
        assert [old for old in before["history"]["entries"] if not any(holds(new, old) for new in entries)] == []
        used = {row["id"]: row["used_by"] for row in before["list-tokens --all"]["tokens"] if row["used_by"]}
        assert (
            used.items() <= {row["id"]: row["used_by"] for row in host.ask("list-tokens", mesh=mesh)["tokens"]}.items()
        )


@pytest.mark.parametrize("release", newest_first(2), indirect=True)
def test_a_second_admin_lets_in_and_a_removed_one_does_not(hosts: Mapping[str, Reopened]) -> None:
    assert hosts["two"].ask("invite", mesh="home")["token"]
    with pytest.raises(LocalError, match="admin"):
        hosts["three"].ask("invite", mesh="home")


def test_the_founder_can_still_invite_and_evict(hosts: Mapping[str, Reopened]) -> None:
    one, three = hosts["one"], hosts["three"]
    with pytest.raises(LocalError):
        hosts["four"].ask("invite", mesh="home")
    world = one.world
    newcomer = Host(world, 6)
    newcomer.start()
    world.run(1)
    newcomer.ask("join-mesh", token=one.ask("invite", mesh="home")["token"])
    assert world.run(10, lambda: newcomer.name in three.members("home"))
    one.ask("evict", mesh="home", node=newcomer.name)
    assert world.run(10, lambda: newcomer.name not in three.members("home"))


def test_an_evicted_node_stays_out(hosts: Mapping[str, Reopened]) -> None:
    for name, mesh in (("one", "home"), ("three", "home"), ("two", "work"), ("three", "work")):
        assert "five" not in hosts[name].members(mesh)


@pytest.mark.parametrize("release", WITH_PASSPHRASES, indirect=True)
def test_a_history_and_a_backup_that_were_saved_can_be_read(release: int, tmp_path: Path) -> None:
    for name in ("one.backup", "home.history"):
        (tmp_path / name).write_bytes(bytes.fromhex(RELEASES[release]["files"][name]))
    (tmp_path / "passphrase").write_text(PASSPHRASE)
    (tmp_path / "node.yaml").write_text(f"stateDir: {tmp_path}/state\n")
    options = ["--passphrase-file", f"{tmp_path}/passphrase", "--config", f"{tmp_path}/node.yaml"]
    for argv in (["restore", f"{tmp_path}/one.backup", *options], ["history", "--verify", f"{tmp_path}/home.history"]):
        done = CliRunner().invoke(main, argv)
        assert done.exit_code == 0, done.output
    assert (tmp_path / "state/identity.key").read_bytes().hex() == RELEASES[release]["states"]["one"]["identity.key"]


@pytest.mark.parametrize("release", WITH_PASSPHRASES, indirect=True)
def test_a_root_key_that_was_saved_makes_admins(release: int, hosts: Mapping[str, Reopened]) -> None:
    saved = orjson.loads(unseal(bytes.fromhex(RELEASES[release]["files"]["home.root"]), Secret(PASSPHRASE.encode())))
    two = hosts["two"]
    two.ask("root-use", mesh=saved["mesh"], root=saved["root"])
    two.ask("admin-add", mesh="home", node="four")
    assert "four" in {row["name"] for row in two.ask("admin-list", mesh="home")["admins"]}
