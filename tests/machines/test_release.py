"""The files of `make release`, on machines without Python and nftables. Both releases of Debian get the same files."""

import re

import pytest

from smeg import __version__
from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.installations import DAEMON, check_files, check_only_configuration_and_keys_are_left
from tests.machines.machine import Machine
from tests.machines.router import INTERNET, INTERNET_NAME
from tests.machines.trees import BARE
from tests.machines.user import PACKAGE, form_mesh, install, invitation, ping
from tests.machines.watching import no_ping_lost

FILES = "/srv/release"
SIGN = "import actors.daemon, nacl.signing as s; k = s.SigningKey.generate(); print(k.verify_key.verify(k.sign(b'x')))"
only_debian_13 = pytest.mark.parametrize("release", [13], ids=["debian13"])


def put_release(machine: Machine, *patterns: str) -> None:
    """Copy the files with these patterns, and all small files."""
    for file in packages.signed_release().iterdir():
        if file.suffix not in (".gz", ".deb", ".rpm") or any(map(file.match, patterns)):
            machine.put(file, f"{FILES}/{file.name}")


def follow_manual(machine: Machine, text: str) -> str:
    """Run the commands of the block in docs/guides/install.md that contains this text."""
    commands = packages.example("install", text).replace("sudo ", "").replace("URL", f"file:{FILES}")
    return machine.run(f"cd {FILES}\n{commands}".replace("apt install", "apt install --yes"))


def test_the_tar_file_the_deb_and_the_apt_source_give_names_an_exit_and_rules_also_after_a_reboot(bed: Bed) -> None:
    tar, deb, apt = machines = bed.boot("tar", "deb", "apt", packages=[BARE])
    before = {}
    for machine, text in ((tar, "tar -x"), (deb, "_amd64.deb"), (apt, "signed-by")):
        assert not machine.succeeds("command -v python3 || command -v nft || command -v wireguard-go")
        put_release(machine, "*-x86_64.tar.gz" if machine is tar else "*_amd64.deb")
        before[machine] = machine.changed_files()
        follow_manual(machine, text)
        check_files(machine, "/opt/smegmesh" if machine is tar else "/usr/lib/smegmesh")
    tar.run(f"rm -r {FILES}/smegmesh")
    form_mesh(*machines)
    tar.run("smeg-cli service install --api")
    libraries = set(re.findall(r" /usr/lib/\S+/([^/]+)\.so", tar.run(f"cat /proc/$({DAEMON})/maps")))
    assert "libc" in libraries
    assert not libraries & {"libstdc++", "libgcc_s", "libz", "libcrypto", "libsqlite3"}

    tar.write("/root/rules.yaml", "allow: [{from: tar}, {from: all, to: internet}, {from: deb, to: apt}]\n")
    tar.run("smeg-cli exit offer; smeg-cli rules apply /root/rules.yaml")
    bed.router.run(
        "nft 'add table ip exit; add chain ip exit input { type filter hook input priority 0; }; "
        f"add rule ip exit input ip daddr {INTERNET} ip saddr != {tar.address} drop'"
    )
    for user in (deb, apt):
        user.eventually("smeg-cli exit use")

    def check_mesh() -> None:
        for user in (deb, apt):
            assert user.address not in tar.eventually(ping(user.name))
            user.eventually(ping(INTERNET_NAME))
            user.eventually(f"getent hosts tar && ! {ping(tar)}")
        deb.eventually(ping(apt))
        assert not apt.succeeds(ping(deb))

    check_mesh()
    for machine in machines:
        machine.reboot()
    check_mesh()
    tar.run("systemctl is-active smeg-api")

    bed.router.run("nft delete table ip exit")
    apt.run("rm /etc/apt/sources.list.d/smegmesh.list /etc/apt/keyrings/smegmesh.asc")
    for machine in machines:
        machine.run("/opt/smegmesh/install uninstall" if machine is tar else "apt-get remove --yes smegmesh")
        check_only_configuration_and_keys_are_left(machine, before[machine])
        machine.run(ping(INTERNET))


def test_each_kind_of_deb_replaces_the_other_without_loss(bed: Bed) -> None:
    one, two = bed.boot("one", "two")
    install(one, two)
    put_release(two, "*_amd64.deb")
    form_mesh(one, two)
    for package, python in ((f"{FILES}/*.deb", "/usr/lib/smegmesh/bin/python3"), (PACKAGE, "/usr/local/python")):
        with no_ping_lost(one, two):
            two.run(f"apt-get install --yes --allow-downgrades {package}")
        assert two.run(f"readlink /proc/$({DAEMON})/exe").startswith(python)
        assert two.run("dpkg-query --show smegmesh") == one.run("dpkg-query --show smegmesh")
        assert two.run("dpkg --verify smegmesh") == ""
        check_files(two, "/usr/lib/smegmesh")


@only_debian_13
def test_the_signatures_are_valid_and_rpm_unpacks_a_program_that_runs(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=["rpm", "gpg", "gpg-agent"])
    put_release(one, "*")
    assert follow_manual(one, "sha256sum").count(": OK") == 6
    rpm = f"cd {FILES}; rpm --root /srv/empty"
    assert "signatures OK" in one.run(f"{rpm} --import smegmesh.asc; {rpm} --checksig *.x86_64.rpm")
    one.run(f"{rpm} --install --nodeps --noscripts *.x86_64.rpm")
    assert __version__ in one.run("/srv/empty/usr/bin/smeg-cli --version")
    assert "/usr/bin" not in one.run(f"{rpm} --query --list smegmesh").split()


@only_debian_13
def test_the_folder_for_arm64_runs_and_signs_in_an_emulator(bed: Bed) -> None:
    (one,) = bed.boot("one", packages=["qemu-user", "libc6-arm64-cross"])
    put_release(one, "*-aarch64.tar.gz")
    one.run(f"tar -xf {FILES}/*.tar.gz -C /srv")
    emulated = "cd /srv/smegmesh; qemu-aarch64 -L /usr/aarch64-linux-gnu"
    assert __version__ in one.run(f"{emulated} bin/python3 -I libexec/smeg-cli --version")
    assert one.run(f'{emulated} bin/python3 -Ic "{SIGN}"') == "b'x'\n"
    assert "linux-arm64" in one.run(f"{emulated} bin/wireguard-go --version")


@only_debian_13
def test_an_ordinary_user_joins_from_the_unpacked_tar_file(bed: Bed) -> None:
    server, shared = bed.boot("server", "shared", packages=[BARE])
    packages.install_tar(server)
    assert "run `smeg-sso setup`" in server.attempt("smeg-sso serve").stdout
    shared.put(packages.tar(), "/srv/smegmesh.tar.gz")
    shared.run("useradd --create-home ada; chmod 644 /srv/*.gz; chmod 600 /dev/net/tun")
    script = (
        f"tar -xf /srv/*.gz; PATH=$PWD/smegmesh/bin:$PATH; {invitation(server)} --userspace; smeg-cli ping -c1 server"
    )
    assert "1 received" in shared.run(f"runuser -l ada -c 'set -e; {script}'")
