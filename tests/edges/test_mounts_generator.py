"""The systemd generator orders the network mounts of fstab after the service, unless the service needs them."""

import os
import subprocess
from importlib import resources
from pathlib import Path

import pytest

from tests.helpers.left_out import need

GENERATOR = resources.files("smeg.edges.system") / "units/smeg-mounts-generator"


def ordered(folder: Path, fstab: str, config: str = "") -> list[str]:
    need("systemd-escape")
    (folder / "fstab").write_text(fstab)
    (folder / "node.yaml").write_text(config)
    script = GENERATOR.read_text().replace("/etc/smegmesh/node.yaml", "node.yaml")
    variables = {"PATH": os.environ["PATH"], "SYSTEMD_FSTAB": "fstab"}
    done = subprocess.run(["sh", "-c", script, "generator", "out"], cwd=folder, env=variables, capture_output=True)
    assert (done.returncode, done.stderr) == (0, b"")
    lines = [line for file in folder.glob("out/smeg-node.service.d/*.conf") for line in file.read_text().split()]
    return [line.removeprefix("Before=").removesuffix(".mount") for line in lines if line != "[Unit]"]


@pytest.mark.parametrize(
    ("fstab", "units"),
    [
        ("UUID=1 / ext4 defaults 0 1\n # nas:/a /a nfs defaults\n\n/swap none swap sw,_netdev\n", []),
        ("nas:/a /a nfs\n//nas/b /b cifs guest 0 0\nnas: /c fuse.sshfs ro\n/dev/x /d ext4 ro,_netdev", [*"abcd"]),
        ("\ufeff# shares\r\n  nas:/a\t/a/\tnfs4\r\n/dev/x /d ext4 _netdev\r\n", ["a", "d"]),
        ("nas:/a /my\\0402nd-$(id)%* nfs ro\n", [r"my\x202nd\x2d\x24\x28id\x29\x25\x2a"]),
        ("".join(f"nas:/a {at} nfs ro\n" for at in ("/", "/opt", "/usr", "/var", "/var/lib/smegmesh", "/tmp")), []),
        ("nas:/a /opt/media nfs ro\nnas:/a /var/lib/smeg nfs ro\n", ["opt-media", "var-lib-smeg"]),
        ("nas:/a /a nfs ro\n/a/x /x none bind\nnas:/b /b nfs ro\n/b/y /y none bind,_netdev\n", ["b", "y"]),
    ],
    ids=["local", "kinds", "windows", "odd name", "needed", "not needed", "bind mounts"],
)
def test_network_mounts_are_ordered(tmp_path: Path, fstab: str, units: list[str]) -> None:
    assert ordered(tmp_path, fstab) == units


@pytest.mark.parametrize("config", ["stateDir: /a\r\n", 'stateDir: "/a/my state"  # iSCSI', '{"stateDir": "/a"}'])
def test_the_mount_with_a_configured_state_folder_does_not_wait(tmp_path: Path, config: str) -> None:
    assert ordered(tmp_path, "/dev/x /a ext4 _netdev\nnas:/b /b nfs ro\n", f"# stateDir: /b\n{config}") == ["b"]


def test_a_state_folder_is_found_behind_a_symbolic_link(tmp_path: Path) -> None:
    (tmp_path / "state").symlink_to("/a/state")
    assert ordered(tmp_path, "/dev/x /a ext4 _netdev\n", f"stateDir: {tmp_path}/state") == []
