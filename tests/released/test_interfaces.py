"""All interfaces of earlier releases still exist, because programs and people rely on them. New parts may be added."""

from __future__ import annotations

import subprocess
import sys
from functools import cache
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

import orjson
import pytest

from scenarios.runner import run_record
from scenarios.script.names import check_hosts
from scenarios.script.reading import parse as parse_script
from scenarios.searching import soaking
from smeg.answers.metrics.families import FAMILIES
from smeg.api.app import make_app
from smeg.api.daemon import Daemon
from smeg.compat.import_hook import present_names
from smeg.config.configuration import defaults, parse
from smeg.config.keys import KEYS
from smeg.config.variables import with_variables
from tests.released.comparing import holds
from tests.released.describing import commands, modules, of_token, plain
from tests.released.kept import RELEASES, each, newest_first, since
from tests.released.surface import own_attributes

# These take seconds. Processes that run other tests should not wait for them.


@cache
def commands_today() -> dict[str, Any]:
    return dict(commands())


@cache
def modules_today() -> dict[str, Any]:
    return dict(modules())


@cache
def openapi_today() -> dict[str, Any]:
    return make_app(Daemon(Path("/nowhere"), 1.0)).openapi()


def arguments(typed: list[dict[str, Any]]) -> tuple[int, float]:
    """The smallest and the largest number of arguments that a command takes, without its options."""
    words = [one for one in typed if not one["opts"]]
    most = sum(float("inf") if one["nargs"] < 0 else one["nargs"] for one in words)
    return sum(abs(one["nargs"]) for one in words if one["required"]), most


@pytest.mark.parametrize("command", sorted({command for _, command in each("commands")}))
def test_a_command_keeps_its_arguments_and_options(command: str) -> None:
    for kept in RELEASES.values():
        if command in kept["commands"]:
            check_command(commands_today()[command], kept["commands"][command])


def check_command(today: list[dict[str, Any]], before: list[dict[str, Any]]) -> None:
    (fewest, most), (fewest_before, most_before) = arguments(today), arguments(before)
    assert fewest <= fewest_before
    assert most >= most_before
    options = {name: one for one in today for name in one["opts"]}
    for one in before:
        for name in one["opts"]:
            assert (options[name]["flag"], options[name]["nargs"]) == (one["flag"], one["nargs"]), name
            assert options[name]["multiple"] >= one["multiple"], name
            assert set(options[name]["choices"]) >= set(one["choices"]), name
            assert one["choices"] or not options[name]["choices"], name
    required = {name for name, one in options.items() if one["required"]}
    assert required <= {name for one in before for name in one["opts"] if one["required"]}


def schema(of: dict[str, Any], part: dict[str, Any]) -> dict[str, Any]:
    """A part of an OpenAPI document, after following its references."""
    while "$ref" in part:
        part = of["components"]["schemas"][part["$ref"].rpartition("/")[2]]
    return part


