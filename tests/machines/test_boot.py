"""Mounts and services can rely on the mesh from boot to shutdown, and after the host's network services restart."""

import pytest

from tests.machines.bed import Bed, switch_on
from tests.machines.machine import Machine
from tests.machines.packages import example
from tests.machines.user import form_mesh, install, ping

REBOOTS = 5
SHARES = ("media", "files", "backup")
MOUNT_HELPER = """#!/bin/sh
[ -e /dev/fuse ] || mknod /dev/fuse c 10 229
exec sshfs -o StrictHostKeyChecking=no "$(echo "$1" | sed -E 's,^//([^/]*),\\1:/srv,')" "$2"
"""
"""Containers cannot rely on the kernel's NFS and SMB clients. sshfs needs the same names, routes and tunnels."""
MOUNT_UNIT = """[Unit]
After=smeg-node.service
[Mount]
What=nas.home.smeg:/srv/backup
Where=/mnt/backup
Type=nfs
[Install]
WantedBy=multi-user.target
"""
WRITER = """[Unit]
RequiresMountsFor=/mnt/media /mnt/files /mnt/backup
[Service]
RemainAfterExit=yes
ExecStart=true
ExecStop=sh -c 'sleep 3; for share in /mnt/*; do echo saved >>$$share/%H; done'
[Install]
WantedBy=multi-user.target
"""
"""A program that takes longer to stop than the daemon."""
DEPENDENT = """[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'ping -c1 -I {0} {0}; getent hosts nas.home.smeg nas; ip route get 192.168.77.20 | grep smeg-home'
[Install]
WantedBy=multi-user.target
"""


@pytest.fixture(scope="module")
def home(shared_bed: Bed) -> dict[str, Machine]:
    """`server` is the only peer, and uses /etc/hosts. `desktop` has systemd-resolved. `nas` shares a subnet."""
    packages = ["sshfs", "openssh-server"]
    server, nas = shared_bed.add("server", packages=packages), shared_bed.add("nas", packages=packages, nat="home")
    desktop = shared_bed.add("desktop", packages=[*packages, "systemd-resolved"], nat="home")
    switch_on(server, nas, desktop)
    install(server, nas, desktop)
    form_mesh(server, nas, desktop)
    nas.run("ip link add lan up type veth peer name far; ip link set far up; ip address add 192.168.77.20/24 dev lan")
    nas.run(f"mkdir -p /root/.ssh; cd /srv; mkdir {' '.join(SHARES)}")
    server.run("smeg-cli grant nas --prefix 192.168.77.0/24")
    nas.eventually("smeg-cli share 192.168.77.0/24")
    return shared_bed.machines


def test_without_a_network_mount_logins_do_not_wait_for_the_daemon(home: dict[str, Machine]) -> None:
    start_both = """
        systemctl stop systemd-user-sessions remote-fs.target
        systemctl --no-block restart smeg-node
        timeout 60 systemctl start remote-fs.target systemd-user-sessions
        systemctl list-jobs
    """
    server, obstacle = home["server"], "/run/systemd/system/smeg-node.service.d/wait.conf"
    server.write(obstacle, "[Service]\nExecStartPre=cat /run/go-on\n")
    server.run("mkfifo /run/go-on; systemctl daemon-reload")
    assert "smeg-node.service" in server.run(start_both)
    before = server.run("systemctl show --property=Before --value smeg-node").split()
    assert not [unit for unit in before if unit.startswith(("remote-fs", "network")) or unit.endswith(".mount")]
    server.run(f"echo >/run/go-on; rm {obstacle}; systemctl daemon-reload; systemctl start smeg-node")


def test_a_command_waits_for_a_slow_start_and_says_so(home: dict[str, Machine]) -> None:
    nas, obstacle = home["nas"], "/run/systemd/system/smeg-node.service.d/slow.conf"
    nas.write(obstacle, "[Service]\nExecStartPre=sleep 65\n")
    said = nas.run("systemctl daemon-reload; smeg-cli service restart", seconds=300)
    nas.run(f"rm {obstacle}; systemctl daemon-reload")
    assert said.count("smeg-node.service is still starting") == 1


@pytest.mark.parametrize("name", ["server", "desktop"])
def test_mounts_and_services_work_from_boot_to_shutdown(home: dict[str, Machine], name: str) -> None:
    machine, nas = home[name], home["nas"]
    key = machine.run("ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519; cat /root/.ssh/id_ed25519.pub")
    nas.run("cat >>/root/.ssh/authorized_keys", stdin=key.encode())
    for kind in ("nfs", "cifs"):
        machine.write(f"/sbin/mount.{kind}", MOUNT_HELPER)
    machine.write("/etc/fstab", example("mounts", "/mnt/media"))
    dependent = example("mounts", "Wants=") + DEPENDENT.format(machine.eventually("smeg-cli ip -4").strip())
    units = {"mnt-backup.mount": MOUNT_UNIT, "writer.service": WRITER, "dependent.service": dependent}
    for unit, text in units.items():
        machine.write(f"/etc/systemd/system/{unit}", text)
    machine.eventually(ping("192.168.77.20"))
    machine.run(f"chmod +x /sbin/mount.*; systemctl daemon-reload; systemctl enable --now {' '.join(units)}")
    for boot in range(1, REBOOTS + 1):
        machine.reboot()
        assert machine.attempt(f"systemctl is-active {' '.join(units)}").stdout.split() == ["active"] * len(units)
        for share in SHARES:
            assert machine.run(f"cat /mnt/{share}/{name}") == nas.run(f"cat /srv/{share}/{name}") == "saved\n" * boot
        assert "before the host is set up" not in machine.run("journalctl --boot --unit=smeg-node")
    machine.run(f"systemctl disable --now {' '.join(units)}; systemctl stop /mnt/*; rm /etc/fstab")


@pytest.mark.parametrize("command", ["revert smeg-home", "domain smeg-home example.net", "dns smeg-home ::1"])
def test_settings_that_resolved_has_lost_come_back(home: dict[str, Machine], command: str) -> None:
    desktop, lookup = home["desktop"], "resolvectl query --cache=no nas.home.smeg"
    desktop.eventually(lookup)
    desktop.run(f"resolvectl {command}")
    desktop.eventually(lookup)


def test_names_come_back_after_a_restart_of_networkd_that_manages_the_interface(home: dict[str, Machine]) -> None:
    desktop = home["desktop"]
    repairs = "journalctl --boot --unit=smeg-node | grep -c 'has lost the settings' || true"
    before = desktop.run(repairs).strip()
    desktop.write("/run/systemd/network/99-all.network", "[Match]\nName=*\n[Network]\nDHCP=yes\n")
    desktop.run("systemctl restart systemd-networkd")
    desktop.eventually(f"test $({repairs}) -gt {before}")
    desktop.eventually(ping(home["nas"]))
