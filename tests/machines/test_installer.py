"""The installer of the tar file: what it refuses, how it upgrades, and how a machine goes back."""

import fcntl
import subprocess

import pytest

from smeg import __version__
from smeg.edges.packaging.running import PACKAGING
from smeg.edges.system.installation import Manifest, installer_text
from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.installations import DAEMON, check_files, check_only_configuration_and_keys_are_left
from tests.machines.machine import Machine
from tests.machines.packages import install_tar, unpack_tar
from tests.machines.trees import BARE
from tests.machines.user import ANYBODY, form_mesh, install, wait_until_all_reach_each_other
from tests.machines.watching import files_left, no_ping_lost
from tests.released.kept import VERSIONS
from tests.released.programs import commit_of

INSTALLED = "/opt/smegmesh/install"
NO_TIMER = "! find /etc/systemd/system /opt/smegmesh.versions -maxdepth 2 | grep go-back"


def check(machine: Machine) -> str:
    return machine.run(f"{ANYBODY} sh -s check", stdin=installer_text().encode())


def another_build(machine: Machine, **changes: str) -> str:
    """The installer of a folder with these values in its manifest."""
    installer = unpack_tar(machine)
    for key, value in changes.items():
        machine.run(f"sed -i 's/^{key}=.*/{key}={value}/' $(dirname {installer})/manifest")
    return installer


def running_build(machine: Machine) -> str:
    """The hash of the folder from which the daemon runs."""
    return machine.run(f"cat /proc/$({DAEMON})/cmdline").split("/")[3].removeprefix(f"{__version__}-")


def kept_builds(machine: Machine) -> set[str]:
    return set(machine.run(f"ls /opt/smegmesh.versions | sed -n 's/^{__version__}-//p'").split())


def refusal(machine: Machine, command: str) -> str:
    done = machine.attempt(command)
    assert done.returncode == 1, done.stdout
    return done.stdout


@pytest.fixture
def members(bed: Bed) -> list[Machine]:
    """Two machines in a mesh, which run the build `first`."""
    machines = bed.boot("one", "two", packages=[BARE])
    for machine in machines:
        machine.run(another_build(machine, hash="first"))
    form_mesh(*machines)
    return machines


def test_upgrades_lose_no_ping_and_keep_the_version_before_and_those_in_use(members: list[Machine]) -> None:
    one, two = members
    one.run("systemd-run --unit=user --service-type=exec /opt/smegmesh/bin/python -c 'import signal; signal.pause()'")
    with no_ping_lost(two, one):
        for name in ("second", "third", "fourth"):
            one.run(installer := another_build(one, hash=name))
            assert running_build(one) == name
    assert kept_builds(one) == {"first", "third", "fourth"}
    assert "/opt/smegmesh/bin/smeg-node" in one.run("systemctl show --property=ExecStart smeg-node")
    assert one.run(f"cat /proc/$({DAEMON})/comm") == "smeg-node\n"

    one.reboot()
    daemon = one.run(DAEMON)
    one.run(installer)
    assert one.run(DAEMON) == daemon, "the same folder again restarts nothing"
    assert kept_builds(one) == {"third", "fourth"}
    one.run(f"{INSTALLED} go-back")
    assert running_build(one) == "third"


def test_an_upgrade_is_undone_unless_it_is_confirmed(members: list[Machine]) -> None:
    one, two = members
    second = another_build(one, hash="second")
    with no_ping_lost(two, one):
        one.run(f"{second} upgrade --confirm-within 1")
        one.eventually(NO_TIMER)
        assert running_build(one) == "first"
        assert "no upgrade is pending" in refusal(one, f"{INSTALLED} confirm")

        one.run(f"{second} upgrade")
        assert "pending=yes" in check(one)
        assert "not confirmed yet" in refusal(one, f"{second} upgrade")
        one.run(f"{INSTALLED} confirm; {NO_TIMER}")
        # A timer that has fired during the confirmation runs this.
        one.run(f"{INSTALLED} go-back --unless-confirmed")
    assert running_build(one) == "second"


