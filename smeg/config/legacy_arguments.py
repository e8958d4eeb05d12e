"""Keeps `Config(...)` compatible with the order of positional arguments in every earlier release.

Each release up to 1.3 had another order. The signature has that of release 1.2, and all later fields are
keyword-only. The orders agree in the first five arguments, and the types of the next two tell them apart:

| Release | Sixth argument | Seventh argument |
|---|---|---|
| 0.1 | `gossip_port`, a number | |
| 1.1 | `metered` | `gossip_port`, a number |
| 1.2 | `metered` | `public_endpoint`, a tuple |
| 1.3 | `metered` | `token_file`, a text |
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import wraps
from inspect import get_annotations
from typing import Any, TypeVar

T = TypeVar("T")

_RELEASE_0_1 = """
    state_dir runtime_dir name control_group role gossip_port gossip_address public_endpoint ip_discovery backend
    wireguard_program wireguard_port mtu forwarding keep_alive_wg heart_beat_interval suspect_after restart_grace
    repair_interval advertise_routes advertise advertise_defaults accept_defaults import_routes export_routes weight
    shards exit_probe dns_address dns_port dns_resolved pre_up post_up pre_down post_down hook_timeout metrics_listen
    log_level log_format meshes
"""
_RELEASE_1_1 = """
    state_dir runtime_dir name control_group role metered gossip_port gossip_address public_endpoint ip_discovery
    port_mapping backend wireguard_program wireguard_port mtu forwarding packet_filter preshared_keys keep_alive_wg
    heart_beat_interval suspect_after restart_grace repair_interval advertise_routes advertise advertise_defaults
    accept_defaults import_routes export_routes weight shards exit_probe dns_address dns_port dns_resolved dns_zone
    hosts_file pre_up post_up pre_down post_down hook_timeout metrics_listen log_level log_format meshes
"""
_RELEASE_1_3 = """
    state_dir runtime_dir name control_group role metered token_file public_endpoint ip_discovery port_mapping
    gossip_port gossip_address backend wireguard_program wireguard_port mtu forwarding packet_filter preshared_keys
    keep_alive_wg heart_beat_interval suspect_after restart_grace hide_after repair_interval advertise_routes advertise
    advertise_defaults accept_defaults import_routes export_routes weight shards exit_probe share exit_offer exit_use
    exit_or_direct exit_local_names alias services dns_address dns_port dns_resolved dns_zone hosts_file pre_up post_up
    pre_down post_down hook_timeout metrics_listen log_level log_format meshes exit shared token
"""


def _legacy_order(args: Sequence[object]) -> list[str] | None:
    """The field names for these positional arguments. None if they follow the present signature."""
    match args[5:7]:
        case [int(port), *_] if not isinstance(port, bool):
            return _RELEASE_0_1.split()
        case [_, int()]:
            return _RELEASE_1_1.split()
        case [_, str()]:
            return _RELEASE_1_3.split()
    return None


def accepts_legacy_arguments(cls: type[T]) -> type[T]:
    """Wrap the `__init__` of a configuration dataclass. The fields of a subclass follow those of `Config`."""
    original_init = cls.__init__

    @wraps(original_init)
    def init(self: T, /, *args: Any, **kwargs: Any) -> None:
        order = _legacy_order(args)
        if order is None:
            return original_init(self, *args, **kwargs)
        order += [name for name in get_annotations(cls) if name not in order]
        if len(args) > len(order):
            raise TypeError(f"{cls.__name__}() takes at most {len(order)} positional arguments")
        return original_init(self, **dict(zip(order, args, strict=False)), **kwargs)

    cls.__init__ = init  # type: ignore[method-assign, assignment]
    return cls
