"""Reads the files of /proc and /sys, and changes the kernel's network settings."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from smeg.errors import LocalError
from smeg.model.forwarding import Forwarding, Setting

CONF = Path("/proc/sys/net/ipv6/conf")
_IPV4 = Path("/proc/sys/net/ipv4")
_DEFAULT_EPHEMERAL_PORT = 32768
_ALSO_AS_ROUTER = "2"


def read_kernel_file(path: Path | str) -> str:
    """Empty if the kernel does not have the file."""
    try:
        return Path(path).read_text().strip()
    except OSError:
        return ""


def read_forwarding(interface: str) -> Forwarding:
    """Whether forwarding is on for the host and for an interface."""
    forced = read_kernel_file(CONF / interface / "force_forwarding")
    return Forwarding(read_kernel_file(CONF / "all" / "forwarding") == "1", forced == "1" if forced else None)


def turn_on(setting: Setting, interface: str) -> None:
    """Raises `LocalError` with code `no-permission` if the settings cannot be written."""
    match setting:
        case Setting.INTERFACE:
            _write(CONF / interface / "force_forwarding", "1")
        case Setting.HOST:
            # A host that forwards packets ignores router advertisements by default, and would lose a default route that
            # it has from one. The value 2 makes it still accept them.
            for folder in sorted(CONF.iterdir()):
                if read_kernel_file(folder / "accept_ra") == "1":
                    _write(folder / "accept_ra", _ALSO_AS_ROUTER)
            _write(CONF / "all" / "forwarding", "1")


def first_ephemeral_port() -> int:
    """The lowest port that the kernel gives to outgoing connections, in both families."""
    ports = read_kernel_file(_IPV4 / "ip_local_port_range").split()
    return int(ports[0]) if ports else _DEFAULT_EPHEMERAL_PORT


def set_ipv4_sysctl(name: str, value: str) -> None:
    """Change a setting below /proc/sys/net/ipv4. Errors are ignored."""
    path = _IPV4 / name
    with suppress(OSError):
        if path.read_text().strip() != value:
            path.write_text(value)


def _write(path: Path, value: str) -> None:
    try:
        path.write_text(value)
    except OSError as error:
        message = f"cannot write {path}: {error.strerror}"
        raise LocalError("no-permission", message, "run smeg-node as root, and where /proc/sys is writable") from error
