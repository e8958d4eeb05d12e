"""A node takes a name while an admin gives the same name to another machine."""

from pathlib import Path

import pytest

from smeg.errors import LocalError
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

pytestmark = pytest.mark.slow


def test_the_admin_is_refused_if_it_can_know_and_otherwise_the_node_is_told(tmp_path: Path) -> None:
    with daemon_factory() as make:
        admin, member = make(tmp_path / "admin"), make(tmp_path / "member")
        admin.start()
        member.start()
        form_mesh("home", admin, member)
        # The second name has to wait for its record.
        for name in ("first", "wiki"):
            admin.ask("rename", name=name)
        with pytest.raises(LocalError, match="wiki already resolves to"):
            admin.ask("add-name", mesh="home", name="wiki", target="member")

        member.stop()
        admin.ask("add-name", mesh="home", name="git", target=admin.ask("status")["node"])
        admin.stop()
        member.start()
        member.ask("rename", name="git")
        admin.start()
        wait_for("it is told", lambda: "name-given" in [note["code"] for note in member.ask("status")["notes"]], 30)
