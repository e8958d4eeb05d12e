"""`make install` as the README says, again as an upgrade, and then `make uninstall`.

Root's umask and the modes of the sources let nobody else read anything. All users must still be able to use the
installed files.
"""

from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.installations import CHANGE_A_SOURCE, check_files, check_only_configuration_and_keys_are_left
from tests.machines.packages import MAKE, MAKE_SECONDS
from tests.machines.router import INTERNET, INTERNET_NAME
from tests.machines.trees import BARE, PYTHON
from tests.machines.user import form_mesh, install, ping, wait_until_all_reach_each_other
from tests.machines.watching import no_ping_lost


def test_make_install_upgrades_without_loss_and_make_uninstall_leaves_only_configuration_and_keys(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=packages.BUILD_PACKAGES)
    (two,) = bed.boot("two")
    install(two)
    before = one.changed_files()

    packages.make_install(one)
    check_files(one, "/opt/smegmesh")
    form_mesh(one, two)
    one.run("smeg-cli service install --api")

    assert "restarted" not in one.run(f"{MAKE} install", seconds=MAKE_SECONDS)
    with no_ping_lost(two, one):
        assert "smeg-node was restarted" in one.run(f"{CHANGE_A_SOURCE}; {MAKE} install", seconds=MAKE_SECONDS)
    one.run("systemctl is-active smeg-api")
    one.reboot()
    wait_until_all_reach_each_other(one, two)

    one.run(f"{MAKE} uninstall")
    check_only_configuration_and_keys_are_left(one, before)


def test_make_install_takes_the_folder_that_was_built_from_these_sources(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=[BARE, "make"])
    packages.put_source(one)
    built = "/root/smegmesh/build/folders/x86_64"
    one.run(f"mkdir -p {built}; tar -xz -C {built}", stdin=packages.tar().read_bytes())
    one.run(f"{MAKE} install; smeg-cli --version")
    assert "was built from other sources" in one.attempt(f"{CHANGE_A_SOURCE}; {MAKE} install").stdout


def test_without_its_python_the_user_of_an_exit_is_told_how_to_get_out(bed: Bed) -> None:
    one, two = bed.boot("one", "two", packages=packages.BUILD_PACKAGES)
    packages.make_install(one)
    install(two)
    form_mesh(two, one)
    two.run("smeg-cli exit offer")
    one.eventually("smeg-cli exit use")
    one.run(f"rm $(readlink -f {PYTHON})")
    one.reboot()
    assert not one.succeeds(ping(INTERNET))

    said = one.attempt("smeg-cli exit off").stdout
    assert "sudo make install" in said
    one.run(f"grep 'If Python is gone' {said.split()[-1]}")
    one.run(packages.example("install", "exit.nft").replace("sudo ", "").removesuffix("reboot\n"))
    one.reboot()
    one.eventually(ping(INTERNET_NAME))
    packages.install_tar(one)
    wait_until_all_reach_each_other(one, two)
