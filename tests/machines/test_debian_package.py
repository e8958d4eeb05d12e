"""dpkg upgrades, removes and purges the package. What stays is what docs/guides/install.md says."""

from tests.machines.bed import Bed
from tests.machines.installations import DAEMON, check_files, check_only_configuration_and_keys_are_left
from tests.machines.packages import deb, install_tar
from tests.machines.router import INTERNET
from tests.machines.trees import PYTHON
from tests.machines.user import PACKAGE, form_mesh, install, ping, wait_until_all_reach_each_other
from tests.machines.watching import files_left, no_ping_lost, traces_in_the_running_system
from tests.released.kept import NEWEST
from tests.released.programs import commit_of


def test_an_upgrade_loses_no_ping_a_removal_keeps_the_keys_and_a_purge_leaves_nothing(bed: Bed) -> None:
    one, two = bed.boot("one", "two")
    before = two.changed_files()
    install(one, two)
    check_files(two, "/usr/lib/smegmesh")
    form_mesh(one, two)
    two.run("smeg-cli service install --api")
    one.run("smeg-cli exit offer")
    two.eventually("smeg-cli exit use")

    daemon = two.run(DAEMON)
    with no_ping_lost(one, two):
        install(two)
    assert two.run(DAEMON) != daemon
    two.run("systemctl is-active smeg-api")

    two.run("dpkg --remove smegmesh")
    check_only_configuration_and_keys_are_left(two, before)
    two.run(ping(INTERNET))
    two.run("getent passwd smeg-api")

    install(two)
    two.run("smeg-cli service install")
    wait_until_all_reach_each_other(one, two)

    two.run("useradd --no-log-init ada; smeg-cli service allow ada")
    two.run("dpkg --purge smegmesh")
    assert traces_in_the_running_system(two) == []
    assert files_left(two, before) == []
    assert two.attempt("grep smeg /etc/passwd /etc/group /etc/shadow /etc/gshadow").stdout == ""


def test_the_users_are_made_again_in_the_groups_that_a_purge_has_left(bed: Bed) -> None:
    (one,) = bed.boot("one")
    install(one)
    one.run("useradd --groups smeg-api,smeg-node ada; dpkg --purge smegmesh")
    groups = "id -gn smeg-node; id -gn smeg-api"
    install(one)
    assert one.run(groups).split() == ["smeg-node", "smeg-api"]
    # An installation without a package leaves this work to smeg-cli.
    one.run("dpkg --purge smegmesh")
    install_tar(one)
    one.run("smeg-cli service install --api")
    assert one.run(groups).split() == ["smeg-node", "smeg-api"]


def test_a_machine_without_the_python_of_the_package_keeps_its_version(bed: Bed) -> None:
    (one,) = bed.boot("one")
    install(one, commit=commit_of(NEWEST))
    version, python = one.run("smeg-cli --version"), one.run(f"readlink -f {PYTHON}").strip()
    one.run(f"mv {python} /root/python")
    one.put(deb(one.release), PACKAGE)
    assert "this package needs /usr/local/python" in one.run(f"! dpkg --install {PACKAGE} 2>&1")
    one.run(f"mv /root/python {python}")  # The last release needs it too.
    assert one.run("smeg-cli --version; dpkg --audit") == version


def test_an_upgrade_from_the_last_release_loses_no_ping(bed: Bed) -> None:
    one, two = bed.boot("one", "two")
    install(one, two, commit=commit_of(NEWEST))
    form_mesh(one, two)
    one.run("smeg-cli service install --api")
    daemons = {one.run(DAEMON), two.run(DAEMON)}
    with no_ping_lost(two, one):
        install(one)
        install(two)
    assert not daemons & {one.run(DAEMON), two.run(DAEMON)}
    one.run("systemctl is-active smeg-api")
    wait_until_all_reach_each_other(one, two)
