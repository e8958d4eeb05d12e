"""Sets network sysctls, and restores their former values when they are no longer needed.

The former values are saved in the state folder, so that the next daemon knows which forwarding the host's owner had
enabled. They are valid only until the next boot, so a copy in /run takes over if the disk is full or the file damaged.

Before Linux 6.17, IPv6 forwarding has only a global sysctl, and any value but 0 enables it. The daemon *borrows* it by
writing 2, so that it can notice when the owner, or Docker, writes the usual 1.
"""

import errno
import os
import re
from collections.abc import Callable, Container, Iterable
from contextlib import suppress
from hashlib import blake2b
from pathlib import Path
from typing import NamedTuple

import msgspec
import orjson

from actors.host.layout import GLOBAL_FORWARDING
from smeg.edges.disk.files import PRIVATE_FILE, remove_file, write_file
from smeg.edges.disk.loader import load, remove, save
from smeg.edges.disk.state_files import SYSCTLS
from smeg.edges.system.daemon_user import TMPFS_FOLDER, is_daemon_user
from smeg.edges.system.interfaces import MESH_PREFIX, mesh_interfaces
from smeg.edges.system.sysctls import read_kernel_file
from smeg.errors import LocalError, Problem
from smeg.model.host_setup.host_plan import Sysctls
from smeg.model.tunnels.path_state import LOOPBACK_SYSCTLS
from smeg.problems.host import SLOW_RELAY
from smeg.problems.interfaces import NO_PERMISSION
from smeg.util.replacing import replace

FILE = SYSCTLS.name
_NET = Path("/proc/sys/net")
_BOOT_ID = "/proc/sys/kernel/random/boot_id"
_IPV6_FORWARDING = GLOBAL_FORWARDING[6]
_PER_INTERFACE = (
    "ipv4/conf/{}/forwarding",
    "ipv4/conf/{}/rp_filter",
    "ipv4/conf/{}/src_valid_mark",
    "ipv6/conf/{}/force_forwarding",
    "ipv6/conf/{}/accept_ra",
)
_FIXED_NAMES = (_IPV6_FORWARDING, *LOOPBACK_SYSCTLS)
_MANAGED_SYSCTL = re.compile("|".join(each.format("[^/]+") for each in (*_FIXED_NAMES, *_PER_INTERFACE)))
"""An allowlist for the names in the file, which a less privileged daemon may have written."""
_ON = "1"
_BORROWED = "2"
ChangeCallback = Callable[[str, str, str, bool], None]
"""Called with a sysctl's name, the old and the new value, and whether another process had overridden it."""


class SysctlManager:
    """Tracks the sysctls that smegmesh has changed, by their path below /proc/sys/net. `folder` is the state folder."""

    def __init__(self, folder: Path, changed: ChangeCallback) -> None:
        self._store = _Store(folder)
        self._on_change = changed
        self._originals = dict(self._store.saved.originals)
        self._has_borrowed = self._store.saved.has_borrowed
        self._last_wanted: Sysctls = {}
        self.damage = self._store.damage
        """Set if former values from this boot may have been lost."""

    @staticmethod
    def read(interfaces: Iterable[str]) -> dict[str, str]:
        """The present values for the host and these interfaces, if the kernel has them. A borrowed 2 reads as 1."""
        names = list(_FIXED_NAMES)
        for interface in ("all", "default", *interfaces):
            names += [template.format(interface) for template in _PER_INTERFACE]

        found: dict[str, str] = {}
        for name in names:
            if value := read_kernel_file(_NET / name):
                found[name] = value
        if found.get(_IPV6_FORWARDING) == _BORROWED:
            found[_IPV6_FORWARDING] = _ON
        return found

    def update_baseline(self, interfaces: Iterable[str]) -> Sysctls:
        """Note any changes by the host's owner, and return the values that the sysctls would have without smegmesh."""
        present = self.read(interfaces)
        self._adopt_owners_forwarding()
        return present | {name: value for name, value in self._originals.items() if name in present}

    def restore_all_except(self, wanted: Container[str]) -> Problem | None:
        """Restore the former value of every changed sysctl that is not in `wanted`."""
        self._adopt_owners_forwarding()
        try:
            for name in [each for each in reversed(self._originals) if each not in wanted]:
                self._write(name, self._originals[name], is_repair=False)
                if _is_ipv4_forwarding(name) and _forwards_all_ipv4():  # The owner has just turned it on.
                    self._write(name, _ON, is_repair=False)
                self._forget([name])
            self._save()
        except LocalError as error:
            return error.problem
        return None

    def ensure(self, wanted: Sysctls, permanent: Container[str]) -> Problem | None:
        """Set these values. Those in `permanent` will not be restored."""
        problems = []
        self._adopt_owners_forwarding()
        self._forget(name for name in self._originals if name in permanent)
        if _IPV6_FORWARDING in wanted and _IPV6_FORWARDING not in permanent:
            wanted = {**wanted, _IPV6_FORWARDING: _BORROWED}

        for name, value in wanted.items():
            try:
                if name not in permanent:
                    self._save_original(name, value)
                was_wanted_before = self._last_wanted.get(name) == value
                self._write(name, value, is_repair=was_wanted_before)
                if name == _IPV6_FORWARDING and value == _BORROWED:
                    self._has_borrowed = True
                    self._save()
            except LocalError as error:
                problems.append(_consequence(name, error.problem))
        self._last_wanted = wanted
        return problems[0] if problems else None

    def _adopt_owners_forwarding(self) -> None:
        """If the owner has enabled global forwarding since, never turn it off again. For IPv6, nor restore
        `accept_ra`, whose former value would cost the host its default route."""
        if _forwards_all_ipv4():
            self._forget(filter(_is_ipv4_forwarding, self._originals))
        if self._has_borrowed and read_kernel_file(_NET / _IPV6_FORWARDING) == _ON:
            self._forget(name for name in self._originals if name == _IPV6_FORWARDING or name.endswith("/accept_ra"))

    def _save_original(self, name: str, value: str) -> None:
        """Save the current value to disk, before it is changed to `value`. Raises `LocalError`."""
        present = read_kernel_file(_NET / name)
        if present not in ("", value):
            self._originals.setdefault(name, present)
            # The sysctls of a mesh interface vanish with it, so they are not saved, and a full disk cannot block them.
            if f"/{MESH_PREFIX}" not in name:
                self._save()

    def _write(self, name: str, value: str, is_repair: bool) -> None:
        """Set a sysctl, unless the kernel lacks it. `is_repair` is passed to the callback. Raises `LocalError`."""
        path = _NET / name
        present = read_kernel_file(path)
        if present in ("", value):
            return
        try:
            path.write_text(value)
        except FileNotFoundError:
            return  # The interface has just been removed.
        except OSError as error:
            message = f"cannot write {path}: {error.strerror}"
            remedy = "read_only" if error.errno == errno.EROFS else "root"
            raise NO_PERMISSION.error(message, remedy, setting=_container_option(name, value)) from error
        self._on_change(name, present, value, is_repair)

    def _forget(self, names: Iterable[str]) -> None:
        for name in list(names):
            del self._originals[name]
        if _IPV6_FORWARDING not in self._originals:
            self._has_borrowed = False

    def _save(self) -> None:
        persistent = {name: value for name, value in self._originals.items() if f"/{MESH_PREFIX}" not in name}
        self._store.save(_State(persistent, self._has_borrowed))


