"""Declares the `status` problems of the daemon's state folder, configuration, ports and actors. Each has a code, a
severity, a meaning and a default hint. Keyword arguments are alternative hints, which callers select by name."""

from __future__ import annotations

from smeg.problems.kind import ProblemKind, Severity

DATABASE_DAMAGED_HINT = "check the disk; the keys are intact"

STORE_FAILED = ProblemKind(
    "store-failed",
    Severity.PROBLEM,
    "A file of the state folder cannot be read or written.",
    "check the disk and its file system",
    full="free some space there",
    forbidden="make it accessible to the user that runs the daemon",
    remote="use a local file system",
    no_folder="choose another folder, or move that file away",
    remove="remove it by hand",
    rewritten="smeg-node writes it again",
    closed="run `smeg-cli service restart`",
)
DATABASE_DAMAGED = ProblemKind(
    "database-damaged",
    Severity.PROBLEM,
    "The database was damaged, and has lost some data about the mesh. This is shown for a day.",
    DATABASE_DAMAGED_HINT,
)
DOCUMENTS_LOST = ProblemKind(
    "documents-lost",
    Severity.PROBLEM,
    "No member has supplied the documents that the database has lost.",
    "start a member that has them. Or restore a backup, and lose all later changes to rules, tags, DNS records, "
    "cancellations and evictions: `sudo smeg-cli down`, `sudo smeg-cli restore --replace FILE`, `sudo smeg-cli up`. "
    "Or continue without them: `sudo smeg-cli accept-loss {mesh}`; lost rules then deny nothing, so first run "
    "`smeg-cli rules apply` if the mesh had any",
)
"""Documents are the signed state that members replicate, such as access rules and cancellations of invite tokens."""
MESH_DAMAGED = ProblemKind(
    "mesh-damaged",
    Severity.PROBLEM,
    "The folder of a mesh could not be loaded.",
    "restore mesh.json and the name, or join again; its keys are still there",
    restart="restart smeg-node, which then sets the damaged folder aside",
)
"""The hint follows a message that the folder was renamed, so "the name" is the folder's former name."""
MESH_FORMAT_TOO_NEW = ProblemKind(
    "mesh-newer",
    Severity.PROBLEM,
    "A later version has written the folder of a mesh, and this version cannot read it.",
    "install the newer version again, or use another state folder",
)
KEY_FILE_DAMAGED = ProblemKind(
    "key-file-damaged", Severity.PROBLEM, "A key of a mesh cannot be read.", "restore it from a backup"
)
RELOAD_FAILED = ProblemKind(
    "reload-failed",
    Severity.PROBLEM,
    "The configuration has a mistake, so the former settings still apply.",
    "{advice}, then run `smeg-cli reload`; until then the old settings apply",
)
CANNOT_LISTEN = ProblemKind(
    "cannot-listen",
    Severity.PROBLEM,
    "The gossip port cannot be opened.",
    "check address and port",
    address="use an IPv4 or IPv6 address, or * for all",
)
ADDRESS_NOT_LOCAL = ProblemKind(
    "address-not-here",
    Severity.PROBLEM,
    "`gossipAddress` is not an address of the host.",
    "use an address of this machine, or * for all",
)
PORT_FORBIDDEN = ProblemKind(
    "port-forbidden", Severity.PROBLEM, "The daemon's user may not open the gossip port.", "choose a port above 1023"
)
ACCEPT_FAILED = ProblemKind(
    "accept-failed",
    Severity.PROBLEM,
    "The kernel has no resources for further gossip connections.",
    "raise the limit on open files; smeg-node keeps trying",
)
CONNECTIONS_FULL = ProblemKind(
    "connections-full",
    Severity.PROBLEM,
    "The daemon has reached its limit of gossip connections, and more nodes want to connect.",
    "add peers to the mesh, so that each has fewer clients",
    files="raise the hard limit of open files for smeg-node to {limit}, and restart it",
)
IDLE_CONNECTIONS = ProblemKind(
    "silent-connections",
    Severity.PROBLEM,
    "A host holds many connections to the gossip port without using them.",
    "the oldest are closed, so other hosts can still connect; if you do not know that host, block it",
)
METRICS_UNUSABLE = ProblemKind(
    "metrics-unusable", Severity.PROBLEM, "The port for metrics cannot be opened.", "choose another metricsListen"
)
ACTOR_DOWN = ProblemKind(
    "actor-down",
    Severity.PROBLEM,
    "An actor of the daemon has failed, and waits for its restart.",
    "smeg-node restarts it automatically",
)
ACTOR_STUCK = ProblemKind(
    "actor-stuck",
    Severity.PROBLEM,
    "An actor of the daemon makes no progress.",
    "run `smeg-cli service restart`",
    watchdog="unless the actor recovers, systemd restarts smeg-node; the log then shows where the actor was stuck",
)
CLOCK_DIFFERS = ProblemKind(
    "clock-differs",
    Severity.PROBLEM,
    "The host's clock differs from the clocks of other members.",
    "set it with `sudo date -s '{correction} seconds'`; a service such as chrony or systemd-timesyncd keeps it "
    "synchronised",
    undecided="see which of the two is wrong, and set that one; a service such as chrony or systemd-timesyncd keeps "
    "it synchronised",
)
HELPER_FAILED = ProblemKind(
    "helper-failed",
    Severity.PROBLEM,
    "The privileged helper process has not carried out a request of the daemon.",
    "run `smeg-cli service restart`",
)
OVERLOADED = ProblemKind(
    "overloaded",
    Severity.NOTE,
    "The daemon has lagged for much of the last 20 seconds. It is slower to detect failures and to admit members.",
    "give smeg-node more CPU; on a peer with many clients, add more peers to the mesh",
)
