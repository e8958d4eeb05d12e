"""Lists the third-party software bundled in a release, and collects its licence texts."""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

from click import ClickException

from smeg.edges.packaging.folder import site_packages
from smeg.edges.packaging.tools import Tools

_LICENCE_FILE = re.compile(r"licen[sc]e|copying|notice", re.IGNORECASE)
_PUBLIC_DOMAIN = "blessing"
"""SPDX's name for the terms of SQLite, which has no licence."""
_UNKNOWN_LICENCE = "see its text"


@dataclass(frozen=True)
class Component:
    name: str
    version: str
    origin: str
    licence: str
    texts: list[Path]


def conda_components(environment: Path, bundled: set[str]) -> Iterator[Component]:
    """The conda packages that contain any of the `bundled` paths."""
    records = [json.loads(file.read_text()) for file in sorted(environment.glob("conda-meta/*.json"))]
    folders = {record["name"]: Path(record["extracted_package_dir"]) for record in records}
    for record in records:
        if bundled.intersection(record["files"]):
            texts = sorted(file for file in folders[record["name"]].glob("*/licenses/**/*") if file.is_file())
            if record["license"].startswith("GPL-3.0"):
                # GCC's libraries come only with their exception to the GPL. readline has the text of the GPL itself.
                texts.append(folders["readline"] / "info/licenses/COPYING")
            yield Component(record["name"], record["version"], "conda-forge", record["license"], texts)


def python_components(folder: Path) -> Iterator[Component]:
    for record in sorted(site_packages(folder).glob("*.dist-info")):
        package = metadata.Distribution.at(record)
        names = [name for key in ("License-Expression", "License") for name in package.metadata.get_all(key, [])]
        classifiers = package.metadata.get_all("Classifier", [])
        names += [each.rpartition(" :: ")[2] for each in classifiers if each.startswith("License ::")]
        licence = next((name for name in names if "\n" not in name), _UNKNOWN_LICENCE)
        files = sorted(file for file in record.rglob("*") if file.is_file())
        texts = [file for file in files if _LICENCE_FILE.search(str(file.relative_to(record)))]
        yield Component(package.name, package.version, "PyPI", licence, texts)


def go_components(tools: Tools, program: str, *others: str) -> Iterator[Component]:
    """The modules of a program, and Go's own library, which is a part of every program."""
    go_version, go_root = tools.go("env", "GOVERSION", "GOROOT").splitlines()
    yield Component("go", go_version.removeprefix("go"), "Go module", "BSD-3-Clause", [Path(go_root, "LICENSE")])
    template = "{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}"
    listed = tools.go("list", "-buildvcs=false", "-deps", "-f", template, program, *others)
    for line in sorted(set(listed.splitlines())):
        name, version, folder = line.split(" ", 2)
        yield Component(name, version, "Go module", _UNKNOWN_LICENCE, sorted(Path(folder).glob("LICENSE*")))


def write(folder: Path, parts: Iterable[Component]) -> None:
    """Write the texts and an index into `folder/licences`. Raises `ClickException` if a text is missing."""
    target = folder / "licences"
    target.mkdir()
    lines = ["# Software of others in this folder", "", "| Name | Version | From | Licence |", "|---|---|---|---|"]
    for part in parts:
        if part.texts:
            texts = (f"==> {file.name} <==\n\n".encode() + file.read_bytes() for file in part.texts)
            (target / f"{part.name.replace('/', '-')}.txt").write_bytes(b"\n\n".join(texts))
        elif part.licence != _PUBLIC_DOMAIN:
            raise ClickException(f"{part.name} {part.version} comes without the text of its licence")
        lines.append(f"| {part.name} | {part.version} | {part.origin} | {part.licence} |")
    (target / "README.md").write_text("\n".join(lines) + "\n")