def test_reloading_systemd_does_not_delay_going_back(bed: Bed) -> None:
    (one,) = bed.boot("one")
    one.run(another_build(one, hash="first"))
    one.run(f"{another_build(one, hash='second')} upgrade --confirm-within 3600")
    deadline = "systemctl show --property=NextElapseUSecMonotonic --value smeg-go-back.timer"
    for _ in ("this boot", "the next boot"):
        assert one.run(deadline) == one.run(f"systemctl daemon-reload; {deadline}") != "infinity\n"
        one.reboot()
    assert "pending=yes" in check(one)


def test_an_upgrade_is_undone_also_after_a_power_cut(members: list[Machine]) -> None:
    one, two = members
    one.run(f"{another_build(one, hash='second')} upgrade --confirm-within 3600")
    one.pull_plug()
    one.wait_until_off()
    one.prepare("sed -i s/3600/1/ /etc/systemd/system/smeg-go-back.timer")
    one.switch_on()
    one.wait_until_booted()
    one.eventually(NO_TIMER)
    assert running_build(one) == "first"
    wait_until_all_reach_each_other(one, two)


def test_a_version_that_does_not_start_is_undone_at_once(members: list[Machine]) -> None:
    one, two = members
    broken = another_build(one, hash="broken")
    one.run(f"echo 'raise SystemExit(1)' >$(dirname {broken})/libexec/smeg-node")
    with no_ping_lost(two, one):
        assert "has rolled back" in refusal(one, f"{broken} upgrade")
        # Nobody reads the output, as after a lost ssh connection.
        one.run(f"{broken} upgrade 2>&1 | true")
    assert running_build(one) == "first"
    one.run(NO_TIMER)


def test_an_installation_without_a_manifest_is_upgraded_without_loss_and_can_come_back(bed: Bed) -> None:
    """Release 4 is unsupported, but has to be upgraded straight to this version. Its daemon is root."""
    one, two = bed.boot("one", "two", packages=packages.BUILD_PACKAGES)
    before = one.changed_files()
    one.write("/etc/smegmesh/node.yaml", "hostsFile: /etc/hosts\nstateDir: /srv/mesh state\n")
    packages.make_install(one, commit_of(4))
    install_tar(two)
    form_mesh(two, one)
    assert Manifest.parse(check(one)).order < Manifest.parse(check(two)).order
    with no_ping_lost(two, one):
        one.run(f"{unpack_tar(one)} upgrade --confirm-within 3600")
    assert Manifest.parse(check(one)) == Manifest.parse(check(two))

    # The new version starts its own wireguard-go, and crashes.
    one.reboot()
    wait_until_all_reach_each_other(one, two)
    one.run("touch /var/lib/smegmesh/node.yaml; chown -R smeg-node /var/lib/smegmesh")
    one.run(f"kill -KILL $({DAEMON}); systemctl start smeg-go-back; test ! -e /var/lib/smegmesh/node.yaml")
    assert VERSIONS[4] in one.run("smeg-cli --version")
    wait_until_all_reach_each_other(one, two)
    one.eventually("smeg-cli status")
    one.run("sh -s uninstall", stdin=installer_text().encode())
    one.run("mv '/srv/mesh state'/* /var/lib/smegmesh")
    check_only_configuration_and_keys_are_left(one, before)


