"""The examples of the Python API in docs/reference/api.md."""

import ast
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

_PAGE = Path(__file__).parents[2] / "docs/reference/api.md"
_SECTION = re.compile(r"^### (.+?)$(.+?)(?=^##|\Z)", re.MULTILINE | re.DOTALL)
_CODE = re.compile(r"^```python\n(.+?)^```$", re.MULTILINE | re.DOTALL)

_PYTHON_API = _PAGE.read_text().partition("\n## Python API\n")[2]

EXAMPLES = {title: "".join(_CODE.findall(text)) for title, text in _SECTION.findall(_PYTHON_API)}
"""The code of each example by its heading."""
NEEDS_DAEMON = "Asking the daemon"
"""The example that needs a running daemon with the default socket."""
NEEDS_HOSTS = "Hosts"


def promised() -> Iterator[tuple[str, str]]:
    """The functions and classes that the examples import, each with its module."""
    for text in EXAMPLES.values():
        for line in ast.parse(text).body:
            if isinstance(line, ast.ImportFrom) and line.module and line.module.startswith(("smeg", "scenarios")):
                yield from ((line.module, alias.name) for alias in line.names)


def write_examples(folder: Path) -> None:
    """Write each example as a module, which `make lint` gives to mypy."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    for title, code in EXAMPLES.items():
        (folder / f"{title.lower().replace(' ', '_')}.py").write_text(code)


if __name__ == "__main__":
    write_examples(_PAGE.parents[2] / "build/examples")
