"""Adapts the settings in a backup to another host, whose users, files and addresses are not those of the first."""

import grp
import os
import pwd
import socket
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Network, ip_address
from typing import Any

from msgspec import Struct

from smeg.config.declaration import COMMANDS, Key
from smeg.config.keys import FileConfig
from smeg.config.merging import Adapted
from smeg.edges.exit_setting import excepted_user_id
from smeg.model.routes.exit_choice import USER_PREFIX


class Origin(Struct, frozen=True):
    """The meaning that the numbers in the settings had on the host of the backup."""

    user_names: dict[int, str] = {}
    own_endpoints: tuple[str, ...] = ()
    """The addresses in `publicEndpoint` that were the host's own. Any others belong to a NAT router, which may stay."""

    def user_text(self, uid: int) -> str:
        return f"{USER_PREFIX}{self.user_names.get(uid, uid)}"

    def excepted_id(self, uid: int) -> int:
        """This host's id of a user who bypassed the exit node. Raises `ValueError` with the reason if there is none."""
        return excepted_user_id(self.user_name(uid), daemon_uid=None)

    def user_name(self, uid: int) -> str:
        """Raises `ValueError`."""
        if uid not in self.user_names:
            raise ValueError("the backup has only the user's id, which may be another user's here")
        return self.user_names[uid]


def describe_origin(config: FileConfig, excepted_users: Iterable[int]) -> Origin:
    names = {}
    for uid in (*excepted_users, *_configured_ids(config)):
        with suppress(KeyError):  # `restore` reports a user without a name.
            names[uid] = pwd.getpwuid(uid).pw_name
    return Origin(names, tuple(each.host for each in config.public_endpoint if _is_own_address(each.host)))


def _configured_ids(config: FileConfig) -> Iterator[int]:
    yield from (each for each in config.socks_users if isinstance(each, int))
    yield from (uid for each in config.exit_except if (uid := _numeric_user(each)) is not None)


def _numeric_user(exception: str) -> int | None:
    text = exception.removeprefix(USER_PREFIX)
    return int(text) if text.isascii() and text.isdigit() else None


class Adapter(Struct, frozen=True):
    origin: Origin
    mesh_networks: Collection[IPv4Network | IPv6Network]
    """This host gets its addresses in them when the daemon starts."""

    def adapt(self, key: Key, value: Any) -> Adapted:
        if key.type is COMMANDS and value:
            return Adapted((), "a hook runs commands, so check it first")
        kept = []
        reasons = []
        for item in value if key.max_values else [value]:
            try:
                kept.append(self._item(key.field, item))
            except ValueError as error:
                reasons.append(str(error))
        if key.max_values or reasons:
            return Adapted(tuple(kept), "; ".join(reasons))
        return Adapted(kept[0])

    def _item(self, field: str, item: Any) -> Any:
        """Raises `ValueError` with the reason why it does not apply here."""
        match field:
            case "state_dir" | "runtime_dir" | "token_file" | "hosts_file" | "wireguard_program":
                if os.path.isabs(item) and not os.path.exists(item):
                    raise ValueError(f"this host has no {item}")
            case "gossip_address" | "dns_address" if item != "*":
                self._require_address(str(item))
            case "metrics_listen":
                self._require_address(item.host)
            case "public_endpoint" if item.host in self.origin.own_endpoints:
                self._require_address(item.host)
            case "control_group" if item:
                _require_group(item)
            case "socks_users" if isinstance(item, int):
                return _user_id(self.origin.user_name(item))
            case "exit_except" if item.startswith(USER_PREFIX):
                return self._excepted_user(item)
        return item

    def _require_address(self, text: str) -> None:
        address = ip_address(text)
        is_in_mesh = any(address in network for network in self.mesh_networks)
        if not (is_in_mesh or address.is_unspecified or _is_own_address(text)):
            raise ValueError(f"this host has no address {text}")

    def _excepted_user(self, exception: str) -> str:
        uid = _numeric_user(exception)
        text = exception if uid is None else self.origin.user_text(uid)
        try:
            name = text.removeprefix(USER_PREFIX) if uid is None else self.origin.user_name(uid)
            excepted_user_id(name, daemon_uid=None)
        except ValueError as error:
            raise ValueError(f"{text}: {error}") from None
        return text


def _user_id(name: str) -> int:
    try:
        return pwd.getpwnam(name).pw_uid
    except KeyError:
        raise ValueError(f"this host has no user {name}") from None


def _require_group(name: str) -> None:
    try:
        grp.getgrnam(name)
    except KeyError:
        raise ValueError(f"this host has no group {name}") from None


def _is_own_address(text: str) -> bool:
    """False for a DNS name."""
    try:
        family = socket.AF_INET6 if ip_address(text).version == 6 else socket.AF_INET
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.bind((text, 0))
    except ValueError, OSError:
        return False
    return True
