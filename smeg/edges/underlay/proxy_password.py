"""Stores the password of the HTTP proxy in the state folder, because all users can read the configuration."""

from pathlib import Path
from urllib.parse import quote, unquote

from smeg.edges.disk.files import ensure_private_folder
from smeg.edges.disk.loader import load, remove, save, single_line
from smeg.edges.disk.state_files import PROXY_PASSWORD
from smeg.edges.system.daemon_user import as_owner
from smeg.model.storage.damage import Damage


def password_damage(folder: Path) -> Damage | None:
    return load(folder, PROXY_PASSWORD, _parse)[1]


def saved_password(folder: Path) -> str:
    """Empty if there is none, or if the file is damaged, which the daemon reports."""
    return as_owner(folder, lambda: load(folder, PROXY_PASSWORD, _parse)[0] or "", str)


def save_password(folder: Path, password: str) -> bool:
    """Returns whether it has changed. Raises `LocalError`."""

    def write() -> bool:
        if load(folder, PROXY_PASSWORD, _parse) == (password or None, None):
            return False
        ensure_private_folder(folder)
        if password:
            save(folder, PROXY_PASSWORD, _parse, f"password={quote(password)}\n".encode())
        else:
            remove(folder, PROXY_PASSWORD, _parse)
        return True

    return as_owner(folder, write, bool)


def _parse(data: bytes) -> str:
    key, _, password = single_line(data).strip().partition("=")
    if key != "password":
        raise ValueError("it contains no password")
    return unquote(password)
