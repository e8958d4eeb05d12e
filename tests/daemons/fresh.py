"""Hosts as they are right after smegmesh was installed: without a configuration, a daemon or a mesh."""

from scenarios.real.hosts import Host, World
from scenarios.real.private_folders import private_folders_script

_FRESH = private_folders_script()


def fresh(world: World, name: str) -> Host:
    """Make a new host. All that it writes to `/etc`, `/var/lib` and `/var/log` disappears with it."""
    host = world.host(name)
    host.run(["sh", "-ec", _FRESH])
    return host
