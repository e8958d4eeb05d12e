"""Stores what `smeg-sso setup` was given, and names the service's files."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

import msgspec

from smeg.errors import LocalError
from smeg.util.default_paths import SSO_CONFIG_FOLDER, SSO_POLICY, SSO_SETTINGS, SSO_STATE_FOLDER

CALLBACK_PATH = "/callback"


class Folders(NamedTuple):
    config: Path = SSO_CONFIG_FOLDER
    state: Path = SSO_STATE_FOLDER

    @property
    def settings(self) -> Path:
        return self.config / SSO_SETTINGS

    @property
    def policy(self) -> Path:
        return self.config / SSO_POLICY

    @property
    def people(self) -> Path:
        return self.state / "people"


@dataclass(frozen=True, slots=True)
class Settings:
    url: str
    """The service's public origin."""
    mesh: str
    """The id of the mesh."""
    socket: str
    issuer: str
    client_id: str
    client_secret: str = field(repr=False)
    port: int
    scope: str = ""
    """Empty if it follows from the provider's metadata."""
    certificate: str | None = None
    """None behind a reverse proxy. The service then listens only on loopback."""
    key: str | None = None

    @property
    def redirect_uri(self) -> str:
        return self.url + CALLBACK_PATH


def load_settings(file: Path) -> Settings:
    try:
        return msgspec.json.decode(file.read_bytes(), type=Settings)
    except (OSError, ValueError) as error:
        hint = "run this as root" if isinstance(error, PermissionError) else "run `smeg-sso setup`"
        raise LocalError("not-set-up", f"cannot read {file}: {error}", hint) from error
