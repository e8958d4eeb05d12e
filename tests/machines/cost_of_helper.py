"""The cost of the root helper: `sudo .venv/bin/python -m tests.machines.cost_of_helper [COMMIT]`.

Two whole machines form a mesh. The daemon of the second machine stays root, and has the code of COMMIT if one is given.
"""

import sys
from statistics import median

from tests.machines.bed import open_bed
from tests.machines.machine import Machine
from tests.machines.user import form_mesh, install, ping

ROUNDS = 21
START_TIMES = "systemctl show --value -p ExecMainStartTimestampMonotonic -p ActiveEnterTimestampMonotonic smeg-node"
PSS = """for name in $(grep -lsxE 'smeg-(node|root)' /proc/[0-9]*/comm); do
  awk '/^Pss:/ {print $2}' "${name%/*}/smaps_rollup"
done"""


def restart(machine: Machine, other: Machine) -> tuple[float, float]:
    """The seconds until the service is ready, and the MiB of daemon and helper once the names work."""
    machine.run("systemctl stop smeg-node; systemctl reset-failed; systemctl start smeg-node")
    began, ready = sorted(map(int, machine.run(START_TIMES).split()))
    machine.eventually(ping(other))
    return (ready - began) / 1e6, sum(map(int, machine.run(PSS).split())) / 1024


def main(commit: str | None = None) -> None:
    with open_bed(12) as bed:
        user, root = bed.boot("user", "root")
        root.write("/etc/systemd/system/smeg-node.service.d/root.conf", "[Service]\nEnvironment=SMEGMESH_OWN_USER=no\n")
        install(user)
        install(root, commit=commit)
        form_mesh(user, root)
        rounds = [(*restart(user, root), *restart(root, user)) for _ in range(ROUNDS)]
    start, memory, start_as_root, memory_as_root = map(median, zip(*rounds, strict=True))
    print(f"start: {start:.3f} s, as root {start_as_root:.3f} s, ratio {start / start_as_root:.2f}")
    print(f"PSS: {memory:.1f} MiB, as root {memory_as_root:.1f} MiB")


if __name__ == "__main__":
    main(*sys.argv[1:])
