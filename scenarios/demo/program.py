"""Chooses the demo that this machine can run, and reports a failure.

If the machine cannot create tunnels, the daemons run on loopback (`scenarios.real.loopback`): with userspace networking
if NETSTACK=1 is in the environment and Go builds it, and otherwise without tunnels. With REAL=1, the demo fails
instead. With KEEP=1, it finally opens a shell on a host.
"""

import os
import shutil
import subprocess
import sys

from scenarios.demo.daemon_restart import demonstrate_in_userspace, demonstrate_without_tunnels
from scenarios.demo.relay_failover import demonstrate
from scenarios.demo.transcript import Failed, say
from scenarios.real.hosts import World
from scenarios.real.installed import path
from smeg.edges.system.install_hints import install_hint
from smeg.errors import LocalError, Problem

_TOOLS = {"ping": "iputils-ping", "tar": "tar"}
"""Debian's package of each command that `World` does not look for."""


def main() -> int:
    """Returns the exit status: 0 on success, 1 on failure, 130 after Ctrl-C."""
    _forget_real_installation()
    try:
        obstacle = why_no_tunnels()
        if obstacle is None:
            with World() as world:
                demonstrate(world)
            say("The hosts are gone, and nothing is left behind.")
        elif os.environ.get("REAL") == "1":
            raise LocalError(obstacle.code, obstacle.message, obstacle.hint)
        elif os.environ.get("NETSTACK") == "1" and build_netstack():
            demonstrate_in_userspace(obstacle)
        else:
            demonstrate_without_tunnels(obstacle)
    except LocalError as error:
        say(f"\n{error.problem.message}\n{error.problem.hint}", sys.stderr)
        return 1
    except Failed as failure:
        say(f"\n{failure}", sys.stderr)
        return 1
    except KeyboardInterrupt:
        say("\nstopped", sys.stderr)
        return 130
    return 0


def _forget_real_installation() -> None:
    """The hosts inherit the environment, in which `SMEG_STATE_DIR` and others may lead to the user's own daemon."""
    for name in list(os.environ):
        if name.startswith(("SMEG_", "SUDO_")):
            del os.environ[name]


def why_no_tunnels() -> Problem | None:
    """The reason why this machine cannot run the demo with tunnels, or None if it can."""
    try:
        with World() as world:
            world.host("probe")
            world.wireguard()
    except LocalError as error:
        return error.problem
    for tool, package in _TOOLS.items():
        if shutil.which(tool, path=path()) is None:
            return Problem("tool-missing", f"there is no `{tool}` here", install_hint(package))
    return None


def build_netstack() -> bool:
    if shutil.which("go") is None:
        return False
    say("Building the helper for userspace networking, which may take a minute.")
    return subprocess.call(["make", "--silent", "netstack"]) == 0
