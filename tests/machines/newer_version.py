"""A newer version of smegmesh for the tests of upgrades, and the faults that it can have."""

import json

from tests.machines.machine import Machine

NEWER = "9.0.0"
# One build serves all kinds of faults: a file on the machine says what the daemon does when it starts.
FAULT = "/etc/fault.py"
OBEYS_FAULT = {"actors/daemon.py": f"import os\nif os.path.exists({FAULT!r}):\n    exec(open({FAULT!r}).read())\n"}
ENDS_AT_ONCE = "raise SystemExit(1)"
HAS_A_PROBLEM = """
import actors.dns.hosts_actor, smeg.errors
actors.dns.hosts_actor.HostsActor.problems = lambda self: [smeg.errors.Problem("hosts-file", "a fault of this version")]
"""
# The table belongs to the process of nft, so it lasts as long as this daemon.
CUTS_THE_MESH_OFF = """
import subprocess
nft = subprocess.Popen(["/usr/sbin/nft", "-i"], stdin=subprocess.PIPE, bufsize=0)
nft.stdin.write(b"add table ip6 cut { flags owner; chain c { type filter hook input priority 0; policy drop; }; }\\n")
"""


def running_version(machine: Machine) -> str | None:
    return json.loads(machine.attempt("smeg-cli --json status 2>/dev/null").stdout or "{}").get("version")
