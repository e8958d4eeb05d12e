"""Remarks on a configuration: which mesh its settings are for, and warnings about settings that are for no mesh, are
overridden, or show metrics to everybody."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from smeg.config.configuration import parse
from smeg.config.remarks import remarks
from tests.loopback import PROGRAMS, Daemon, daemon_factory

ID = "eiehhxu3aihogwyahn6p5ix6y3k6jnfy"
MESHES = {ID: "home", "z3fa4xodguhdlnwieuiirowpevefy7vh": "office"}


@pytest.mark.parametrize("name", ["home", "Home", ID, ID.upper(), ID[:12], ID[:20]])
def test_a_mesh_is_matched_by_its_name_its_id_or_its_short_id(name: str) -> None:
    text = f"advertiseRoutes: true\nmeshes:\n  {name}: {{advertiseRoutes: false, postUp: /bin/true}}\n"
    config = parse(text, "file")
    assert not config.routes.of(ID, "home").bridge
    assert config.hooks.of(ID, "home").commands
    assert config.routes.of("another", "office").bridge
    assert remarks(text, "file", MESHES) == []


def test_settings_for_an_unknown_mesh_get_a_remark_with_a_suggestion() -> None:
    text = "mtu: 1400\nmeshes:\n  home: {acceptDefaults: true}\n  ofice: {acceptDefaults: true}\n  eiehh: {}\n"
    first, second = remarks(text, "file", MESHES)
    assert first.startswith("file:4: meshes.ofice: this node is in no mesh with this name or id (did you mean office?)")
    assert second.startswith("file:5: meshes.eiehh: this node is in no mesh")
    assert remarks(text, "file", None) == []


@pytest.mark.parametrize("endpoint", ["0.0.0.0:9478", '"*:9478"', '"[::]:9478"'])
def test_metrics_on_every_address_get_a_remark(endpoint: str) -> None:
    (note,) = remarks(f"metricsListen: {endpoint}", "file", None)
    assert note.startswith("file:1: metricsListen: every address of this host serves the metrics")


def test_a_role_that_metered_overrides_gets_a_remark() -> None:
    (note,) = remarks("metered: true\nrole: peer", "file", None)
    assert note == "file:2: role: has no effect, because a node with `metered: true` is a client"
    assert remarks("metered: true\nrole: client", "file", None) == []


def test_the_command_the_daemon_and_a_reload_give_the_same_remark(tmp_path: Path) -> None:
    with daemon_factory() as make:
        daemon: Daemon = make(tmp_path / "d")
        daemon.start()
        daemon.ask("new-mesh", name="paris")
        file = tmp_path / "node.yaml"
        file.write_text(f"runtimeDir: {daemon.socket.parent}\nmeshes:\n  pariss: {{acceptDefaults: true}}\n")
        remark = "node.yaml:3: meshes.pariss: this node is in no mesh with this name or id (did you mean paris?)"
        checked = CliRunner().invoke(main, ["config", "check", str(file), "--socket", str(daemon.socket)])
        assert (checked.exit_code, remark in checked.stderr) == (0, True)
        argv = [PROGRAMS / "smeg-node", "--check", "--config", file]
        assert remark in subprocess.run(argv, capture_output=True, text=True, check=True).stderr
        daemon.config.write_text(f"{daemon.config.read_text()}{file.read_text().partition(chr(10))[2]}")
        daemon.does("reload")
        assert "settings for a mesh that this node is not in" in daemon.log()
