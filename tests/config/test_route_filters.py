"""`all`, `none` and the empty list in `importRoutes` and `exportRoutes`."""

from ipaddress import ip_network
from pathlib import Path

import pytest

from actors.node.config_file import ConfigFile
from smeg.client.configuring import check_config_text
from smeg.config.configuration import parse
from smeg.config.empty_filters import empty_filter_problems
from smeg.config.writing import commented_template
from smeg.errors import LocalError

NETWORKS = [ip_network("192.168.7.0/24"), ip_network("2001:db8::/48")]


def config_file(folder: Path, text: str, **variables: str) -> ConfigFile:
    (folder / "node.yaml").write_text(f"runtimeDir: /run/test\n{text}\n")
    return ConfigFile(folder / "node.yaml", folder / "state", environ={"HOME": str(folder), **variables})


@pytest.mark.parametrize(("key", "direction"), [("importRoutes", "imports"), ("exportRoutes", "exports")])
def test_none_and_all_decide_both_families_also_for_one_mesh(key: str, direction: str) -> None:
    policy = parse(f"{key}: none\nmeshes: {{lab: {{{key}: all}}}}", "file").routes
    for mesh, passes in (("home", False), ("lab", True)):
        permits = getattr(policy.of("a" * 26, mesh), direction).permits
        assert [permits(network) for network in NETWORKS] == [passes, passes]


@pytest.mark.parametrize(
    ("text", "variables", "origin", "path"),
    [
        ("importRoutes: []", {}, "node.yaml:2", "importRoutes"),
        ("exportRoutes: [\n  # 10.0.0.0/8\n]", {}, "node.yaml:2", "exportRoutes"),
        ("meshes:\n  lab:\n    importRoutes: [ ]", {}, "node.yaml:4", "meshes.lab.importRoutes"),
        ("importRoutes: none", {"SMEG_IMPORT_ROUTES": "[]"}, "SMEG_IMPORT_ROUTES", "importRoutes"),
        ("", {"SMEG_EXPORT_ROUTES": ","}, "SMEG_EXPORT_ROUTES", "exportRoutes"),
        ("", {"SMEG_MESHES": "{lab: {exportRoutes: []}}"}, "SMEG_MESHES", "meshes.lab.exportRoutes"),
    ],
)
def test_an_empty_list_is_reported_after_a_start_and_refused_otherwise(
    tmp_path: Path, text: str, variables: dict[str, str], origin: str, path: str
) -> None:
    file = config_file(tmp_path, text, **variables)
    config = file.read()
    policy = config.routes.of("a" * 26, "lab")
    assert all(policy.imports.permits(network) and policy.exports.permits(network) for network in NETWORKS)
    assert [problem.message.split()[0] for problem in empty_filter_problems(config)] == [path]
    for refusing in (file.reload, file.check):
        with pytest.raises(LocalError, match=f"{origin}: {path}: is an empty list"):
            refusing()


def test_config_check_refuses_an_empty_list() -> None:
    with pytest.raises(LocalError, match="file:2: importRoutes: is an empty list"):
        check_config_text("mtu: 1400\nimportRoutes: []", "file")


@pytest.mark.parametrize("value", ["", '""', "~", "null", "{}", "[[]]", '[""]', "\n  -"])
def test_other_empty_values_are_mistakes(value: str) -> None:
    with pytest.raises(LocalError, match="importRoutes"):
        parse(f"importRoutes: {value}", "file")


def test_an_empty_list_that_a_variable_overrides_does_no_harm(tmp_path: Path) -> None:
    config = config_file(tmp_path, "importRoutes: []", SMEG_IMPORT_ROUTES="none").reload()
    assert empty_filter_problems(config) == []


def test_the_default_is_written_as_all_and_passes_the_check() -> None:
    text = commented_template(parse("", "file")).replace("#importRoutes: all", "importRoutes: all")
    assert "\nimportRoutes: all\n" in text
    assert check_config_text(text, "file")["notes"] == []