def kinds(of: dict[str, Any], part: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """The alternatives in a schema, by type."""
    part = schema(of, part)
    return {found["type"]: found for one in part.get("anyOf", [part]) if "type" in (found := schema(of, one))}


def lacking(of: dict[str, Any], before: dict[str, Any], today: dict[str, Any], asked: bool, at: str) -> list[str]:
    """Everything that a program written for the schema `before` would miss in the schema `today`. `before` is from the
    OpenAPI document `of`.

    `asked` says whether the schema is a part of a request. Otherwise it is a part of an answer.
    """
    found = []
    now = kinds(openapi_today(), today)
    for kind, old in kinds(of, before).items():
        new = now.get(kind)
        if new is None:
            found += [f"{at}: {kind}"] if asked or not now else []
            continue
        if asked:
            found += [
                f"{at}: {value}" for value in set(old.get("enum", ())) - set(new.get("enum", old.get("enum", ())))
            ]
            found += [f"{at}.{name}: optional" for name in set(new.get("required", ())) - set(old.get("required", ()))]
        else:
            found += [f"{at}.{name}: always" for name in set(old.get("required", ())) - set(new.get("required", ()))]
        for name, inner in old.get("properties", {}).items():
            if name in new.get("properties", {}):
                found += lacking(of, inner, new["properties"][name], asked, f"{at}.{name}")
            else:
                found.append(f"{at}.{name}")
        if "items" in old:
            found += lacking(of, old["items"], new.get("items", {}), asked, f"{at}[]")
    return found


def content(part: dict[str, Any]) -> dict[str, dict[str, Any]]:
    return {kind: one.get("schema", {}) for kind, one in part.get("content", {}).items()}


@pytest.mark.parametrize("release", RELEASES)
def test_the_api_answers_on_each_path_as_it_did(release: int) -> None:
    document = RELEASES[release]["openapi"]
    operations = [(path, *operation) for path, found in document["paths"].items() for operation in found.items()]
    for path, method, before in operations:
        today = openapi_today()["paths"][path][method]
        old, new = ({(one["in"], one["name"]): one for one in part.get("parameters", ())} for part in (before, today))
        assert new.keys() >= old.keys(), path
        assert not [name for name, one in new.items() if one.get("required") and not old.get(name, {}).get("required")]
        missing = []
        for kind, one in content(before.get("requestBody", {})).items():
            missing += lacking(document, one, content(today["requestBody"])[kind], True, method)
        for status, answer in before["responses"].items():
            for kind, one in content(answer).items():
                missing += lacking(
                    document, one, content(today["responses"][status])[kind], False, f"{method} {status}"
                )
        assert not missing, path


@pytest.mark.parametrize("release", RELEASES)
def test_metrics_have_their_names_types_and_labels(release: int) -> None:
    today, before = (
        {family.name: [family.kind, list(family.labels)] for family in FAMILIES},
        RELEASES[release]["metrics"],
    )
    assert {name: today.get(name) for name in before} == before


OTHER_DEFAULTS = {
    release: {"restart_grace": 120.0} | ({"role": "auto"} if release == 1 else {}) for release in RELEASES
}
"""Defaults that have changed since each release, with their new values. `docs/guides/upgrade.md` explains the
consequences."""


@pytest.mark.parametrize(
    ("release", "text"), [(number, text) for number, kept in RELEASES.items() for text, _ in kept["configurations"]]
)
def test_a_configuration_keeps_its_meaning(release: int, text: str) -> None:
    before = dict(RELEASES[release]["configurations"])[text]
    today = plain(parse(text, "-", defaults("host", True, {})))
    differs = {name: today[name] for name in before if not holds(today[name], before[name])}
    assert differs.items() <= OTHER_DEFAULTS[release].items()


@pytest.mark.parametrize("release", since(4))
def test_variables_keep_their_names_and_meanings(release: int) -> None:
    recorded = RELEASES[release]["variables"]
    assert {key.name: key.variable for key in KEYS}.items() >= recorded["names"].items()
    for environ, before in recorded["meanings"]:
        today = plain(with_variables(defaults("host", True, {}), environ))
        differs = {name: today[name] for name in before if not holds(today[name], before[name])}
        assert differs.items() <= OTHER_DEFAULTS[release].items(), environ


@pytest.mark.parametrize("release", RELEASES)
def test_a_token_keeps_its_meaning(release: int) -> None:
    kept = RELEASES[release]
    for text, before in [*kept["tokens"], *kept.get("fleet", {}).get("tokens", ())]:
        assert of_token(text) == {"via": [], "ephemeral": False} | before


@pytest.mark.parametrize("release", newest_first())
def test_the_scripts_that_were_drawn_are_right(release: int) -> None:
    scripts = [parse_script(text, name) for name, text in RELEASES[release]["scripts"].items() if "drawn" in name]
    assert scripts
    for script in scripts:
        check_hosts(script, script.nodes)


@pytest.mark.parametrize("release", RELEASES)
def test_the_record_of_a_run_and_the_account_of_a_soak_can_be_read(release: int, tmp_path: Path) -> None:
    run, soak = RELEASES[release]["run"], RELEASES[release]["soak"]
    (tmp_path / "run.json").write_bytes(orjson.dumps(run))
    recorded = run_record.read(tmp_path / "run.json")
    assert (recorded.origin.nodes, recorded.origin.seed) == (4, 1)
    assert {held for _, _, held in recorded.verdicts} == {True}
    (tmp_path / soaking.STATE_FILE).write_bytes(orjson.dumps(soak))
    account = soaking.load(tmp_path, 1)
    assert account.scripts == soak["scripts"]
    soaking.save(account, tmp_path)
    assert orjson.loads((tmp_path / soaking.STATE_FILE).read_bytes()).keys() >= soak.keys()


REMOVED = frozenset(Path(__file__).with_name("removed_modules.txt").read_text().splitlines()[1:])


@pytest.mark.parametrize("release", RELEASES)
def test_each_module_of_a_release_can_be_imported_unless_it_is_listed_as_removed(release: int) -> None:
    modules = RELEASES[release]["modules"].keys()
    assert {module for module in modules if not can_be_imported(module)} == REMOVED & modules


@pytest.mark.slow_variations
@pytest.mark.parametrize("package", ["smeg", "actors", "scenarios"])
def test_a_moved_module_can_be_the_first_import_of_a_program(package: str) -> None:
    old = next(name for name in present_names() if name.startswith(f"{package}.") and ":" not in name)
    subprocess.run([sys.executable, "-c", f"import {old}"], check=True)


def test_each_old_name_leads_to_the_same_object_as_its_present_one() -> None:
    names = {old: present for old, present in present_names().items() if "." not in old.partition(":")[2]}
    for old in [name for name in names if name.endswith(":*")]:
        source = names.pop(old)
        earlier = (name.partition(":")[2] for name in names if name.startswith(f"{source}:"))
        names |= {
            old[:-1] + name: f"{source}:{name}" for name in (*dir(import_module(source)), *earlier) if name[0] != "_"
        }
    assert [old for old, present in names.items() if resolve_name(old) is not resolve_name(present)] == []


@pytest.mark.parametrize("file", ["ledger.py", "ledger/__init__.py", "former/__init__.py"])
def test_a_file_with_the_name_of_a_moved_module_is_reported(file: str, tmp_path: Path, monkeypatch) -> None:
    name = f"smeg.{file.split('/')[0].removesuffix('.py')}"
    (tmp_path / file).parent.mkdir(exist_ok=True)
    (tmp_path / file).touch()
    monkeypatch.setattr("smeg.__path__", [*import_module("smeg").__path__, str(tmp_path)])
    monkeypatch.delitem(sys.modules, name, raising=False)
    with pytest.raises(ImportError, match=f"{file} has the name of a module that has moved"):
        import_module(name)


def with_subclasses(cls: type) -> list[type]:
    return [cls, *(found for subclass in cls.__subclasses__() for found in with_subclasses(subclass))]


@pytest.mark.slow
def test_each_old_attribute_leads_to_a_present_one_and_hides_none() -> None:
    modules_today()  # Imports all subclasses.
    lines, wrong = present_names(), []
    for old, present in lines.items():
        if "." not in old.partition(":")[2]:
            continue
        path, _, name = old.rpartition(".")
        cls = resolve_name(path)
        assert path not in lines, f"{old}: the class has moved"
        if ":" in present:
            resolve_name(present)
        elif not any(present in own_attributes(base) for base in cls.__mro__):
            wrong.append(f"{old}: there is no {present}")
        relatives = {base for subclass in with_subclasses(cls) for base in subclass.__mro__}
        wrong += [f"{old}: hides that of {other.__name__}" for other in relatives if name in own_attributes(other)]
    assert wrong == []


def can_be_imported(module: str) -> bool:
    try:
        import_module(module)
    except ModuleNotFoundError:
        return False
    return True