def test_what_cannot_work_is_refused_before_anything_changes(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=[BARE])
    installer, before = unpack_tar(one), one.changed_files()
    assert check(one).split() == ["systemd=yes", "processor=x86_64", "ipv6=on", "installed=no", "will_install=nftables"]
    assert "missing=smegmesh needs Linux 5.10" in one.run(f"setarch --uname-2.6 {installer} check")
    for command, reason in {
        f"setarch --uname-2.6 {installer}": "needs Linux 5.10",
        f"{ANYBODY} sh <{installer}": "only root",
        another_build(one, processor="aarch64"): "for the architecture aarch64",
        f"{installer} --prefix /etc": "is not an installation",
        f"{installer} --prefix /home/ada/smegmesh": "systemd hides home folders",
        f"{installer} --prefix '/opt/my mesh'": "cannot be the prefix",
        f"{installer} upgrade": "is not installed",
        f"{installer} go-back": "no earlier version",
    }.items():
        assert reason in refusal(one, command)
    assert "is not installed" in one.run(f"{installer} uninstall --prefix /srv; ls /srv/debian")
    assert files_left(one, before) == []

    one.run("rm -r /srv/debian")
    assert "nftables could not be installed" in refusal(one, installer)
    assert "nftables could not be installed" in refusal(one, f"{installer} --optional-nftables")
    one.run("ln -s /bin/true /usr/sbin/nft; mount -t tmpfs -o size=50m tmpfs /mnt")
    assert "only 50 MB are free" in refusal(one, f"{installer} --prefix /mnt/smegmesh")
    assert one.run("find /opt /mnt -mindepth 1") == ""
    one.run(installer)
    assert "another format" in refusal(one, f"{another_build(one, hash='new', state_format='9.9')} upgrade")


def test_the_room_for_an_upload_counts_until_the_folder_is_there(bed: Bed) -> None:
    (one,) = bed.boot("one")
    one.run("mount -t tmpfs -o size=300m tmpfs /opt")
    assert "missing=" not in check(one)
    one.run("mkdir /opt/tmp; mount --bind /opt/tmp /var/tmp")
    assert "missing=smegmesh needs 400 MB in /opt and /var/tmp, and only 300 MB are free" in check(one)
    assert "missing=" not in one.run(f"{unpack_tar(one)} check")


def test_the_installer_and_make_install_wait_for_apt_and_say_so(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=[BARE])
    for path in (PACKAGING, ".python-version"):
        one.put(packages.TOP / path, f"/root/{path}")
    of_make = f"sh /root/{PACKAGING}/needs.sh programs nft:nftables"
    for lock, command in {
        "lib/apt/lists/lock": unpack_tar(one),
        "lib/dpkg/lock-frontend": of_make,
        "cache/apt/archives/lock": of_make,
    }.items():
        with one.file(f"/var/{lock}").open("w") as held:
            fcntl.lockf(held, fcntl.LOCK_EX)
            with subprocess.Popen(one.argv(command), stdout=subprocess.PIPE, text=True) as waiting:
                assert any(line.startswith("Waiting for apt") for line in waiting.stdout)
                fcntl.lockf(held, fcntl.LOCK_UN)
                waiting.communicate()
        assert waiting.returncode == 0
        one.run("nft --version; dpkg --purge nftables")
    assert "no-such-package" in refusal(one, of_make.replace("nft:nftables", "nft:no-such-package")).splitlines()[-1]


def test_a_package_is_left_to_its_package_manager(bed: Bed) -> None:
    (one,) = bed.boot("one")
    install(one)
    assert "installed=package" in check(one)
    assert "installed as a package" in refusal(one, unpack_tar(one))


def test_busybox_a_sudo_like_red_hats_and_an_upload_without_rights_will_do(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=["busybox", "sudo"])
    one.write("/etc/sudoers.d/path", "Defaults    secure_path = /sbin:/bin:/usr/sbin:/usr/bin\n")
    one.run("mkdir /root/bin; busybox --install -s /root/bin; mount -t tmpfs -o noexec tmpfs /mnt")
    before = one.changed_files()
    one.run(f"umask 077; mkdir -m 777 '/mnt/a b'; {ANYBODY} tar -xzm -C '/mnt/a b'", stdin=packages.tar().read_bytes())
    one.run("umask 077; PATH=/root/bin sh '/mnt/a b/smegmesh/install' --prefix /srv/mesh/")
    check_files(one, "/srv/mesh")
    one.run("sudo smeg-cli up --no-invite")
    one.run(f"export PATH=/root/bin; sh {another_build(one, hash='second')} upgrade; sh /srv/mesh/install confirm")
    one.run("PATH=/root/bin sh /srv/mesh/install uninstall")
    check_only_configuration_and_keys_are_left(one, before)
