"""Locates script files and the scenarios of the built-in library, and formats their paths for messages."""

import os
from pathlib import Path
from shlex import quote

LIBRARY = Path(__file__).parents[1] / "library"


def find(name: str) -> Path:
    """The path of a script. `name` is a file, or the name of a scenario in the library."""
    # Unlike `Path.exists`, `os.path.exists` raises nothing if a folder cannot be read or a name is too long.
    in_library = LIBRARY / f"{name}.yaml"
    return in_library if not os.path.exists(name) and os.path.exists(in_library) else Path(name)


def library() -> list[Path]:
    return sorted(LIBRARY.glob("*.yaml"))


def printable_path(path: str | Path) -> str:
    """A path as text. Bytes that are not UTF-8 are replaced."""
    return os.fsencode(path).decode("utf-8", "replace")


def again(script: str | Path, nodes: int, seed: int, world: str = "simulated", patience: float = 1.0) -> str:
    """The shell command that repeats a run. `script` is a file, or the name of a scenario in the library."""
    world_flag = f" --world {world}" if world != "simulated" else ""
    patience_flag = f" --patience {str(patience).removesuffix('.0')}" if patience != 1.0 else ""
    path = quote(printable_path(script))
    return f"smeg-scenario run {path} --nodes {nodes} --seed {seed}{world_flag}{patience_flag}"
