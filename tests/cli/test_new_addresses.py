"""The commands that create or join a mesh print both addresses of the machine."""

from pathlib import Path

import pytest

from tests.cli.questions import at_terminal
from tests.helpers.loopback import daemon_factory

pytestmark = pytest.mark.slow


def test_new_mesh_and_join_mesh_show_the_ipv4_address_if_there_is_one(tmp_path: Path) -> None:
    with daemon_factory() as make:
        admin, guest = make(tmp_path / "admin"), make(tmp_path / "guest")
        admin.start()
        guest.start()
        _, created = at_terminal(admin, "new-mesh home", b"")
        (tmp_path / "token").write_text(admin.ask("invite", mesh="home")["token"])
        _, joined = at_terminal(guest, f"join-mesh {tmp_path / 'token'}", b"")
        members = guest.members("home")
        assert f"ipv4: {members['admin']['ipv4']}" in created
        assert f"ipv4: {members['guest']['ipv4']}" in joined
        status, created = at_terminal(admin, "new-mesh lab --ipv4 none", b"")
        assert (status, "ipv4" in created) == (0, False)
