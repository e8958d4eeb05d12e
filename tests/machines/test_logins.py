"""The options and the configuration of ssh, as `smeg-cli add` and `smeg-cli upgrade` use them on whole machines."""

import pytest

from tests.machines import packages
from tests.machines.bed import Bed
from tests.machines.logins import answer_to, as_alice, at_terminal, boot_laptop, boot_server, members
from tests.machines.machine import Machine
from tests.machines.user import invitation, wait_until_all_reach_each_other


def boot_odd_server(bed: Bed, laptop: Machine) -> Machine:
    """Its sshd is on port 2222, and accepts only alice's key `web.key`."""
    web = boot_server(bed, laptop, "web")
    web.write("/etc/ssh/keys", laptop.run(as_alice("ssh-keygen -q -t ed25519 -N '' -f web.key; cat web.key.pub")))
    web.run("echo Port 2222 >/etc/ssh/sshd_config.d/port.conf; systemctl restart ssh")
    return web


@pytest.fixture
def laptop(bed: Bed) -> Machine:
    return boot_laptop(bed)


def test_upgrade_uses_the_port_and_the_key_that_add_was_given(bed: Bed, laptop: Machine) -> None:
    web = boot_odd_server(bed, laptop)
    web.run("echo Defaults:bob requiretty >/etc/sudoers.d/tty")
    (refused,) = answer_to(laptop, f"sudo smeg-cli add -i web.key -p 2222 bob@{web.address}", status=1)["hosts"]
    assert "requiretty" in refused["error"]["message"]
    answer_to(laptop, f"sudo smeg-cli add -i web.key admin@{web.address}:2222")
    laptop.run(as_alice("cd /; sudo smeg-cli upgrade web"))
    assert answer_to(laptop, "sudo smeg-cli upgrade web:22", status=3)["members"][0]["state"] == "unreachable"


def test_a_member_that_joined_by_code_gets_the_settings_for_its_full_name(bed: Bed, laptop: Machine) -> None:
    web = boot_odd_server(bed, laptop)
    packages.install_tar(web)
    laptop.run(f"smeg-cli leave-mesh --yes; {invitation(web)}")
    wait_until_all_reach_each_other(laptop, web)
    # With the hash of other sources, there is something to upgrade.
    web.run("sed -i 's/^source=.*/source=other/' $(dirname $(readlink -f $(command -v smeg-cli)))/../manifest")
    node, settings = members(laptop)["web"]["node"], "User bob\nPort 2222\nIdentityFile ~/web.key\n"
    laptop.write("/home/alice/.ssh/config", f"Host web we*\n{settings}")
    assert "port 22: " in answer_to(laptop, "sudo smeg-cli upgrade web", status=3)["members"][0]["detail"]

    laptop.write("/home/alice/.ssh/config", f"Host web.home.smeg\n{settings}")
    with at_terminal(laptop, "sudo smeg-cli upgrade web") as terminal:
        terminal.type_after(f"authenticity of host '{node}", "yes\n")
        terminal.type_after(f"Password for sudo on bob@{node}", "\x03")
        assert terminal.exit_status() == 130
    assert answer_to(laptop, "sudo smeg-cli upgrade web --dry-run")["members"][0]["state"] == "planned"
