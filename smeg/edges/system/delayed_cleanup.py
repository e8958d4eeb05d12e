"""Removes the interfaces of a stopped daemon after a grace period, unless a new daemon has adopted them by then."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from smeg.edges.system.root_helper import ask, here_or_in_helper
from smeg.edges.system.root_requests import RemoveLater

MAX_SHUTDOWN_SECONDS = 50.0
"""The longest time that a stopping daemon, or `smeg-node --clean-up`, takes to exit."""
GRACE_SECONDS = 10
"""The grace period after the daemon's exit, in seconds."""
MAX_STARTUP_SECONDS = 20
"""Extra time for a daemon that is already starting to take the state folder's lock, which is slow on a busy machine."""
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
"""Waits, and then runs the cleanup command, unless a running process holds the lock. Arguments: the grace period
(`$0`), the extra time, the lock file, the command. The extra time applies while a newer `smeg-node` runs in the same
network namespace. SIGTERM ends all waiting, so that a machine that shuts down cleans up at once."""


def _remove_later_here(lock_file: Path) -> None:
    clean_up = [sys.executable, *sys.orig_argv[1:], "--clean-up"]
    subprocess.Popen(
        ["sh", "-c", _DELAY_SCRIPT, str(GRACE_SECONDS), str(MAX_STARTUP_SECONDS), lock_file, *clean_up],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )


remove_later = here_or_in_helper(_remove_later_here, lambda lock_file: ask(RemoveLater(), type(None)))
"""Schedule the cleanup. It needs root, so an unprivileged daemon has its root helper start it."""
