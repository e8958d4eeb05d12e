"""Removes the interfaces of a stopped daemon after a grace period, unless a new daemon has adopted them by then."""

import sys
from pathlib import Path
from subprocess import DEVNULL, Popen

from smeg.config.keys import DEFAULT_RESTART_GRACE
from smeg.edges.system.root_helper import ask, here_or_in_helper
from smeg.edges.system.root_requests import RemoveLater

MAX_SHUTDOWN_SECONDS = 50.0
"""The longest time that a stopping daemon, or `smeg-node --clean-up`, takes to exit."""
GRACE_SECONDS = 10
"""The grace period after the daemon's exit, in seconds."""
MAX_STARTUP_SECONDS = round(DEFAULT_RESTART_GRACE) - GRACE_SECONDS
"""Extra time for a daemon that is already starting to take the state folder's lock, which is slow on a busy machine.
The tunnels stay for as long as the other members keep them."""
_DELAY_SCRIPT = """grace=$1 extra=$2 lock=$3 terminated=; shift 3
# SIGTERM ends all waiting, so that a machine that shuts down cleans up at once.
trap 'terminated=yes; kill $!' TERM
pause() { sleep "$1" & wait $!; }
exit_if_adopted() { if read -r holder_pid < "$lock" && [ -d "/proc/$holder_pid/fd" ]; then exit; fi; }
runs_in_this_netns() { [ "$1/ns/net" -ef /proc/$$/ns/net ]; }
# Field 22 of /proc/PID/stat is the 20th after the process's name, which may contain spaces.
start_time() { read -r stat < "$1/stat" && set -- ${stat##*) } && echo "${20}"; }
is_newer() { [ "$1" != /proc/$$ ] && [ "$(start_time "$1")" -ge "$(start_time /proc/$$)" ]; }
pause "$grace"; exit_if_adopted
# Give the extra time to each daemon that is newer than this script. PIDs wrap around, so they do not tell.
for file in $(grep -lsz '/smeg-node$' /proc/[0-9]*/cmdline); do
  process=${file%/*}
  if ! runs_in_this_netns "$process" || ! is_newer "$process"; then continue; fi
  while [ -z "$terminated" ] && [ "$extra" -gt 0 ] && runs_in_this_netns "$process"; do
    extra=$((extra - 1)); pause 1; exit_if_adopted
  done
done
exec "$@"
"""
"""Takes the arguments GRACE EXTRA LOCK_FILE COMMAND. It waits, and then runs the command, unless the lock file names a
running process. It is a shell script, because that starts faster and waits with less memory than Python. It is inline,
because an upgrade may have removed this release's files by the time the daemon stops. Its output is discarded, because
processes vanish while it reads /proc, and an inherited pipe would keep the daemon's parent waiting."""


def _remove_later_here(lock_file: Path) -> None:
    clean_up = [sys.executable, *sys.orig_argv[1:], "--clean-up"]
    command = ["sh", "-c", _DELAY_SCRIPT, "sh", str(GRACE_SECONDS), str(MAX_STARTUP_SECONDS), str(lock_file), *clean_up]
    Popen(command, stdin=DEVNULL, stdout=DEVNULL, stderr=DEVNULL, start_new_session=True)


remove_later = here_or_in_helper(_remove_later_here, lambda lock_file: ask(RemoveLater(), type(None)))
"""Schedule the cleanup. It needs root, so an unprivileged daemon has its root helper start it."""
