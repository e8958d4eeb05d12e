"""Reads sysctls, and other files in /proc and /sys."""

from pathlib import Path
from typing import Literal

from smeg.edges.system.shortages import suppress_unless_shortage

IPV6_CONF = Path("/proc/sys/net/ipv6/conf")
_DEFAULT_EPHEMERAL_PORT = 32768


def read_kernel_file(path: Path | str) -> str:
    """Empty if the file is missing or unreadable. The names of interfaces in it need not be UTF-8. Raises `OSError`
    during a shortage of descriptors or memory."""
    with suppress_unless_shortage():
        return Path(path).read_text(errors="surrogateescape").strip()
    return ""


def ipv6_state(interface: str = "default") -> Literal["on", "off", "absent"]:
    """New interfaces inherit from `default`. Writing to `all` changes that too, but its own value has no effect."""
    if not IPV6_CONF.is_dir():
        return "absent"
    return "on" if read_kernel_file(IPV6_CONF / interface / "disable_ipv6") in ("", "0") else "off"


def first_ephemeral_port() -> int:
    """The lowest port that the kernel gives to outgoing connections, in both families."""
    ports = read_kernel_file(Path("/proc/sys/net/ipv4/ip_local_port_range")).split()
    return int(ports[0]) if ports else _DEFAULT_EPHEMERAL_PORT
