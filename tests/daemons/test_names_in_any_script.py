"""Nodes, meshes and aliases can have names in any script."""

from __future__ import annotations

import subprocess
from pathlib import Path

from tests.loopback import PROGRAMS, daemon_factory, form_mesh
from tests.nodes import wait_for


def test_a_mesh_and_its_nodes_have_names_in_any_script(tmp_path: Path) -> None:
    with daemon_factory() as make:
        one, two = make(tmp_path / "one", name="Zürich"), make(tmp_path / "two", name="Москва")
        for daemon in (one, two):
            daemon.start()
        form_mesh("Büro", one, two)
        wait_for("both are members", lambda: len(one.members("büro")) == 2, 20)
        assert set(one.members("büro")) == {"xn--zrich-kva", "xn--80adxhks"}
        one.does("put-alias", "Büro", "Küche")
        assert one.ask("why", destination="ZÜRICH")["reached"]
        argv = [PROGRAMS / "smeg-cli", "--socket", one.socket, "members", "büro"]
        shown = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
        assert "zürich" in shown
        assert "москва" in shown
        assert "xn--" not in shown
        wait_for("the alias is known", lambda: two.ask("why", destination="küche")["reached"], 20)
