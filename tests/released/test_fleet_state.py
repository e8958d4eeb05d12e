"""Today's program understands the devices, ephemeral members, tallies, places, new names and kernel settings that a
release has stored. Releases have these since release 4; `fleet.py` and `jobs.py` make them."""

from collections.abc import Iterator, Mapping
from pathlib import Path

import orjson
import pytest

from scenarios.real.hosts import World
from scenarios.simulated.simulation import Host
from smeg.errors import LocalError
from tests.released import fleet, jobs
from tests.released.folders import put_state
from tests.released.kept import RELEASES, newest_first
from tests.released.network import PATIENT, Node
from tests.released.reopening import Reopened, reopened

Hosts = Mapping[str, Reopened]


@pytest.fixture(scope="module", params=newest_first(4))
def release(request: pytest.FixtureRequest) -> int:
    return int(request.param)


@pytest.fixture
def hosts(release: int, tmp_path: Path) -> Iterator[Hosts]:
    """The hosts of `fleet.py`, without the forgotten one."""
    recorded = RELEASES[release]["fleet"]
    states = {name: recorded["states"][name] for name in fleet.LIVING}
    with reopened(states, tmp_path, recorded["wall"], {"two": fleet.VARIABLES}) as found:
        yield found


@pytest.fixture
def job_hosts(release: int, tmp_path: Path) -> Iterator[Hosts]:
    recorded = RELEASES[release]["jobs"]
    with reopened(recorded["states"], tmp_path, recorded["wall"]) as found:
        yield found


def newcomer(beside: Reopened) -> Host:
    world = beside.world
    host = Host(world, len(world.hosts) + 10)
    world.hosts.append(host)
    host.runtime.wall_error = beside.runtime.wall_error
    host.start()
    world.run(1)
    return host


def test_members_devices_and_their_names_are_as_before(release: int, hosts: Hosts) -> None:
    recorded = RELEASES[release]["fleet"]
    for name, host in hosts.items():
        members = host.dashboard.members("home", wall=host.runtime.wall())
        today = {"members": members, "list-devices": {"devices": members["statics"]}}
        assert fleet.lasting(today) == fleet.lasting(recorded["settings"][name]), name
        assert host.members("home") == dict.fromkeys(("one", "web", "job"), "alive")
    assert {question: hosts["one"].answer(*question.split()) for question in recorded["names"]} == recorded["names"]


def test_an_ephemeral_member_still_leaves_when_it_is_stopped(hosts: Hosts) -> None:
    hosts["job"].shut_down()
    assert hosts["one"].world.run(10, lambda: "job" not in hosts["one"].members("home"))


def test_a_token_with_a_place_still_lets_a_machine_in(release: int, hosts: Hosts) -> None:
    """Simulated hosts answer no key queries. `test_fleet_of_two_releases.py` has a join at the place itself."""
    host = newcomer(hosts["two"])
    host.ask("join-mesh", token=RELEASES[release]["fleet"]["token"])
    assert host.world.run(10, lambda: host.name in hosts["two"].members("home"))


def test_a_dropped_member_stays_out_and_its_use_of_the_token_still_counts(release: int, job_hosts: Hosts) -> None:
    admin, token = job_hosts["admin"], RELEASES[release]["jobs"]["token"]
    assert jobs.known(admin) == jobs.known(job_hosts["server"]) == {"admin", "server", "living"}
    (row,) = (row for row in admin.ask("list-tokens", mesh="ci")["tokens"] if row["uses"] == jobs.USES)
    assert (row["used"], row["used_by"]) == (2, ["living"])
    newcomer(admin).ask("join-mesh", token=token)
    admin.world.run(5)
    with pytest.raises(LocalError, match="used"):
        newcomer(admin).ask("join-mesh", token=token)


def test_the_kernel_settings_that_a_killed_daemon_has_changed_are_restored(world: World, release: int) -> None:
    state, host = RELEASES[release]["fleet"]["states"]["one"], Node(world.host(f"one-{release}"), "userspace").host
    # The file counts only until the next boot.
    boot = orjson.loads(stored := bytes.fromhex(state["sysctls.json"]))["boot"]
    stored = stored.replace(boot.encode(), Path("/proc/sys/kernel/random/boot_id").read_bytes().strip())
    put_state({**state, "sysctls.json": stored.hex()}, host.folder / "state")
    setting = "/proc/sys/net/ipv4/conf/eth0/forwarding"
    host.run(["sh", "-c", f"echo 1 > {setting}"])
    host.run(["smeg-node", "--config", "node.yaml", "--clean-up"], timeout=PATIENT)
    assert host.run(["cat", setting]).stdout == "0\n"
