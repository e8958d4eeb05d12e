"""Today's program understands the installation of a release, and the logins that the release has saved. Releases have
these since release 5; `installation.py` makes them. `tests/machines/test_upgrade_of_release.py` upgrades such machines.
"""

import os
import pwd
import shlex
import shutil
import subprocess
from ipaddress import IPv6Address
from pathlib import Path
from typing import Any

import pytest

from scenarios.real.hosts import World
from smeg.client.remote.machine import MachineInfo
from smeg.client.ssh.accounts import Account
from smeg.client.ssh.logins import log_in_to_member
from smeg.edges.disk.accepted_names import read_accepted
from smeg.edges.system import daemon_user, service
from smeg.edges.system.installation import Manifest, installer_text
from smeg.errors import LocalError
from tests.helpers.left_out import need
from tests.released.installation import ACCEPTED_NAMES, PREFIX, SSH_KEY, SSH_PORT, SSH_USER, UNITS
from tests.released.kept import RELEASES, since


@pytest.fixture(params=since(5))
def recorded(request: pytest.FixtureRequest) -> dict[str, Any]:
    return RELEASES[request.param]["installation"]


def test_the_installer_finds_the_installed_version(recorded: dict[str, Any], world: World) -> None:
    """The installer takes no prefix with a space, so the files are in the `/run` of a host."""
    host, manifest = world.host(f"web-{len(world.hosts)}"), recorded["texts"][f"{PREFIX}/manifest"]
    folder = f"/run{recorded['layout'][PREFIX]['target']}"
    restore = f"mkdir -p {folder}/bin; touch {folder}/bin/smeg-cli; cat >{folder}/manifest; ln -s {folder} /run{PREFIX}"
    host.run(["sh", "-ec", restore], input=manifest)
    survey = MachineInfo.parse(
        host.run(["sh", "-s", "check", "--prefix", f"/run{PREFIX}"], input=installer_text()).stdout
    )
    if survey.installed == "package":
        pytest.skip("smegmesh is installed as a package on this machine")
    assert (survey.installed, survey.is_pending) == ("folder", False)
    assert survey.manifest == Manifest.parse(manifest) == MachineInfo.parse(recorded["check"]).manifest


def test_a_manifest_keeps_the_keys_that_the_installer_of_a_release_reads(recorded: dict[str, Any]) -> None:
    manifest = recorded["texts"][f"{PREFIX}/manifest"]
    assert set(Manifest.parse(manifest).text().splitlines()) >= set(manifest.splitlines())


def test_the_unit_is_replaced_in_its_folder_and_the_daemon_keeps_its_user(recorded: dict[str, Any]) -> None:
    """A package does not replace an administrator's copy of a unit, so the variables of the old unit have to stay."""
    assert Path(UNITS) == service.UNITS
    assert recorded["layout"]["/var/lib/smegmesh"]["owner"] == daemon_user.USER_NAME
    lines = recorded["texts"][f"{UNITS}/smeg-node.service"].splitlines()
    (variable,) = (line for line in lines if line.startswith("Environment="))
    assert variable in service.unit_text().splitlines()


def test_the_domains_that_root_has_accepted_are_read(recorded: dict[str, Any], tmp_path: Path) -> None:
    (tmp_path / Path(ACCEPTED_NAMES).name).write_text(recorded["texts"][ACCEPTED_NAMES])
    assert list(read_accepted(tmp_path)) == ["example.org"]


@pytest.mark.parametrize("release", since(5))
def test_a_saved_login_gives_ssh_the_user_the_port_and_the_keys(release: int, tmp_path: Path) -> None:
    need("ssh", "ssh-keygen")
    recorded = RELEASES[release]["installation"]
    login = tmp_path / recorded["login"]["path"]
    login.parent.mkdir(parents=True)
    login.write_text(recorded["login"]["text"])
    # With -G, ssh prints its settings, and connects to nothing.
    printed = tmp_path / "settings"
    (tmp_path / "ssh").write_text(f'#!/bin/sh\n{shutil.which("ssh")} -G -F none "$@" >{shlex.quote(str(printed))}\n')
    (tmp_path / "ssh").chmod(0o700)
    user = pwd.struct_passwd(("alice", "", os.geteuid(), os.getegid(), "", str(tmp_path), "/bin/sh"))
    account = Account(user, {"PATH": f"{tmp_path}:{os.defpath}"})
    with pytest.raises(LocalError, match="got no shell"):
        log_in_to_member([account], recorded["node"], IPv6Address(recorded["address"]), None)
    settings = dict(line.split(" ", 1) for line in printed.read_text().splitlines())
    assert (settings["user"], settings["hostname"], settings["port"]) == (SSH_USER, recorded["address"], str(SSH_PORT))
    assert (settings["identityfile"] == SSH_KEY) == (release >= 6)
    find_key = ["ssh-keygen", "-F", settings["hostkeyalias"], "-f", settings["userknownhostsfile"]]
    assert recorded["host_key"] in subprocess.run(find_key, capture_output=True, text=True, check=True).stdout
