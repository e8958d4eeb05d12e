"""What `add` and `upgrade` decide before they change a machine. `tests/machines/` runs both commands."""

from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing
from ipaddress import IPv6Address
from pathlib import Path
from types import SimpleNamespace

import pytest

from smeg.client.remote.adding import AddJob, address_behind_nat
from smeg.client.remote.builds import Builds
from smeg.client.remote.machine import MachineInfo
from smeg.client.remote.members import address_of, find_members
from smeg.client.remote.upgrading import plan, skip_reason
from smeg.client.ssh.accounts import ssh_accounts
from smeg.client.ssh.logins import log_in_to_member
from smeg.documents.addresses import overlay_address
from smeg.documents.endpoints import parse_endpoint
from smeg.errors import LocalError
from smeg.util.replacing import replace
from tests.remote.samples import NEW, OLD, info, install_here, package


@pytest.fixture
def builds(tmp_path: Path) -> Iterator[Builds]:
    with closing(Builds([package(tmp_path / "new.tar.gz")])) as made:
        yield made


def test_an_odd_id_from_the_daemon_names_no_file(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))  # So no ssh can start.
    with pytest.raises(LocalError, match="not the id of a node"):
        log_in_to_member(ssh_accounts(), "../nothing", IPv6Address("2001:db8::1"), None)


def test_only_an_address_that_follows_from_the_key_is_dialled() -> None:
    mesh, key = "a" * 32, bytes(range(32))
    member = {"name": "web", "wireguard": b64encode(key).decode()}
    for address in (overlay_address(mesh, key), overlay_address(mesh, key, collision=1)):
        assert address_of(mesh, {**member, "address": str(address)}) == address
    for other in (str(overlay_address(mesh, bytes(32))), "203.0.113.9", "-v"):
        with pytest.raises(LocalError, match="does not match its key"):
            address_of(mesh, {**member, "address": other})


def test_a_name_of_two_members_is_refused_and_no_member_is_chosen_twice() -> None:
    rows = [{"node": "a" * 52, "name": "web", "alias": "www"}, {"node": "b" * 52, "name": "web", "alias": ""}]
    assert find_members(rows, ["bbbb", "www", "aaaa"]) == rows[::-1]
    with pytest.raises(LocalError, match="could be any of"):
        find_members(rows, ["web"])


@pytest.mark.parametrize(
    ("dialled", "accepted_at", "expected"),
    [
        pytest.param("203.0.113.9:22", "172.31.0.5:22", "203.0.113.9", id="cloud"),
        pytest.param("203.0.113.9:22", "203.0.113.9:22", None, id="own address"),
        pytest.param("203.0.113.9:2222", "192.168.1.5:22", None, id="forwarded port"),
        pytest.param("127.0.0.1:22", "192.168.1.5:22", None, id="tunnel on this machine"),
        pytest.param(None, "172.31.0.5:22", None, id="jump host"),
    ],
)
def test_the_public_endpoint(dialled: str | None, accepted_at: str, expected: str | None) -> None:
    assert address_behind_nat(dialled and parse_endpoint(dialled), parse_endpoint(accepted_at)) == expected


def test_a_file_that_is_no_package_is_refused(tmp_path: Path) -> None:
    (tmp_path / "smegmesh.deb").write_bytes(b"!<arch>\n")
    (tmp_path / "cut").write_bytes(package(tmp_path / "whole").read_bytes()[:40])
    package(tmp_path / "odd", "version=1\n")
    for name in ("smegmesh.deb", "cut", "odd", "absent", "."):
        with pytest.raises(LocalError, match=r"cannot use .* as a package: .*make release"):
            Builds([tmp_path / name])


def test_an_installation_by_pip_has_nothing_to_send() -> None:
    with closing(Builds([])) as builds, pytest.raises(LocalError, match=r"make install.*make release.*--package"):
        builds.for_architecture("x86_64")


@pytest.mark.parametrize(
    ("self_contained", "processor", "unfit", "sent"),
    [
        (True, "x86_64", [], "own"),
        (True, "aarch64", [], "arm.tar.gz"),
        (True, "armv7l", [], "sources.tar.gz"),
        (True, "x86_64", ["no glibc"], "sources.tar.gz"),
        (False, "x86_64", [], "sources.tar.gz"),
        (False, "aarch64", [], "arm.tar.gz"),
    ],
)
def test_the_sources_are_sent_only_where_no_self_contained_build_fits(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, self_contained: bool, processor: str, unfit: list[str], sent: str
) -> None:
    (tmp_path / "own").mkdir()
    install_here(monkeypatch, tmp_path / "own", self_contained=self_contained)
    with closing(Builds([package(tmp_path / "arm.tar.gz", replace(NEW, processor="aarch64").text())])) as builds:
        assert builds.for_architecture(processor, unfit).path.name == sent


def test_sources_replace_a_self_contained_installation_only_when_asked(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    install_here(monkeypatch, tmp_path, self_contained=True)
    on_arm = replace(OLD, processor="aarch64")
    with closing(Builds([])) as builds, closing(Builds([], only_sources=True)) as asked:
        with pytest.raises(LocalError, match=r"its own Python.*--from-source.*make release PROCESSOR=aarch64"):
            plan(info(on_arm), builds)
        assert plan(info(replace(NEW, processor="aarch64")), builds).state == "current"
        assert "sources" in plan(info(replace(on_arm, self_contained=False)), builds).detail
        assert "sources" not in plan(info(OLD), builds).detail
        assert all("sources" in plan(info(old), asked).detail for old in (OLD, on_arm))


@pytest.mark.parametrize(
    ("found", "state", "detail"),
    [
        (info(), "planned", "from 1.9.0"),
        (info(replace(NEW, source="edited")), "planned", "from 1.10.0"),
        (info(NEW), "current", "1.10.0"),
        (info(replace(NEW, source="later", commit_time=NEW.commit_time + 1)), "skipped", "newer"),
        (info(installed="package"), "skipped", "package manager"),
        (info(installed="other"), "skipped", "installer"),
        (info(systemd="no"), "skipped", "systemd"),
    ],
)
def test_the_plan_for_a_machine(builds: Builds, found: MachineInfo, state: str, detail: str) -> None:
    outcome = plan(found, builds)
    assert outcome.state == state
    assert detail in outcome.detail


@pytest.mark.parametrize(
    ("found", "reason"),
    [
        (info(replace(OLD, state_format="2")), "different state format"),
        (info(replace(OLD, processor="aarch64")), "its CPU architecture is aarch64"),
        (info(NEW, pending="yes"), "not confirmed"),
        (info(missing="glibc is too old"), "glibc is too old"),
    ],
)
def test_an_upgrade_is_refused(builds: Builds, found: MachineInfo, reason: str) -> None:
    with pytest.raises(LocalError, match=reason):
        plan(found, builds)


def test_a_dead_member_is_not_dialled() -> None:
    assert skip_reason({"self": False, "ephemeral": False, "state": "pruned"}) == "it is offline"


def test_members_are_dialled_right_after_this_machine_was_upgraded() -> None:
    assert skip_reason({"self": False, "ephemeral": False, "state": "unknown"}) is None


def test_the_hint_to_cancel_a_token_names_the_mesh():
    def ask(request):
        raise LocalError("no-daemon", "the daemon is down")

    said = []
    request = SimpleNamespace(local=SimpleNamespace(ask=ask), mesh={"id": "mfrggzdf", "name": "home"})
    AddJob(request, SimpleNamespace(machine=None, progress=said.append))._cancel_token("k3n5dzyt")
    assert said[0].endswith("run `smeg-cli cancel-token mfrggzdf k3n5dzyt`")
