"""Removes the interfaces that an ending daemon leaves, after a while and unless another daemon runs by then."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from smeg.edges.system.root_helper import ask, here_or_in_helper
from smeg.edges.system.root_requests import RemoveLater

MAX_SHUTDOWN_SECONDS = 50.0
"""Seconds within which a daemon that stops, or its `--clean-up`, has ended."""
REMOVE_AFTER = 10
"""Seconds from the end of a daemon until the tunnels that it left are removed."""
MAX_STARTUP_SECONDS = 20
"""Further seconds that a daemon which is starting by then has to take the lock. That is slow on a busy machine."""
_DELAY_SCRIPT = """left=$1 lock=$2 ended=; shift 2
trap 'ended=yes; kill $!' TERM
pause() { sleep "$1" & wait $!; read -r holder < "$lock" && [ -d "/proc/$holder/fd" ] && exit; }
pause "$0"
for file in $(grep -lsz '/smeg-node$' /proc/[0-9]*/cmdline); do
  process=${file%/*}
  [ "${process#/proc/}" -gt $$ ] || continue
  while [ -z "$ended" ] && [ "$left" -gt 0 ] && [ "$process/ns/net" -ef /proc/$$/ns/net ]; do
    left=$((left - 1)); pause 1
  done
done
exec "$@\""""
"""A shell script that waits before it removes the interfaces. If a living process holds the lock by then, the script
does not start Python. It waits longer for a `smeg-node` that was started after it in the same network namespace.
SIGTERM ends all waiting, so that a machine that shuts down has the interfaces removed at once."""


def _remove_later_here(lock_file: Path) -> None:
    clean_up = [sys.executable, *sys.orig_argv[1:], "--clean-up"]
    subprocess.Popen(
        ["sh", "-c", _DELAY_SCRIPT, str(REMOVE_AFTER), str(MAX_STARTUP_SECONDS), lock_file, *clean_up],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )


remove_later = here_or_in_helper(_remove_later_here, lambda lock_file: ask(RemoveLater(), type(None)))
"""The process that cleans up needs a root helper of its own, so only root can start it for a daemon with a helper."""
