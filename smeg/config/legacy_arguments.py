"""Lets `Config` take positional arguments in the order of any release.

Each release up to the fourth had another order. The signature has that of release 3, and all later fields are
keyword-only. The orders agree in the first five arguments, and the types of the next two tell them apart:

| Release | Sixth argument | Seventh argument |
|---|---|---|
| 1 | `gossip_port`, a number | |
| 2 | `metered` | `gossip_port`, a number |
| 3 | `metered` | `public_endpoint`, a tuple |
| 4 | `metered` | `token_file`, a text |
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import wraps
from inspect import get_annotations
from typing import Any, TypeVar

T = TypeVar("T")

_RELEASE_1 = """
    state_dir runtime_dir name control_group role gossip_port gossip_address public_endpoint ip_discovery backend
    wireguard_program wireguard_port mtu forwarding keep_alive_wg heart_beat_interval suspect_after restart_grace
    repair_interval advertise_routes advertise advertise_defaults accept_defaults import_routes export_routes weight
    shards exit_probe dns_address dns_port dns_resolved pre_up post_up pre_down post_down hook_timeout metrics_listen
    log_level log_format meshes
"""
_RELEASE_2 = """
    state_dir runtime_dir name control_group role metered gossip_port gossip_address public_endpoint ip_discovery
    port_mapping backend wireguard_program wireguard_port mtu forwarding packet_filter preshared_keys keep_alive_wg
    heart_beat_interval suspect_after restart_grace repair_interval advertise_routes advertise advertise_defaults
    accept_defaults import_routes export_routes weight shards exit_probe dns_address dns_port dns_resolved dns_zone
    hosts_file pre_up post_up pre_down post_down hook_timeout metrics_listen log_level log_format meshes
"""
_RELEASE_4 = """
    state_dir runtime_dir name control_group role metered token_file public_endpoint ip_discovery port_mapping
    gossip_port gossip_address backend wireguard_program wireguard_port mtu forwarding packet_filter preshared_keys
    keep_alive_wg heart_beat_interval suspect_after restart_grace hide_after repair_interval advertise_routes advertise
    advertise_defaults accept_defaults import_routes export_routes weight shards exit_probe share exit_offer exit_use
    exit_or_direct exit_local_names alias services dns_address dns_port dns_resolved dns_zone hosts_file pre_up post_up
    pre_down post_down hook_timeout metrics_listen log_level log_format meshes exit shared token
"""


def _former_order(values: Sequence[object]) -> list[str] | None:
    """The names of these positional arguments. None if they are in the order of the signature."""
    match values[5:7]:
        case [int(port), *_] if not isinstance(port, bool):
            return _RELEASE_1.split()
        case [_, int()]:
            return _RELEASE_2.split()
        case [_, str()]:
            return _RELEASE_4.split()
    return None


def accepts_legacy_arguments(kind: type[T]) -> type[T]:
    """A decorator for the dataclasses of the configuration. The fields of a subclass follow those of `Config`."""
    by_signature = kind.__init__

    @wraps(by_signature)
    def by_any_order(self: T, /, *values: Any, **named: Any) -> None:
        order = _former_order(values)
        if order is None:
            return by_signature(self, *values, **named)
        order += [name for name in get_annotations(kind) if name not in order]
        if len(values) > len(order):
            raise TypeError(f"{kind.__name__}() takes at most {len(order)} positional arguments")
        return by_signature(self, **dict(zip(order, values, strict=False)), **named)

    kind.__init__ = by_any_order  # type: ignore[method-assign, assignment]
    return kind
