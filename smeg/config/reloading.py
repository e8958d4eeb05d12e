"""Compares a configuration file that was read again with the configuration of the running daemon.

Some keys take effect at once, and others only after a restart.
"""

from __future__ import annotations

from dataclasses import dataclass, fields, replace

from smeg.config.configuration import Config
from smeg.config.keys import KEYS, MESHES

EXIT = "exit"
"""The field with the switch of `smeg-cli exit`, which is no key of the file."""
SHARED = "shared"
"""The field with the networks of `smeg-cli share`."""


@dataclass(frozen=True, slots=True)
class Change:
    effective: Config
    """The daemon's configuration from now on: that of the file, except for keys that need a restart."""
    at_once: tuple[str, ...]
    """Keys whose new values take effect now."""
    restart: tuple[str, ...]
    """Keys whose new values take effect only after a restart."""

    def affects(self, *names: str) -> bool:
        """Whether any of these keys gets a new value now."""
        return not set(names).isdisjoint(self.at_once)


def compare(running: Config, wanted: Config) -> Change:
    """`running` is the daemon's present configuration, `wanted` is the one in its file."""
    need_restart = {key.field: key.name for key in KEYS if key.restart}
    names = {**{key.field: key.name for key in KEYS}, MESHES: MESHES, EXIT: EXIT, SHARED: SHARED}
    differ = [each.name for each in fields(Config) if getattr(running, each.name) != getattr(wanted, each.name)]
    effective = replace(wanted, **{name: getattr(running, name) for name in need_restart})
    return Change(
        effective,
        tuple(sorted(names[name] for name in differ if name not in need_restart)),
        tuple(sorted(need_restart[name] for name in differ if name in need_restart)),
    )
