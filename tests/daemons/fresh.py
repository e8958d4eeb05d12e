"""Hosts as they are right after smegmesh was installed: without a configuration, a daemon or a mesh."""

from __future__ import annotations

from scenarios.real.hosts import Host, World

_FRESH = """
for folder in etc var/lib var/log; do
  mkdir -p "/run/fresh/$folder"
done
# An ordinary user can neither read all files nor keep their owners.
tar --directory=/etc --ignore-failed-read --create . | tar --directory=/run/fresh/etc --no-same-owner --extract
rm -rf /run/fresh/etc/smegmesh
for folder in etc var/lib var/log; do
  mount --bind "/run/fresh/$folder" "/$folder"
done
printf '127.0.0.1 localhost\\n::1 localhost\\n' > /etc/hosts
"""


def fresh(world: World, name: str) -> Host:
    """Make a new host. All that it writes to `/etc`, `/var/lib` and `/var/log` disappears with it."""
    host = world.host(name)
    host.run(["sh", "-ec", _FRESH])
    return host
