"""A machine that is down stays down across boots and upgrades, with or without the block of its exit."""

from tests.machines.bed import Bed
from tests.machines.logins import WITH_SSH
from tests.machines.machine import Machine
from tests.machines.router import INTERNET
from tests.machines.traffic import boot_with_internet, wait_until_seen_as
from tests.machines.user import ANYBODY, form_mesh, install, mesh_name, ping


def check_is_down(machine: Machine) -> None:
    assert "smeg-home" not in machine.run("ip link")
    # The service is active between its notice to systemd and the end of its process.
    machine.eventually("systemctl show --property=ActiveState --value smeg-node | grep -x inactive")
    assert "this machine is down" in machine.run(f"! HOME=/nonexistent {ANYBODY} smeg-cli status 2>&1")


def test_only_up_connects_a_machine_again(bed: Bed) -> None:
    paris, laptop = boot_with_internet(bed, paris=WITH_SSH, laptop=WITH_SSH)
    install(paris, laptop)
    form_mesh(paris, laptop)
    paris.run("smeg-cli exit offer")
    laptop.eventually("smeg-cli exit use")

    paris.run("mkdir -p /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519")
    paris.write("/root/.ssh/config", "StrictHostKeyChecking accept-new\n")
    laptop.write("/root/.ssh/authorized_keys", paris.run("cat /root/.ssh/id_ed25519.pub"))
    by_ssh = "ssh {} sudo smeg-cli down --keep-block 2>&1"
    assert "logged in through the mesh" in paris.run(f"! {by_ssh.format(mesh_name(laptop))}")
    paris.run(by_ssh.format(laptop.address))
    laptop.reboot()
    check_is_down(laptop)
    laptop.run("nft flush ruleset")
    assert not laptop.succeeds(ping(INTERNET))
    # The unit restores the routing rules by itself, before there is a network.
    laptop.run("ip rule flush protocol 83; systemctl restart smeg-exit; nft flush ruleset")
    assert not laptop.succeeds(ping(INTERNET))

    laptop.run("smeg-cli down --direct")
    install(laptop)
    assert "this machine is down" in paris.run(f"! smeg-cli add {laptop.address} 2>&1")
    laptop.reboot()
    # Another service may want smeg-node.
    laptop.run("systemctl start smeg-node")
    check_is_down(laptop)
    wait_until_seen_as(laptop, laptop)

    # Without the daemon, only `up` itself can have restored the block.
    laptop.run("systemctl mask --runtime smeg-node; ! smeg-cli up")
    assert not laptop.succeeds(ping(INTERNET))
    laptop.run("systemctl unmask --runtime smeg-node; smeg-cli up")
    wait_until_seen_as(laptop, paris)
    paris.eventually(ping(laptop))


def test_the_kill_switch_is_restored_without_tmp(bed: Bed) -> None:
    """At boot, systemd-tmpfiles empties /tmp while the unit starts."""
    paris, laptop = bed.boot("paris", "laptop")
    install(paris, laptop)
    form_mesh(paris, laptop)
    paris.run("smeg-cli exit offer")
    laptop.eventually("smeg-cli exit use")
    laptop.run("smeg-cli down --keep-block; ip rule flush protocol 83; nft flush ruleset")
    laptop.eventually(ping(INTERNET))
    laptop.run("mount -t tmpfs -o ro tmpfs /tmp; systemctl restart smeg-exit")
    assert not laptop.succeeds(ping(INTERNET))