def _is_ipv4_forwarding(name: str) -> bool:
    return name.startswith("ipv4/") and name.endswith("/forwarding")


def _forwards_all_ipv4() -> bool:
    return read_kernel_file(_NET / GLOBAL_FORWARDING[4]) == _ON


class _State(NamedTuple):
    originals: dict[str, str]
    """The former values of the changed sysctls, in order of change."""
    has_borrowed: bool = False
    """Whether `_BORROWED` was written. A file from 1.3 lacks this, and then a 1 need not be the owner's."""


class _File(msgspec.Struct):
    boot: str
    former: dict[str, str]
    has_borrowed: bool = False


class _Store:
    """Keeps `_State` in two files: one in the state folder, and a copy in /run, which is read first."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        tmpfs_folder = TMPFS_FOLDER if is_daemon_user(os.geteuid()) else "/run"
        folder_hash = blake2b(bytes(folder), digest_size=8).hexdigest()
        self._tmpfs_file = Path(tmpfs_folder, f"smegmesh-{folder_hash}-{FILE}")

        saved, _ = load(self._tmpfs_file.parent, replace(SYSCTLS, name=self._tmpfs_file.name), _parse)
        damage = None
        if saved is None:
            saved, damage = load(folder, SYSCTLS, _parse)
        self.saved = saved or _State({})

        # Without a mesh interface, no earlier daemon's setup is in force, as after a boot. Then nothing was lost.
        self.damage = damage.problem if damage is not None and mesh_interfaces() else None
        self._needs_write = damage is not None and self.damage is None
        """Whether a damaged file, whose loss was harmless, is still to be replaced."""

    def save(self, state: _State) -> None:
        """Write to the state folder and to /run. If both fail, raises the `LocalError` about the state folder."""
        if state == self.saved and not self._needs_write:
            return
        if state.originals:
            contents = _File(read_kernel_file(_BOOT_ID), state.originals, state.has_borrowed)
            self._write_files(msgspec.json.encode(contents))
        else:
            remove(self._folder, SYSCTLS, _parse)
            self._remove_tmpfs_file()
        self.saved = state
        self._needs_write = False

    def _write_files(self, data: bytes) -> None:
        try:
            write_file(self._tmpfs_file, data, PRIVATE_FILE)
        except LocalError:
            save(self._folder, SYSCTLS, _parse, data)
            self._remove_tmpfs_file()  # An outdated copy would take precedence.
        else:
            with suppress(LocalError):  # The copy is enough until the next boot, after which neither is needed.
                save(self._folder, SYSCTLS, _parse, data)

    def _remove_tmpfs_file(self) -> None:
        # Where /run is read-only, even the removal of a missing file fails.
        if self._tmpfs_file.exists():
            remove_file(self._tmpfs_file)


def _parse(data: bytes) -> _State:
    """The state is empty if it is from another boot."""
    contents = msgspec.convert(orjson.loads(data), _File)
    if contents.boot != read_kernel_file(_BOOT_ID):
        return _State({})
    own = {name: value for name, value in contents.former.items() if _MANAGED_SYSCTL.fullmatch(name)}
    return _State(own, contents.has_borrowed)


def _consequence(name: str, failure: Problem) -> Problem:
    """The problem to report if this sysctl cannot be set."""
    if name in LOOPBACK_SYSCTLS:
        return SLOW_RELAY.caused_by(failure, "this host relays to members over TCP in userspace, which is slower")
    return failure


def _container_option(name: str, value: str) -> str:
    """The `--sysctl` value to suggest for a container. It uses `all`, because the mesh interface comes later."""
    family, _, _, setting = name.split("/")
    if name in LOOPBACK_SYSCTLS:  # With `all`, neighbours could reach the services on 127.0.0.1.
        return f"net.{family}.conf.lo.{setting}={value}"
    if setting.endswith("forwarding"):
        setting = "forwarding"
        value = _ON
    return f"net.{family}.conf.all.{setting}={value}"
