"""Declares the `status` problems of the daemon's state folder, configuration, ports and actors. Each has a code, a
severity, a meaning and a default hint. Keyword arguments are alternative hints, which callers select by name."""

from smeg.errors import LocalError
from smeg.problems.kind import ProblemKind, Scope, Severity

DATABASE_DAMAGED_HINT = "check the disk; the keys are intact"

STORE_FAILED = ProblemKind(
    "store-failed",
    Severity.PROBLEM,
    Scope.MACHINE,
    "A file of the state folder cannot be read or written.",
    "check the disk and its file system",
    full="free some space there",
    forbidden="make it accessible to the user that runs the daemon",
    read_only="remount its file system read-write, or put the state folder (`stateDir`) on a writable one",
    sqlite="install a release of smegmesh, which brings its own SQLite, or use a Python with a newer one",
    remote="use a local file system",
    no_folder="choose another folder, or move that file away",
    remove="remove it by hand",
    closed="run `smeg-cli service restart`",
)
STATE_FILE_DAMAGED = ProblemKind(
    "state-file-damaged",
    Severity.PROBLEM,
    Scope.MESH,
    "A file of the state folder is damaged or missing.",
    "delete it",
    database="smeg-node replaces the database, and gets its contents from other members",
    devices="delete it, and add any missing devices again",
    proxy="run `smeg-cli up --proxy URL` again, with the password",
    name="set the name again with `smeg-cli rename NAME`",
    exit="run `smeg-cli exit use` or `smeg-cli exit off`, and on an exit node `smeg-cli exit offer`; until then the "
    "kill switch stays as it was",
    shares="repeat your `smeg-cli share` and `smeg-cli ipv4` commands, or delete the file; until then none applies",
    bridge="run `smeg-cli bridge on` again, or `smeg-cli bridge off`; until then only the configuration bridges meshes",
    alerts="run `smeg-cli notify add` again, or `smeg-cli notify off`",
    domains="correct or delete the file, or run `smeg-cli name accept` again for each domain",
    short_names="delete the file; short names are then assigned anew, so check what each one resolves to",
    sysctls="reboot; until then, IP forwarding that smeg-node has turned on may stay on without its filter",
    unreadable_manifest="the mesh starts without it, but admits no new members",
    manifest="start another member, which confirms the database. If there is none, check `smeg-cli rules show` and "
    "`smeg-cli members`, and run `sudo smeg-cli accept-loss {mesh}`",
)
DATABASE_DAMAGED = ProblemKind(
    "database-damaged",
    Severity.PROBLEM,
    Scope.MESH,
    "The database has lost data about the mesh within the last day.",
    DATABASE_DAMAGED_HINT,
)
DOCUMENTS_LOST = ProblemKind(
    "documents-lost",
    Severity.PROBLEM,
    Scope.MESH,
    "No member has supplied the documents that the database has lost.",
    "start a member that has them. Or restore a backup, and lose all later changes to rules, tags, DNS records, "
    "cancellations and evictions: `sudo smeg-cli down`, `sudo smeg-cli restore --replace FILE`, `sudo smeg-cli up`. "
    "Or continue without them: `sudo smeg-cli accept-loss {mesh}`; lost rules then deny nothing, so first run "
    "`smeg-cli rules apply` if the mesh had any",
)
"""Documents are the signed state that members replicate, such as access rules and cancellations of invite tokens."""
AWAITS_MEMBER = ProblemKind(
    "awaits-member",
    Severity.PROBLEM,
    Scope.MESH,
    "The node was restored from a backup, and publishes no new record until a member from before that has answered.",
    "start such a member. If it knows only this node's old address, run `smeg-cli up CODE` there, with a code from "
    "`smeg-cli invite {mesh}`. If all are gone for good, remove each on an admin: `smeg-cli forget {mesh} NAME`",
)
MESH_DAMAGED = ProblemKind(
    "mesh-damaged",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "A mesh is stopped, because one of its files is damaged or missing.",
    "restore mesh.json and the name, or join again; its keys are still there",
    file="the mesh is stopped until you put the file back, restore a backup with `smeg-cli restore --replace FILE`, or "
    "join again. To give the mesh up, move {folder} elsewhere",
)
"""The default hint follows a message that the folder was renamed, so "the name" is the folder's former name."""
MESH_FORMAT_TOO_NEW = ProblemKind(
    "mesh-newer",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "A later version has written a mesh's folder, which this version cannot read.",
    "install the newer version again, or use another state folder",
)
KEY_FILE_DAMAGED = ProblemKind(
    "key-file-damaged",
    Severity.PROBLEM,
    Scope.MESH,
    "A key file is damaged or missing. Without the node's own keys, all meshes are stopped.",
    "restore it from a backup",
    node="smeg-node runs with a temporary key and without meshes until you put the file back, or restore a backup with "
    "`smeg-cli restore --replace FILE`. To start as a new node, move {folder}/meshes elsewhere",
    admin="put the file back, or restore a backup with `smeg-cli restore --replace FILE`; or delete it, and do without",
    root="bring it back with `smeg-cli root use FILE`; or delete it, and do without",
    rotation="put the file back, or run `smeg-cli rotate-key`",
)
ADMIN_KEY_MISSING = ProblemKind(
    "admin-key-missing",
    Severity.NOTE,
    Scope.MESH,
    "The key with which this node has created a mesh is missing.",
    "put the file back, or restore a backup; or let another admin run `smeg-cli admin add` for this node",
)
RELOAD_FAILED = ProblemKind(
    "reload-failed",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The configuration has a mistake, so the former settings still apply.",
    "{advice}, then run `smeg-cli reload`; until then the old settings apply",
)
CANNOT_LISTEN = ProblemKind(
    "cannot-listen",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The gossip port cannot be opened.",
    "check address and port",
    address="use an IPv4 or IPv6 address, or * for all",
)
ADDRESS_NOT_LOCAL = ProblemKind(
    "address-not-here",
    Severity.PROBLEM,
    Scope.MACHINE,
    "`gossipAddress` is not an address of the host.",
    "use an address of this machine, or * for all",
)
PORT_FORBIDDEN = ProblemKind(
    "port-forbidden",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The daemon's user may not open the gossip port.",
    "choose a port above 1023",
)
ACCEPT_FAILED = ProblemKind(
    "accept-failed",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The kernel has no resources for further gossip connections.",
    "raise the limit on open files; smeg-node keeps trying",
)
CONNECTIONS_FULL = ProblemKind(
    "connections-full",
    Severity.PROBLEM,
    Scope.MACHINE,
    "More nodes want to connect than the limit of gossip connections allows.",
    "add peers to the mesh, so that each has fewer clients",
    files="raise the hard limit of open files for smeg-node to {limit}, and restart it",
)
IDLE_CONNECTIONS = ProblemKind(
    "silent-connections",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "A host holds many idle connections to the gossip port.",
    "the oldest are closed, so other hosts can still connect; if you do not know that host, block it",
)
METRICS_UNUSABLE = ProblemKind(
    "metrics-unusable",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "The port for metrics cannot be opened.",
    "choose another metricsListen",
)
NOTIFY_FAILED = ProblemKind(
    "notify-failed",
    Severity.PROBLEM,
    Scope.PRIVATE,
    "The webhook for alerts cannot be reached, or refuses them.",
    "smeg-node keeps trying; if the URL has changed, give the new one to `smeg-cli notify add` or the key notify",
    blocked="to bypass the kill switch, repeat `smeg-cli notify add` with --direct, or give the key `direct: true`",
)
NOTIFY_UNMATCHED = ProblemKind(
    "notify-unmatched",
    Severity.NOTE,
    Scope.PRIVATE,
    "A name or tag to watch for alerts matches no member.",
    "correct it; for a machine that has joined with new keys, repeat `smeg-cli notify add`",
)
ACTOR_DOWN = ProblemKind(
    "actor-down",
    Severity.PROBLEM,
    Scope.MACHINE,
    "An actor has failed, and waits for its restart.",
    "smeg-node restarts it automatically",
)
ACTOR_STUCK = ProblemKind(
    "actor-stuck",
    Severity.PROBLEM,
    Scope.MACHINE,
    "An actor of the daemon makes no progress.",
    "run `smeg-cli service restart`",
    watchdog="unless the actor recovers, systemd restarts smeg-node; the log then shows where the actor was stuck",
)
CLOCK_DIFFERS = ProblemKind(
    "clock-differs",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The host's clock differs from other members' clocks.",
    "set it with `sudo date -s '{correction} seconds'`; a service such as chrony or systemd-timesyncd keeps it "
    "synchronised",
    undecided="see which of the two is wrong, and set that one; a service such as chrony or systemd-timesyncd keeps "
    "it synchronised",
)
HELPER_FAILED = ProblemKind(
    "helper-failed",
    Severity.PROBLEM,
    Scope.MACHINE,
    "A request to the privileged helper process has failed.",
    "run `smeg-cli service restart`",
)
HIDDEN_PROBLEM = ProblemKind(
    "hidden-problem",
    Severity.PROBLEM,
    Scope.MACHINE,
    "The member has a problem that it does not reveal to the admins of this mesh.",
    "run `smeg-cli status` on that machine",
)
"""It is only in a member's report, where it stands for all problems that are out of scope."""
OVERLOADED = ProblemKind(
    "overloaded",
    Severity.NOTE,
    Scope.MACHINE,
    "The daemon has lagged for much of the last 20 seconds. It is slower to detect failures and to admit members.",
    "give smeg-node more CPU; on a peer with many clients, add more peers to the mesh",
)


def awaits_member_error(mesh: str) -> LocalError:
    message = f"this node cannot publish that yet: no earlier member of {mesh} has answered since it was restored"
    problem = AWAITS_MEMBER.problem(message, mesh=mesh)
    return LocalError(problem.code, problem.message, problem.hint)
