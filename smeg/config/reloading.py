"""Compares a configuration file that was read again with the configuration of the running daemon."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import fields

from msgspec import Struct

from smeg.config.configuration import Config
from smeg.config.keys import KEYS
from smeg.config.userspace import ineffective_keys, unused_keys
from smeg.util.replacing import replace


class Change(Struct, frozen=True):
    effective: Config
    """The configuration to run with: the new one, except that keys that need a restart keep their values."""
    at_once: tuple[str, ...]
    """Keys whose new values take effect now."""
    restart: tuple[str, ...]
    """Keys whose new values take effect only after a restart."""
    warnings: tuple[str, ...] = ()
    """A warning for each key that is set, but has no effect. Such a key is in neither list."""


def compare(running: Config, wanted: Config) -> Change:
    """Sort the keys that differ into those that apply at once, those that need a restart, and those without effect."""
    need_restart = {key.field for key in KEYS if key.restart}
    compared = (each.name for each in fields(Config) if each.compare)
    differing = {name for name in compared if getattr(running, name) != getattr(wanted, name)}
    effective = replace(wanted, **{field: getattr(running, field) for field in need_restart})

    overruled = overruled_keys({each.name: getattr(wanted, each.name) for each in fields(Config)})
    with_effect = differing - _fields([*unused_keys(wanted), *overruled])
    # A key that only the new backend uses waits for the restart that changes the backend.
    later = with_effect & (need_restart | _fields(unused_keys(running)))
    warnings = (*ineffective_keys(wanted), *overruled.values())
    return Change(effective, at_once=_key_names(with_effect - later), restart=_key_names(later), warnings=warnings)


def overruled_keys(values: Mapping[str, object]) -> dict[str, str]:
    """A warning for each key that is set, but has no effect because of another. `values` has fields of `Config`."""
    warnings = {}
    if values.get("metered") and values.get("role") == "peer":
        warnings["role"] = "role: has no effect, because a node with `metered: true` is a client"
    exit_options = {"exit_or_direct": "exitOrDirect", "exit_local_names": "exitLocalNames", "exit_except": "exitExcept"}
    for field, name in exit_options.items():
        if values.get(field) and not values.get("exit_use"):
            warnings[name] = f"{name}: has no effect without exitUse"
    return warnings


def _fields(key_names: Collection[str]) -> set[str]:
    return {key.field for key in KEYS if key.name in key_names}


def _key_names(config_fields: Iterable[str]) -> tuple[str, ...]:
    """The YAML names of these fields. Fields that are not in `KEYS`, such as `meshes`, keep their own names."""
    names = {key.field: key.name for key in KEYS}
    return tuple(sorted(names.get(field, field) for field in config_fields))
