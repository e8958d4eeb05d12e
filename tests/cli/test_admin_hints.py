"""The hints for somebody whose admin is lost lead to the way back, and never to the removal of the whole mesh."""

import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

pytestmark = pytest.mark.slow


def says(daemon, typed):
    return CliRunner().invoke(main, ["--socket", str(daemon.socket), *typed.split()]).output


def test_a_member_replaces_the_admin_that_has_admitted_it(tmp_path):
    with daemon_factory() as make:
        laptop, web = make(tmp_path / "laptop"), make(tmp_path / "web")
        laptop.launch()
        web.start()
        wait_for("the laptop answers", laptop.answers, 20)
        form_mesh("home", laptop, web)
        root = next(laptop.state.glob("meshes/*/root.key")).read_text().strip()
        assert "recover" not in says(web, "invite") + says(web, "rules edit")
        laptop.kill9()
        wait_for("a command names the way back", lambda: "smeg-cli recover" in says(web, "invite"), 30)
        assert "laptop is offline" in says(web, "rules edit")

        web.ask("admin-add", mesh="home", node="web", root=root)
        evicted = says(web, "evict laptop --yes")
        assert "still members: web" in evicted
        assert "--with-admitted" not in evicted
