"""Machines that a release has installed and added are upgraded with the login that it has saved. They can roll
back to the last release."""

import json
from contextlib import ExitStack

import pytest

from smeg import __version__
from tests.helpers.nodes import wait_for_value
from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.index import serve_index, use_index
from tests.machines.logins import WITH_SSH, answer_to, at_terminal, boot_laptop, boot_new_laptop, boot_server, members
from tests.machines.machine import Machine
from tests.machines.newer_version import CUTS_THE_MESH_OFF, FAULT, NEWER, OBEYS_FAULT, running_version
from tests.machines.trees import PYTHON
from tests.machines.user import wait_until_all_reach_each_other
from tests.machines.watching import no_ping_lost
from tests.released import installation
from tests.released.kept import NEWEST, RELEASES, VERSIONS, since
from tests.released.programs import commit_of

_LEFTOVERS = "find /var/tmp /opt -maxdepth 1 -name '*smegmesh[.-]*' ! -name '*.versions'"


def version_and_user(machine: Machine) -> tuple[str, str]:
    status = json.loads(machine.attempt("smeg-cli --json status").stdout)
    return status["version"], status["rights"]["user"]


@pytest.mark.parametrize("number", since(5))
def test_an_upgrade_keeps_the_layout_the_user_and_the_accepted_domains(bed: Bed, number: int) -> None:
    newer = packages.tar()
    laptop = boot_laptop(bed, packages.tar(commit=commit_of(number)))
    web = installation.add_server(bed, laptop)
    wait_until_all_reach_each_other(laptop, web)

    packages.install_tar(laptop, newer)
    assert [row["state"] for row in answer_to(laptop, "sudo smeg-cli upgrade web")["members"]] == ["upgraded"]
    assert version_and_user(web) == (__version__, "smeg-node")
    assert web.run("find /var/lib/smegmesh ! -user smeg-node") == ""
    laptop.run("smeg-cli name add git.example.org laptop")
    web.eventually("grep git.example.org /etc/hosts")
    today, recorded = installation.layout(web), RELEASES[number]["installation"]["layout"]
    assert [path for path in recorded if today.get(path) != recorded[path]] == [installation.PREFIX]


def test_a_mesh_of_the_last_release_is_upgraded_and_one_machine_rolled_back_without_a_lost_ping(bed: Bed) -> None:
    newer = packages.tar()
    laptop = boot_laptop(bed, packages.tar(commit=commit_of(NEWEST)))
    db, web = (boot_server(bed, laptop, name) for name in ("db", "web"))
    machines = [laptop, db, web]
    answer_to(laptop, f"sudo smeg-cli add admin@{db.address} admin@{web.address}")
    wait_until_all_reach_each_other(*machines)
    wait_for_value("the laptop's role", lambda: members(laptop)["laptop"]["role"], "client", 60)
    (released,) = set(map(running_version, machines))
    assert released != __version__

    with ExitStack() as traffic:
        for source, target in ((laptop, db), (db, web), (web, laptop)):
            traffic.enter_context(no_ping_lost(source, target))
        packages.install_tar(laptop, newer)
        rows = answer_to(laptop, "sudo smeg-cli upgrade --all")["members"]
        assert {row["name"]: row["state"] for row in rows} == {"db": "upgraded", "web": "upgraded"}
        assert list(map(running_version, machines)) == [__version__] * 3
        web.run(f"{installation.PREFIX}/install go-back")

    assert list(map(running_version, machines)) == [__version__, __version__, released]
    for machine in machines:
        machine.eventually("smeg-cli status")


@pytest.mark.parametrize("option", ["", "--from-source"], ids=["self-contained", "from-source"])
def test_a_member_of_the_last_release_rolls_back_by_itself_from_a_broken_version_and_then_loses_no_ping(
    bed: Bed, option: str
) -> None:
    laptop = boot_laptop(bed, packages.tar(commit=commit_of(NEWEST)))
    web = boot_server(bed, laptop, "web", packages=(*packages.BUILD_PACKAGES, *WITH_SSH))
    serve_index(bed)
    use_index(web)
    answer_to(laptop, f"sudo smeg-cli add admin@{web.address}")
    packages.install_tar(laptop, packages.tar(NEWER, OBEYS_FAULT))
    upgrade = f"sudo smeg-cli upgrade web {option}"
    wait_until_all_reach_each_other(laptop, web)

    web.write(FAULT, CUTS_THE_MESH_OFF)
    (failed,) = answer_to(laptop, upgrade, status=1)["members"]
    assert "rolls back automatically" in failed["detail"]
    wait_for_value("the version of web", lambda: running_version(web), VERSIONS[NEWEST], 180)
    wait_until_all_reach_each_other(laptop, web)
    wait_for_value("the state of web", lambda: members(laptop)["web"]["state"], "alive", 60)

    web.run(f"rm {FAULT}")
    with no_ping_lost(laptop, web):
        (upgraded,) = answer_to(laptop, upgrade)["members"]
    assert (upgraded["state"], running_version(web)) == ("upgraded", NEWER)
    web.run(f"grep -x self_contained={'no' if option else 'yes'} {installation.PREFIX}/manifest")
    assert web.run(_LEFTOVERS) == ""
    assert answer_to(laptop, upgrade)["members"][0]["state"] == "current"


def test_an_installation_from_sources_upgrades_another_without_an_option_also_after_ctrl_c(bed: Bed) -> None:
    with_python = (*packages.BUILD_PACKAGES, *WITH_SSH)
    laptop = boot_new_laptop(bed, with_python)
    web = boot_server(bed, laptop, "web", packages=with_python)
    packages.make_install(laptop)
    packages.make_install(web, commit_of(NEWEST))
    serve_index(bed)
    use_index(web)
    answer_to(laptop, f"sudo smeg-cli add root@{web.address}")

    with no_ping_lost(laptop, web):
        web.run(f"mv {PYTHON} /srv/python")
        (refused,) = answer_to(laptop, "sudo smeg-cli upgrade --all", status=1)["members"]
        assert "Python 3.14 is not installed" in refused["detail"]
        web.run(f"mv /srv/python {PYTHON}")

        with at_terminal(laptop, "sudo smeg-cli upgrade web") as terminal:
            terminal.type_after("making an environment", "\x03")
            assert terminal.exit_status() == 130
        wait_for_value("the files of the build", lambda: web.run(_LEFTOVERS), "", 120)
        assert running_version(web) == VERSIONS[NEWEST]
        answer_to(laptop, "sudo smeg-cli upgrade web")
    assert running_version(web) == __version__


def test_the_last_release_upgrades_a_member_to_this_version(bed: Bed) -> None:
    laptop = boot_laptop(bed, packages.tar(commit=commit_of(NEWEST)))
    web = installation.add_server(bed, laptop)
    wait_until_all_reach_each_other(laptop, web)

    laptop.put(packages.tar(), "/home/alice/newer.tar.gz")
    (row,) = answer_to(laptop, "sudo smeg-cli upgrade web --package newer.tar.gz")["members"]
    assert (row["state"], running_version(web)) == ("upgraded", __version__)
