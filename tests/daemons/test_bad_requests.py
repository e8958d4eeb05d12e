"""A working daemon refuses requests that it cannot carry out. Each gets one clear error, and changes nothing. So does a
second daemon that wants the same state folder or port."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from smeg.documents.tokens import read_token
from tests.helpers.loopback import GOSSIP_PORT, Daemon, daemon_factory, form_mesh
from tests.helpers.nodes import all_at_once, wait_for

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def make() -> Iterator[Callable[..., Daemon]]:
    with daemon_factory() as made:
        yield made


@pytest.fixture(scope="module")
def daemons(make: Callable[..., Daemon], tmp_path_factory: pytest.TempPathFactory) -> tuple[Daemon, Daemon]:
    """A founder and a member of `paris`; the founder is in `paradise` too."""
    folder = tmp_path_factory.mktemp("d")
    founder, member = make(folder / "founder"), make(folder / "member")
    founder.launch()
    member.start()
    wait_for("both answer", founder.answers, 20)
    form_mesh("paris", founder, member)
    form_mesh("paradise", founder)
    wait_for("they know each other", lambda: len(founder.members("paris")) == len(member.members("paris")) == 2, 10)
    return founder, member


@pytest.fixture(autouse=True)
def unharmed(daemons: tuple[Daemon, Daemon]) -> Iterator[None]:
    yield
    founder, member = daemons
    assert founder.is_healthy_in("paris", "paradise")
    assert member.is_healthy_in("paris")


@pytest.mark.parametrize(
    ("argv", "code", "words"),
    [
        (("new-mesh", "Paris"), "name-taken", "paris"),
        (("new-mesh", "my mesh"), "bad-name", "did you mean my-mesh?"),
        (("new-mesh", ""), "bad-name", "''"),
        (("new-mesh", "a" * 64), "bad-name", "1 to 63 letters"),
        (("new-mesh", "../../etc/passwd"), "bad-name", "'../../etc/passwd'"),
        (("new-mesh", "paris\n"), "name-taken", "paris"),
        (("new-mesh", "paris"), "name-taken", "paris"),
        (("members", "london"), "unknown-mesh", "'london'"),
        (("members", ""), "unknown-mesh", "paris"),
        (("plan", "london"), "unknown-mesh", "paradise, paris"),
        (("invite", "london"), "unknown-mesh", "'london'"),
        (("leave-mesh", "london"), "unknown-mesh", "'london'"),
        (("status", "london"), "unknown-mesh", "'london'"),
        (("members", "par"), "ambiguous-mesh", "paradise"),
        (("leave-mesh", "par"), "ambiguous-mesh", "paris"),
        (("invite", "pa"), "ambiguous-mesh", "the whole name"),
        (("evict", "par", "member"), "ambiguous-mesh", "paris"),
        (("evict", "paris", "nobody"), "unknown-node", "'nobody'"),
        (("evict", "paris", ""), "bad-argument", "no node was named"),
        (("evict", "paris", "founder"), "evict-self", "leave-mesh"),
        (("invite", "paris", "--uses", "100001"), "bad-argument", "100000"),
        (("invite", "paris", "--expires", "9999d"), "bad-argument", "expires"),
    ],
)
def test_a_wrong_request_of_the_founder_is_refused(
    daemons: tuple[Daemon, Daemon], argv: tuple[str, ...], code: str, words: str
) -> None:
    error = daemons[0].refuses(*argv)
    assert error.code == code
    assert words in str(error)


@pytest.mark.parametrize("argv", [("invite", "paris"), ("evict", "paris", "founder")])
def test_a_member_that_is_no_admin_learns_how_to_find_one(
    daemons: tuple[Daemon, Daemon], argv: tuple[str, ...]
) -> None:
    error = daemons[1].refuses(*argv)
    assert error.code == "not-an-admin"
    assert "paris" in error.message
    assert "smeg-cli admin list paris" in error.hint


def test_an_invitation_into_a_file_that_exists_or_cannot_be_made(
    daemons: tuple[Daemon, Daemon], tmp_path: Path
) -> None:
    (tmp_path / "there").write_text("mine")
    assert daemons[0].refuses("invite", "paris", "--output", str(tmp_path / "there")).code == "file-exists"
    assert (tmp_path / "there").read_text() == "mine"
    assert daemons[0].refuses("invite", "paris", "--output", str(tmp_path / "no" / "t")).code == "file-failed"
    assert daemons[0].refuses("invite", "london", "--output", str(tmp_path / "new")).code == "unknown-mesh"
    assert not (tmp_path / "new").exists()


def test_a_second_daemon_on_the_same_state_names_the_first_and_harms_nothing(
    daemons: tuple[Daemon, Daemon], tmp_path: Path
) -> None:
    running = daemons[1]
    second = Daemon(tmp_path / "second", stateDir=str(running.state))
    assert running.process is not None
    before = sorted(running.state.rglob("*"))
    message, hint = second.run()
    assert f"pid {running.process.pid}" in message
    assert str(running.state) in message
    assert str(running.process.pid) in hint
    assert sorted(running.state.rglob("*")) == before
    assert not second.socket.exists()


def test_a_gossip_port_in_use_is_named(daemons: tuple[Daemon, Daemon], tmp_path: Path) -> None:
    running = daemons[1]
    second = Daemon(tmp_path / "second", gossipAddress=running.address)
    message, hint = second.run()
    assert f"port {GOSSIP_PORT} at {running.address}" in message
    assert "gossipPort" in hint
    assert not second.socket.exists()
    assert not (second.state / "lock").exists()


def set_aside(daemon: Daemon) -> list[Path]:
    """Move the remaining folders of meshes that were left, so that other tests do not find them."""
    found = sorted((daemon.state / "meshes").glob("*.left-*"))
    (daemon.folder / "moved").mkdir(exist_ok=True)
    return [path.rename(daemon.folder / "moved" / path.name) for path in found]


def test_a_confirmed_leave_deletes_the_admin_key_and_the_root_key(daemons: tuple[Daemon, Daemon]) -> None:
    founder, member = daemons
    mesh = form_mesh("theirs", founder, member)
    founder.ask("root-exported", mesh=mesh)
    left = founder.does("leave-mesh", "theirs", "--yes")
    assert (left["role_ended"], "keys" in left, list((founder.state / "meshes").glob(f"{mesh}*"))) == (True, False, [])
    assert member.ask("admin-list", mesh="theirs")["admins"] == []
    member.ask("leave-mesh", mesh="theirs")


def test_a_founder_that_leaves_keeps_its_keys_and_they_still_work(
    daemons: tuple[Daemon, Daemon],
) -> None:
    founder, member = daemons
    mesh = form_mesh("ours", founder, member)
    folder = founder.state / "meshes" / mesh
    keys = {name: (folder / name).read_bytes() for name in ("root.key", "admin.key")}
    left = founder.does("leave-mesh", "ours")
    kept = folder.with_name(f"{mesh}.left-1")
    assert left["keys"] == str(kept)
    assert not folder.exists()
    assert {path.name for path in kept.iterdir()} == {"root.key", "admin.key", "mesh.json"}
    assert {name: (kept / name).read_bytes() for name in keys} == keys
    assert all(path.stat().st_mode & 0o077 == 0 for path in (kept, *kept.iterdir()))
    assert founder.refuses("members", "ours").code == "unknown-mesh"

    # Neither a restart nor an attempt to join changes the kept keys. A member that gets the admin's key can invite.
    founder.kill9()
    member.kill9()
    (member.state / "meshes" / mesh / "admin.key").write_bytes(keys["admin.key"])
    (member.state / "meshes" / mesh / "admin.key").chmod(0o600)
    all_at_once(daemon.start for daemon in daemons)
    assert member.meshes().keys() == {"paris", "ours"}
    wait_for("the mesh is back", lambda: member.meshes()["ours"]["state"] == "active", 10)
    token = member.invite("ours")
    assert read_token(token).mesh == mesh
    assert "still an admin" in founder.refuses("join-mesh", "-", input=token).message
    assert {name: (kept / name).read_bytes() for name in keys} == keys
    assert set_aside(founder) != []
    member.ask("leave-mesh", mesh="ours")
    set_aside(member)
    wait_for("all is as before", lambda: founder.is_healthy_in("paris", "paradise"), 10)
    wait_for("all is as before", lambda: member.is_healthy_in("paris"), 10)
