"""The locked Python on machines that lack Python 3.14. `test_start.py` has the README's commands on such machines."""

import os

import pytest

from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.channel import LOCK, LOG, serve_channel, use_channel
from tests.machines.index import serve_index, use_index
from tests.machines.installations import CHANGE_A_SOURCE, DAEMON, check_files, traces
from tests.machines.logins import NEW_WITH_SSH, add_alice, answer_to, as_alice, boot_new_laptop, boot_server
from tests.machines.machine import Machine
from tests.machines.packages import MAKE, MAKE_SECONDS
from tests.machines.user import preinstall

FETCHING = "Fetching Python 3.14"
OF_A_CLOUD_IMAGE = "python3 ca-certificates"


def prepare_make(machine: Machine) -> None:
    preinstall(machine, f"make nftables wireguard-go {OF_A_CLOUD_IMAGE}")
    packages.put_source(machine)
    use_channel(machine)


def make_install(machine: Machine) -> str:
    return machine.run(f"{MAKE} install", seconds=MAKE_SECONDS)


def pythons(machine: Machine) -> set[str]:
    return set(machine.run("ls -d /opt/smegmesh.versions/python-*").split())


def python_of_daemon(machine: Machine) -> str:
    machine.eventually("smeg-cli members")
    return machine.run(f"readlink /proc/$({DAEMON})/exe").partition("/bin/")[0]


@pytest.mark.parametrize("release", [13], scope="module")
def test_a_python_stays_as_long_as_a_version_uses_it(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=NEW_WITH_SSH)
    prepare_make(one)
    serve_channel(bed.router)

    assert FETCHING in make_install(one)
    one.run("smeg-cli up --no-invite")
    first = python_of_daemon(one)
    assert pythons(one) == {first}
    check_files(one, "/opt/smegmesh")
    assert one.run(f"find {first} ! -user root -o ! -group root -o ! -type l -perm /6022 -o ! -perm -o=r") == ""

    one.run(f"echo '# renewed' >>/root/smegmesh/{LOCK}")
    assert FETCHING in make_install(one)
    second = python_of_daemon(one)
    assert pythons(one) - {second} == {first}
    newer = one.run("readlink /opt/smegmesh").strip()
    one.run("/opt/smegmesh/install go-back")
    assert python_of_daemon(one) == first

    one.run(f"{newer}/install upgrade; /opt/smegmesh/install confirm; {CHANGE_A_SOURCE}")
    assert pythons(one) == {first, second}
    assert FETCHING not in make_install(one)
    assert pythons(one) == {second}

    one.run(f"{MAKE} uninstall")
    assert one.run("ls -A /opt") == ""


def test_a_fetch_that_fails_or_is_interrupted_leaves_nothing(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=NEW_WITH_SSH)
    prepare_make(one)
    before = traces(one)

    def failure() -> str:
        done = one.attempt(f"{MAKE} install", seconds=MAKE_SECONDS)
        assert done.returncode
        assert traces(one) == before
        return done.stdout

    offline = failure()
    assert "Connection refused" in offline
    assert "--package" in offline

    first, second, third, *_ = serve_channel(bed.router)
    real = third.readlink()
    third.unlink()
    third.symlink_to(first.readlink())
    assert f"{third.name} does not have the locked hash" in failure()

    third.unlink()
    os.mkfifo(third)  # The server never answers for this file.
    one.run(f"systemd-run --unit=installing sh -c '{MAKE} install'")
    bed.router.eventually(f"[ $(grep -c {second.name} {LOG}) = 2 ]", seconds=120)
    one.run("systemctl stop installing")
    assert traces(one) == before

    third.unlink()
    third.symlink_to(real)
    one.run("rm /root/wheels/orjson-*")
    assert "pip could not install" in failure()


@pytest.mark.parametrize("release", [13], scope="module")
def test_add_names_the_option_for_servers_without_a_network(bed: Bed) -> None:
    laptop = boot_new_laptop(bed, NEW_WITH_SSH)
    cloud, minimal = (boot_server(bed, laptop, name, packages=NEW_WITH_SSH) for name in ("cloud", "minimal"))
    preinstall(cloud, OF_A_CLOUD_IMAGE)
    prepare_make(laptop)
    serve_channel(bed.router)
    serve_index(bed)
    use_index(cloud, minimal)
    make_install(laptop)

    before = traces(cloud)
    (refused,) = answer_to(laptop, f"sudo smeg-cli add root@{cloud.address}", status=1)["hosts"]
    assert "cannot fetch https://conda.anaconda.org/" in refused["error"]["message"]
    assert "--package" in refused["error"]["hint"]
    assert traces(cloud) == before

    # Without python3, the check cannot ask the channel.
    (failed,) = answer_to(laptop, f"sudo smeg-cli add root@{minimal.address}", status=1)["hosts"]
    assert "cannot fetch https://conda.anaconda.org/" in failed["error"]["message"]
    assert "--package" in failed["error"]["hint"]
    assert minimal.run("ls -A /opt") == ""


@pytest.mark.parametrize("release", [13], scope="module")
def test_a_user_gets_a_python_for_the_demo_and_the_tests(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=NEW_WITH_SSH)
    preinstall(one, f"make {OF_A_CLOUD_IMAGE}")
    add_alice(one)
    serve_channel(bed.router)
    serve_index(bed)
    use_channel(one)
    use_index(one)
    one.run(as_alice("mkdir 'my clone'; tar -x -C 'my clone'"), stdin=packages.source())

    assert FETCHING in one.run(as_alice("make -C 'my clone' .venv/installed"), seconds=MAKE_SECONDS)
    one.run(as_alice("'my clone/.venv/bin/smeg-scenario' list"))
    assert FETCHING not in one.run(as_alice("rm -r 'my clone/.venv'; make -C 'my clone' python-packages"))
