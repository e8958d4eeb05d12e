"""`smeg-cli upgrade` with real ssh through the mesh, from a laptop behind NAT."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

from tests.helpers.nodes import wait_for_value
from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.logins import WITH_SSH, answer_to, as_alice, at_terminal, boot_laptop, boot_server, members
from tests.machines.machine import Machine
from tests.machines.newer_version import (
    CUTS_THE_MESH_OFF,
    ENDS_AT_ONCE,
    FAULT,
    HAS_A_PROBLEM,
    NEWER,
    OBEYS_FAULT,
    running_version,
)
from tests.machines.user import mesh_name, wait_until_all_reach_each_other
from tests.machines.watching import no_ping_lost
from tests.released.kept import NEWEST
from tests.released.programs import commit_of


def daemon_process(machine: Machine) -> str:
    return machine.run("systemctl show --property=MainPID smeg-node")


def states(answer: dict) -> dict[str, str]:
    return {row["name"]: row["state"] for row in answer["members"]}


@contextmanager
def ssh_session_survives(laptop: Machine, server: Machine) -> Iterator[None]:
    ssh = f"ssh -o HostKeyAlias={server.public_address} root@{mesh_name(server)} 'echo begun; read line'"
    with at_terminal(laptop, ssh) as terminal:
        terminal.type_after("begun", "")
        yield
        terminal.type_after("", "end\n")
        assert terminal.exit_status() == 0


def test_five_machines_are_upgraded_without_a_lost_ping_or_ssh_session(bed: Bed) -> None:
    newer = packages.tar(NEWER, OBEYS_FAULT)
    laptop = boot_laptop(bed)
    old = boot_server(bed, laptop, "old", packages=(*packages.BUILD_PACKAGES, *WITH_SSH))
    packages.make_install(old, commit_of(NEWEST))
    servers = [old, *(boot_server(bed, laptop, name) for name in ("db", "web"))]
    servers.append(boot_server(bed, laptop, "cloud", nat="cloud"))
    answer_to(laptop, f"sudo smeg-cli add {' '.join(f'admin@{server.public_address}' for server in servers)}")
    wait_until_all_reach_each_other(laptop, *servers)
    wait_for_value("the laptop's role", lambda: members(laptop)["laptop"]["role"], "client", 60)
    names = [server.name for server in servers]

    with ExitStack() as traffic:
        for source, target in zip([laptop, *servers], [*servers, laptop], strict=True):
            wait_until_all_reach_each_other(source, target)
            traffic.enter_context(no_ping_lost(source, target))
        for server in servers:
            traffic.enter_context(ssh_session_survives(laptop, server))
        packages.install_tar(laptop, newer)
        assert states(answer_to(laptop, "sudo smeg-cli upgrade --all --dry-run")) == dict.fromkeys(names, "planned")
        assert NEWER not in map(running_version, servers)
        assert states(answer_to(laptop, "sudo smeg-cli upgrade --all")) == dict.fromkeys(names, "upgraded")

    assert [running_version(machine) for machine in (laptop, *servers)] == [NEWER] * 5
    assert not any(server.succeeds("systemctl is-active smeg-go-back.timer") for server in servers)
    assert states(answer_to(laptop, "smeg-cli upgrade --all")) == dict.fromkeys(names, "current")


@pytest.fixture(scope="module")
def trio(shared_bed: Bed) -> list[Machine]:
    """The laptop, which has the tar file of a newer version, and the members `db` and `web`."""
    laptop = boot_laptop(shared_bed)
    laptop.put(packages.tar(NEWER, OBEYS_FAULT), "/home/alice/newer.tar.gz")
    db, web = (boot_server(shared_bed, laptop, name) for name in ("db", "web"))
    answer_to(laptop, f"sudo smeg-cli add root@{db.address} root@{web.address}")
    return [laptop, db, web]


@pytest.mark.parametrize(
    ("fault", "said"),
    [
        pytest.param(ENDS_AT_ONCE, "it runs its previous version", id="ends"),
        pytest.param(HAS_A_PROBLEM, "a fault of this version\nit runs its previous version", id="problem"),
        pytest.param(CUTS_THE_MESH_OFF, "rolls back automatically", id="cut-off"),
    ],
)
def test_a_broken_version_goes_back_and_the_others_are_not_touched(trio: list[Machine], fault: str, said: str) -> None:
    laptop, db, web = trio
    version, process = running_version(db), daemon_process(web)
    db.write(FAULT, fault)
    answer = answer_to(laptop, "sudo smeg-cli upgrade --all --package newer.tar.gz", status=1)
    wait_for_value("the version of db", lambda: running_version(db), version, 180)
    wait_until_all_reach_each_other(*trio)
    wait_for_value("the state of db", lambda: members(laptop)["db"]["state"], "alive", 60)

    assert states(answer) == {"db": "failed", "web": "untouched"}
    assert said in answer["members"][0]["detail"]
    assert daemon_process(web) == process
    assert db.run("find /var/tmp -maxdepth 1 -name 'smeg*'") == ""


def test_the_host_key_is_checked_whether_add_has_remembered_it_or_not(trio: list[Machine]) -> None:
    laptop, _, web = trio
    member = members(laptop)["web"]
    web.run("cd /etc/ssh; rm ssh_host_*; ssh-keygen -q -t ed25519 -N '' -f ssh_host_ed25519_key; systemctl restart ssh")
    answer = answer_to(laptop, "sudo smeg-cli upgrade web db", status=3)
    assert states(answer) == {"web": "unreachable", "db": "current"}
    assert "has changed" in answer["members"][0]["detail"]

    laptop.run(as_alice(f"rm .ssh/smegmesh/{member['node']}"))
    with at_terminal(laptop, "sudo smeg-cli upgrade web --user admin") as terminal:
        terminal.type_after("continue connecting", "yes\n")
        assert terminal.exit_status() == 0
    assert member["node"] in terminal.screen
