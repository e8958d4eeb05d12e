"""Gives a host its own `/etc`, `/var/lib` and `/var/log`, so that it can run `smeg-cli up`.

That command writes a configuration, groups, the hosts file, a state folder and a log. A host shares all folders but
`/run` with the real machine, which has to stay untouched.
"""

import shlex
import sys
from pathlib import Path

# An ordinary user can neither read all files nor keep their owners. The hosts file may be a link out of `/etc`.
_SCRIPT = """
mkdir -p /run/fresh/etc /run/fresh/var/lib /run/fresh/var/log
tar --directory=/etc --ignore-failed-read --create . | tar --directory=/run/fresh/etc --no-same-owner --extract
rm -rf /run/fresh/etc/smegmesh /run/fresh/etc/hosts
printf '127.0.0.1 localhost\\n::1 localhost\\n' >/run/fresh/etc/hosts
for shared in {shared}; do
  mkdir -p "/run/fresh$shared"
  mount --rbind "$shared" "/run/fresh$shared"
done
for folder in /etc /var/lib /var/log; do
  mount --rbind "/run/fresh$folder" "$folder"
done
"""


def private_folders_script() -> str:
    """Commands for `sh -e` on a host. It gets a copy of `/etc` without smegmesh's files, and the two other folders
    empty. All three end with the host."""
    # A build server may keep Python and the sources in `/var/lib`.
    code = {Path(sys.base_prefix).resolve(), Path(sys.prefix).resolve(), Path(__file__).resolve().parents[2]}
    shared = sorted(str(folder) for folder in code if folder.is_relative_to("/var/lib"))
    return _SCRIPT.format(shared=shlex.join(shared))
