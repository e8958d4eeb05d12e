"""State folders as JSON: the content of each file as hexadecimal text, by its path."""

from collections.abc import Mapping
from pathlib import Path


def get_state(folder: Path) -> dict[str, str]:
    """Record a state folder."""
    return {
        str(path.relative_to(folder)): path.read_bytes().hex()
        for path in sorted(folder.rglob("*"))
        if path.is_file() and path.name != "lock"
    }


def put_state(state: Mapping[str, str], folder: Path) -> None:
    """Restore a recorded state folder."""
    folder.mkdir(mode=0o700)
    for relative, content in state.items():
        path = folder / relative
        for parent in reversed(path.relative_to(folder).parents[:-1]):
            (folder / parent).mkdir(mode=0o700, exist_ok=True)
        path.write_bytes(bytes.fromhex(content))
        path.chmod(0o600)
