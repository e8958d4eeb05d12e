"""Builds the errors that all WireGuard backends share: for an errno value, disabled IPv6, or an invalid name or MTU."""

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager

from smeg.edges.system.sysctls import ipv6_state
from smeg.errors import LocalError
from smeg.model.tunnels.interface import MAX_INTERFACE_NAME
from smeg.problems.interfaces import (
    INTERFACE_FAILED,
    INTERFACE_GONE,
    INTERFACE_TAKEN,
    IPV6_DISABLED,
    NO_PERMISSION,
    PORT_IN_USE,
)

MIN_MTU = 1280
"""In bytes. With a smaller MTU, Linux disables IPv6 on an interface (RFC 8200, section 5)."""
MAX_MTU = 65535
GONE_ERRNOS = (errno.ENODEV, errno.ENXIO)


@contextmanager
def translate_errors(
    action: str, subject: str, codes: dict[int, str] | None = None, ignored: tuple[int, ...] = ()
) -> Iterator[None]:
    """Convert `OSError` to `LocalError` (see `error_for_errno`), and suppress the errno values in `ignored`."""
    try:
        yield
    except OSError as error:
        error_number = error.errno or 0
        if error_number not in ignored:
            raise error_for_errno(error_number, action, subject, codes) from error


def error_for_errno(error_number: int, action: str, subject: str, codes: dict[int, str] | None = None) -> LocalError:
    """Build the error "`subject`: cannot `action`". `codes` overrides the problem code for some errno values."""
    message = f"{subject}: cannot {action}: {os.strerror(error_number) if error_number else 'no reason was given'}"
    code = (codes or {}).get(error_number)
    if code == IPV6_DISABLED.code:
        return ipv6_disabled(subject)
    if code is not None:
        return LocalError(code, message)
    if error_number in (errno.EPERM, errno.EACCES):
        return no_permission(message)
    if error_number in GONE_ERRNOS:
        return interface_gone(subject)
    if error_number == errno.EADDRINUSE:
        return PORT_IN_USE.error(message)
    return INTERFACE_FAILED.error(message)


def no_permission(message: str) -> LocalError:
    return NO_PERMISSION.error(message)


def interface_gone(name: str) -> LocalError:
    return INTERFACE_GONE.error(f"the interface {name} is gone")


def interface_taken(name: str, reason: str) -> LocalError:
    message = f"an interface {name} already exists, but does not belong to smeg-node: {reason}"
    return INTERFACE_TAKEN.error(message, interface=name)


def port_in_use(name: str, port: int) -> LocalError:
    return PORT_IN_USE.error(f"UDP port {port} is in use, so {name} cannot listen on it")


def ipv6_disabled(name: str) -> LocalError:
    return IPV6_DISABLED.error(f"IPv6 is disabled on the interface {name}, but the mesh needs it", interface=name)


def check_ipv6(name: str) -> None:
    if ipv6_state(name) != "on":
        raise ipv6_disabled(name)


def check_name(name: str) -> None:
    """Raises `LocalError` (`bad-interface-name`) unless the name is valid for both an interface and a file."""
    has_valid_length = 0 < len(name.encode()) <= MAX_INTERFACE_NAME
    has_bad_character = any(each in "/:%" or each.isspace() or not each.isprintable() for each in name)
    if not has_valid_length or has_bad_character or name in (".", ".."):
        hint = f"at most {MAX_INTERFACE_NAME} bytes, no space, '/', ':' or '%'"
        raise LocalError("bad-interface-name", f"{name!r} cannot name an interface", hint)


def check_mtu(name: str, mtu: int) -> None:
    if not MIN_MTU <= mtu <= MAX_MTU:
        hint = f"choose {MIN_MTU} to {MAX_MTU}; below that, the kernel turns off IPv6 on the interface"
        raise LocalError("bad-mtu", f"{name} cannot have an MTU of {mtu} bytes", hint)
