"""Remarks on a configuration: which mesh its settings are for, and warnings about settings that are for no mesh, are
overridden, or show metrics to everybody."""

import pytest

from smeg.config.configuration import parse
from smeg.config.lint import lint

ID = "eiehhxu3aihogwyahn6p5ix6y3k6jnfy"
MESHES = {ID: "home", "z3fa4xodguhdlnwieuiirowpevefy7vh": "office"}


@pytest.mark.parametrize("name", ["home", "Home", ID, ID.upper(), ID[:12], ID[:20]])
def test_a_mesh_is_matched_by_its_name_its_id_or_its_short_id(name: str) -> None:
    text = f"advertiseRoutes: true\nmeshes:\n  {name}: {{advertiseRoutes: false, postUp: /bin/true}}\n"
    config = parse(text, "file")
    assert not config.routes.of(ID, "home").bridge
    assert config.hooks.of(ID, "home").commands
    assert config.routes.of("another", "office").bridge
    assert lint(text, "file", MESHES) == []


def test_settings_for_an_unknown_mesh_get_a_remark_with_a_suggestion() -> None:
    text = "mtu: 1400\nmeshes:\n  home: {acceptDefaults: true}\n  ofice: {acceptDefaults: true}\n  eiehh: {}\n"
    first, second = lint(text, "file", MESHES)
    assert first.startswith("file:4: meshes.ofice: this node is in no mesh with this name or id (did you mean office?)")
    assert second.startswith("file:5: meshes.eiehh: this node is in no mesh")
    assert lint(text, "file", None) == []


@pytest.mark.parametrize("endpoint", ["0.0.0.0:9478", '"*:9478"', '"[::]:9478"'])
def test_metrics_on_every_address_get_a_remark(endpoint: str) -> None:
    (note,) = lint(f"metricsListen: {endpoint}", "file", None)
    assert note.startswith("file:1: metricsListen: every address of this host serves the metrics")


def test_a_role_that_metered_overrides_gets_a_remark() -> None:
    (note,) = lint("metered: true\nrole: peer", "file", None)
    assert note == "file:2: role: has no effect, because a node with `metered: true` is a client"
    assert lint("metered: true\nrole: client", "file", None) == []
