"""The commands that create or join a mesh print both addresses of the machine."""

from pathlib import Path

import pytest

from tests.cli.conversation import CODE, conversation
from tests.cli.questions import at_terminal
from tests.helpers.loopback import Daemon, daemon_factory

pytestmark = pytest.mark.slow


def create(daemon: Daemon, arguments: str) -> str:
    """The command's output before the recovery code."""
    with conversation(daemon, f"new-mesh {arguments}") as user:
        code = user.answer(CODE, "\x04")
        assert user.end() == 0
    return " ".join(user.output.partition(code)[0].split())


def test_new_mesh_and_join_mesh_show_the_ipv4_address_if_there_is_one(tmp_path: Path) -> None:
    with daemon_factory() as make:
        admin, guest = make(tmp_path / "admin"), make(tmp_path / "guest")
        admin.start()
        guest.start()
        created = create(admin, "home")
        (tmp_path / "token").write_text(admin.ask("invite", mesh="home")["token"])
        _, joined = at_terminal(guest, f"join-mesh {tmp_path / 'token'}", b"")
        members = guest.members("home")
        assert f"ipv4: {members['admin']['ipv4']}" in created
        assert f"ipv4: {members['guest']['ipv4']}" in joined
        assert "ipv4" not in create(admin, "lab --ipv4 none")
