"""Starts the userspace WireGuard process.

Only root can create a socket in /run/wireguard, and on some hosts only root can open /dev/net/tun. So an unprivileged
daemon gets both from its root helper, and passes them to wireguard-go as file descriptors.
"""

import errno
import fcntl
import os
import socket
import struct
import subprocess
from contextlib import ExitStack

from smeg.edges.system import root_helper
from smeg.edges.system.root_requests import BindWireGuardSocket, OpenTun
from smeg.edges.wireguard.programs import FIRST_BATCHING_VERSION, TUN, read_version
from smeg.errors import LocalError
from smeg.problems.interfaces import NO_BACKEND

ERROR_OUTPUT_SECONDS = 2.0
"""The timeout of the rerun in `rerun_for_error`."""
# From linux/if_tun.h.
_TUNSETIFF = 0x400454CA
_IFF_TUN = 0x0001
_IFF_NO_PI = 0x1000
_IFF_VNET_HDR = 0x4000


def launch(program: str, name: str, output: int = subprocess.DEVNULL) -> subprocess.Popen[bytes]:
    """Start `program` in the foreground for the interface `name`. Raises `LocalError`."""
    # WG_SUDO keeps boringtun from dropping the privileges that it needs.
    environment = {"PATH": os.environ.get("PATH", os.defpath), "LOG_LEVEL": "error", "WG_SUDO": "1"}
    try:
        with ExitStack() as cleanup:
            descriptors = _open_descriptors(program, name, cleanup)
            listen = None
            if "WG_UAPI_FD" in descriptors:
                # SO_PEERCRED names the caller of listen(2). The child makes that call, so that a later daemon finds it.
                # With threads, `preexec_fn` is safe only if it takes no lock. So it has to stay this bare C method.
                listen = cleanup.enter_context(socket.socket(fileno=descriptors["WG_UAPI_FD"])).listen
            # A new session keeps Ctrl-C at the daemon's terminal from reaching the process.
            return subprocess.Popen(
                [program, "-f", name],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                cwd="/",
                env=environment | {variable: str(number) for variable, number in descriptors.items()},
                pass_fds=tuple(descriptors.values()),
                preexec_fn=listen,
                start_new_session=True,
            )
    except OSError as error:
        raise NO_BACKEND.error(f"cannot start {program}: {os.strerror(error.errno or errno.ENOENT)}") from error
    except subprocess.TimeoutExpired as error:
        message = f"{program} --version did not finish within {error.timeout:g} s"
        raise NO_BACKEND.error(message, "start", program=program) from error


def _descriptors_from_helper(program: str, name: str, cleanup: ExitStack) -> dict[str, int]:
    """The descriptors for wireguard-go, by the environment variable that announces each."""
    is_tun_denied = os.path.exists(TUN) and not os.access(TUN, os.R_OK | os.W_OK)
    tun = {"WG_TUN_FD": _create_tun(program, name, cleanup)} if is_tun_denied else {}
    return {**tun, "WG_UAPI_FD": root_helper.ask_for_descriptors(BindWireGuardSocket(name))[0]}


# Without a root helper, wireguard-go opens both itself, and no descriptors are passed.
_open_descriptors = root_helper.here_or_in_helper(
    lambda program, name, cleanup: dict[str, int](), _descriptors_from_helper
)


def _create_tun(program: str, name: str, cleanup: ExitStack) -> int:
    try:
        (tun,) = root_helper.ask_for_descriptors(OpenTun())
    except PermissionError as error:
        raise NO_BACKEND.error(f"root cannot open {TUN}: {error.strerror}", "closed_tun") from error
    cleanup.callback(os.close, tun)
    # Versions with TUN offloads expect a virtio-net header before each packet, older ones packet information.
    # With the wrong header no packet passes, so a failed query of the version must fail the start.
    header_flags = _IFF_NO_PI | _IFF_VNET_HDR if (read_version(program) or (0, 0, 0)) >= FIRST_BATCHING_VERSION else 0
    fcntl.ioctl(tun, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _IFF_TUN | header_flags))
    return tun


def rerun_for_error(program: str, name: str) -> str:
    """Rerun a process that failed to start, and return its last lines of output, without wireguard-go's banner."""
    try:
        with launch(program, name, subprocess.PIPE) as process:
            try:
                output, _ = process.communicate(timeout=ERROR_OUTPUT_SECONDS)
            finally:
                process.kill()
    except LocalError, subprocess.TimeoutExpired:
        return ""
    lines = [line.strip() for line in output.decode(errors="replace").splitlines()]
    return "; ".join([line for line in lines if line and line[0] not in "┌│└"][-3:])
