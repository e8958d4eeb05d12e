"""Every link in the documentation works, every file, module and test that it names exists."""

import ast
import re
from functools import cache
from importlib.util import find_spec
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
FENCED = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)
LINK = re.compile(r"\]\(([^()\s]+)\)")
CODE = re.compile(r"`([^`\n]+)`")
FILE = re.compile(r"(?<![\w/*.-])[\w/*.-]+\.py\b")
MODULE = re.compile(r"(?<![\w./-])(?:smeg|actors|scenarios)(?:\.[a-z_]+)+")
PAGE = re.compile(r"\b(?:start|guides|reference|internals)/[a-z-]+\.md")
TEST = re.compile(r"test_\w+")

every_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)


def anchors(page: Path) -> set[str]:
    """The anchors of a page's headings, as GitHub makes them from the text."""
    headings = re.findall(r"^#+ (.+)$", FENCED.sub("", page.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).strip().replace(" ", "-") for heading in headings}


def exists(name: str) -> bool:
    """Whether there is a file of this name: from the top of the repository, or anywhere if no folder is named."""
    if "/" in name:
        return any(ROOT.glob(name))
    return any(any((ROOT / top).rglob(name)) for top in ("smeg", "actors", "scenarios", "tests"))


@cache
def text_of_all_tests() -> str:
    return "\n".join(file.read_text() for file in (ROOT / "tests").rglob("test_*.py"))


def story_of(folder: Path) -> str:
    return ast.get_docstring(ast.parse((folder / "__init__.py").read_text())) or ""


def is_module(name: str) -> bool:
    """Whether this is the name of a module, or of something in a module."""
    parent, _, last = name.rpartition(".")
    try:
        return find_spec(name) is not None
    except ModuleNotFoundError:
        return bool(parent) and hasattr(__import__(parent, fromlist=[last]), last)


@pytest.mark.parametrize("page", sorted({*PAGES, *ROOT.glob("*.md")}), ids=lambda page: page.name)
def test_every_link_leads_to_a_page_and_a_heading(page: Path) -> None:
    lost = []
    for link in LINK.findall(FENCED.sub("", page.read_text())):
        if "://" in link:
            continue
        path, _, anchor = link.partition("#")
        target = (page.parent / path).resolve() if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            lost.append(link)
    assert lost == []


@every_page
def test_every_file_module_and_test_that_is_named_exists(page: Path) -> None:
    text = page.read_text()
    code = "\n".join([*CODE.findall(FENCED.sub("", text)), *FENCED.findall(text)])
    missing = [name for name in FILE.findall(code) if not exists(name)]
    missing += [name for name in MODULE.findall(code) if not is_module(name)]
    named = {name for name in TEST.findall(code) if not exists(f"{name}.py")}
    missing += [name for name in sorted(named) if f"def {name}(" not in text_of_all_tests()]
    assert missing == []


@every_page
def test_no_list_is_wrapped_into_a_paragraph(page: Path) -> None:
    prose = FENCED.sub("", page.read_text())
    assert re.findall(r".*[.:] (?:\d\.|-) [A-Z].*", prose) == []


FOLDERS = sorted(path.parent for top in ("smeg", "actors", "scenarios") for path in (ROOT / top).rglob("__init__.py"))


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: str(folder.relative_to(ROOT)))
def test_every_file_that_the_story_of_a_folder_names_exists(folder: Path) -> None:
    named = FILE.findall(story_of(folder))
    assert [name for name in named if not (folder / name).exists() and not (ROOT / name).exists()] == []


@pytest.mark.slow
def test_every_page_that_the_code_names_exists() -> None:
    folders = (ROOT / top for top in ("smeg", "actors", "scenarios", "tests", "docs/examples"))
    files = [file for folder in folders for file in folder.rglob("*") if file.suffix in (".py", ".sh", ".yaml")]
    named = {
        (str(file.relative_to(ROOT)), page)
        for file in (*files, ROOT / "Makefile", ROOT / "Dockerfile")
        for page in PAGE.findall(file.read_text())
    }
    assert sorted((file, page) for file, page in named if not (ROOT / "docs" / page).exists()) == []


def test_every_page_is_in_the_menu_of_the_site_and_has_a_name_of_its_own() -> None:
    """`smeg-cli manual` finds a page by its name alone."""
    pages = sorted(str(page.relative_to(ROOT / "docs")) for page in (ROOT / "docs").rglob("*.md"))
    assert sorted(re.findall(r"\S+\.md", (ROOT / ".mkdocs.yml").read_text())) == pages
    assert len({Path(page).name for page in pages}) == len(pages)


def test_each_release_in_the_changelog_begins_with_the_upgrade() -> None:
    _, *later_releases, first_release = (ROOT / "CHANGELOG.md").read_text().split("\n## ")
    assert first_release.startswith("0.1.0 ")
    for release in later_releases:
        title = release.partition("\n")[0]
        assert re.findall(r"^### (.+)", release, re.MULTILINE)[0] == "Upgrading", title


def test_the_readme_repeats_only_figures_of_the_performance_page() -> None:
    number = r"\d[\d,]*(?:\.\d+)?"
    figure = re.compile(rf"{number}(?: (?:to|and) {number})? (?:%|(?:m?s|MiB|B/s|Mbit/s)\b)")
    section = (ROOT / "README.md").read_text().partition("\n## Performance\n")[2].partition("\n## ")[0]
    repeated = set(figure.findall(section))
    assert repeated
    assert repeated - set(figure.findall((ROOT / "docs/reference/performance.md").read_text())) == set()
