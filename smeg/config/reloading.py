"""Compares a configuration file that was read again with the configuration of the running daemon."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import fields

from msgspec import Struct

from smeg.config.configuration import Config
from smeg.config.keys import KEYS
from smeg.replacing import replace


class Change(Struct, frozen=True):
    effective: Config
    """The configuration to run with: the new one, except that keys that need a restart keep their values."""
    at_once: tuple[str, ...]
    """Keys whose new values take effect now."""
    restart: tuple[str, ...]
    """Keys whose new values take effect only after a restart."""


def compare(running: Config, wanted: Config) -> Change:
    need_restart = {key.field for key in KEYS if key.restart}
    compared = (each.name for each in fields(Config) if each.compare)
    differing = {name for name in compared if getattr(running, name) != getattr(wanted, name)}
    effective = replace(wanted, **{field: getattr(running, field) for field in need_restart})
    return Change(effective, _key_names(differing - need_restart), _key_names(differing & need_restart))


def _key_names(config_fields: Iterable[str]) -> tuple[str, ...]:
    """The YAML names of these fields. Fields that are not in `KEYS`, such as `meshes`, keep their own names."""
    names = {key.field: key.name for key in KEYS}
    return tuple(sorted(names.get(field, field) for field in config_fields))
