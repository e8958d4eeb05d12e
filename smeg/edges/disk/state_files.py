"""Lists every file of the state folder, with its format and the policy for damage. `loader.py` reads and writes them.

Backups, the check for symlinks and the tables in `docs/reference/state-folder.md` all follow from this list. A new
file needs a row here, and a feature that writes it in `tests/edges/full_state.py`.
"""

from enum import StrEnum
from fnmatch import fnmatchcase

from msgspec import Struct

from smeg.problems.daemon import KEY_FILE_DAMAGED, MESH_DAMAGED, STATE_FILE_DAMAGED
from smeg.problems.kind import DEFAULT_REMEDY, ProblemKind

MESHES = "meshes"
"""The folder that has a subfolder for each mesh, named after its id."""


class Format(StrEnum):
    KEY = "key"
    """One line of base64, which is read only if no other user can read it."""
    JSON = "JSON"
    TEXT = "text"
    NFT = "nft script"
    SQLITE = "SQLite"
    MARKER = "marker"
    """Only the existence of the file counts."""
    FOLDER = "folder"


class Policy(StrEnum):
    """The daemon's response to a damaged file."""

    CACHE = "cache"
    """Ignore the file, and rebuild it."""
    SETTING = "setting"
    """Use the default, and report."""
    GUARD = "guard"
    """Keep the protection that is in force, but add none, and report."""
    IDENTITY = "identity"
    """Stop the mesh, remove its interface, report, and retry."""


class StateFile(Struct, frozen=True):
    name: str
    """A glob pattern, if there can be several such files."""
    format: Format
    policy: Policy | None
    """None for a copy that smegmesh never reads."""
    contents: str
    """For the manual."""
    in_backup: bool = True
    """False for a file that belongs to the host or the moment, or that would bring back an ended session."""
    problem: ProblemKind = STATE_FILE_DAMAGED
    remedy: str = DEFAULT_REMEDY
    """Selects the hint of `problem`."""
    never_follows_links: bool = False
    """Whether the file is only replaced, or opened with `O_NOFOLLOW`. Keys always are."""

    @property
    def is_opened_through_links(self) -> bool:
        return self.policy is not None and self.format is not Format.KEY and not self.never_follows_links


def _key(name: str, policy: Policy, contents: str, remedy: str, problem: ProblemKind = KEY_FILE_DAMAGED) -> StateFile:
    return StateFile(name, Format.KEY, policy, contents, problem=problem, remedy=remedy)


# fmt: off
NODE_FILES = (
    IDENTITY_KEY := _key("identity.key", Policy.IDENTITY, "The node's Ed25519 identity.", "node"),
    CURVE_KEY := _key("curve.key", Policy.IDENTITY, "The node's key for gossip.", "node"),
    DATABASE := StateFile(
        "state.db", Format.SQLITE, Policy.GUARD, "All signed documents, and the journal.", remedy="database"),
    DATABASE_LOG := StateFile(
        "state.db-wal", Format.SQLITE, Policy.CACHE,
        "The write-ahead log. A change is confirmed only after it has been copied into `state.db`.", remedy="database",
        in_backup=False),
    LOCK := StateFile(
        "lock", Format.TEXT, Policy.CACHE, "The running daemon's lock.", never_follows_links=True, in_backup=False),
    LAST_HOST := StateFile(
        "last-host", Format.TEXT, Policy.CACHE, "The boot and network namespace of the last start.", in_backup=False),
    MACHINE := StateFile(
        "machine.json", Format.JSON, Policy.CACHE,
        "The host name and a hash of the machine id, by which a clone is told from its original.", in_backup=False),
    STAYS_OUT := StateFile(
        "stays-out.*", Format.MARKER, Policy.SETTING,
        "Prevents rejoining the mesh with this id by a configured token."),
    ENDED := StateFile(
        "ended.json", Format.JSON, Policy.SETTING, "The meshes from which this node was evicted.", in_backup=False),
    API_TOKEN := StateFile(
        "api.token", Format.TEXT, Policy.GUARD, "The token of a `smeg-api` that was started by hand.",
        never_follows_links=True),
    SIGN_INS := StateFile(
        "api.token.sign-ins", Format.JSON, Policy.SETTING, "Its browser sessions.", never_follows_links=True,
        in_backup=False),
    PROXY_PASSWORD := StateFile(
        "proxy-password", Format.TEXT, Policy.SETTING, "The password from `up --proxy`.", remedy="proxy"),
    RENAMED := StateFile("renamed", Format.TEXT, Policy.SETTING, "The node's name after `rename`.", remedy="name"),
    RESTORED_NAME := StateFile(
        "name", Format.TEXT, Policy.SETTING, "The node's name after a restore on another host.", remedy="name",
        in_backup=False),
    EXIT := StateFile(
        "exit.json", Format.JSON, Policy.GUARD, "The settings from `exit`.", remedy="exit"),
    KILL_SWITCH := StateFile(
        "exit.nft", Format.NFT, Policy.GUARD,
        "The kill switch that is loaded at boot. Its first line is a comment that repeats `exit.json`.", remedy="exit",
        in_backup=False),
    LIFTED_KILL_SWITCH := StateFile(
        "exit.nft.lifted", Format.NFT, Policy.GUARD, "The same after `down --direct`.", remedy="exit", in_backup=False),
    KILL_SWITCH_MARKER := StateFile(
        "kill-switch-on", Format.MARKER, Policy.CACHE, "`exit.nft` must exist.", never_follows_links=True,
        in_backup=False),
    LIFTED_KILL_SWITCH_MARKER := StateFile(
        "kill-switch-lifted", Format.MARKER, Policy.CACHE, "`exit.nft.lifted` must exist.", never_follows_links=True,
        in_backup=False),
    SHARES := StateFile(
        "shares.json", Format.JSON, Policy.SETTING, "The settings from `share` and `ipv4`.",
        remedy="shares"),
    BRIDGED := StateFile(
        "bridged.json", Format.JSON, Policy.SETTING, "The meshes from `bridge on`. Backups have them as `bridged`.",
        remedy="bridge", in_backup=False),
    ACCEPTED_NAMES := StateFile(
        "accepted-names", Format.TEXT, Policy.SETTING,
        "The domains from `name accept`. The system service keeps it beside its configuration.", remedy="domains"),
    SHORT_NAMES := StateFile(
        "short-names.json", Format.JSON, Policy.SETTING, "What short DNS names mean on this host.",
        remedy="short_names"),
    DNS_SHORT_NAMES := StateFile(
        "short-names-dns.json", Format.JSON, Policy.SETTING, "The same for the DNS server, if `hostsFile` is set.",
        remedy="short_names"),
    SYSCTLS := StateFile(
        "sysctls.json", Format.JSON, Policy.GUARD,
        "The former values of the sysctls that were changed since the boot. `/run` has a copy.", remedy="sysctls",
        in_backup=False),
    StateFile("state.db.version-*", Format.SQLITE, None, "The database before a migration.", in_backup=False),
    DAMAGED_COPY := StateFile(
        "*.damaged-*", Format.TEXT, None, "The last five damaged versions of a file.", in_backup=False),
    OLD_STATE := StateFile(
        "copy-*", Format.FOLDER, None, "The state from before `restore --replace`, or from the time as a clone.",
        in_backup=False),
)
MESH_FILES = (
    DESCRIPTION := StateFile(
        "mesh.json", Format.JSON, Policy.IDENTITY,
        "The mesh's name, public root key and interface, this node's certificates and devices, and some peers' "
        "endpoints.", problem=MESH_DAMAGED, remedy="file"),
    MANIFEST := StateFile(
        "manifest.json", Format.JSON, Policy.GUARD,
        "The admin documents that the database must contain, so that a loss is noticed.",
        remedy="unreadable_manifest"),
    UNLISTED_DEVICES := StateFile(
        "devices.json", Format.JSON, Policy.SETTING,
        "A copy of a peer's unlisted devices, in case `mesh.json` lacks them.", remedy="devices"),
    DEVICE_STATES := StateFile(
        "device-states.json", Format.JSON, Policy.CACHE,
        "The last change of each of a peer's devices. The database has them, too.", in_backup=False),
    WIREGUARD_KEY := _key("wireguard.key", Policy.IDENTITY, "The WireGuard key.", "file", MESH_DAMAGED),
    PLANNED_KEY := _key("planned.key", Policy.SETTING, "The next WireGuard key during a rotation.", "rotation"),
    FORMER_KEY := _key("former.key", Policy.SETTING, "The previous WireGuard key during a rotation.", "rotation"),
    ADMIN_KEY := _key(
        "admin.key", Policy.SETTING, "The first admin's key. Later admins sign with their identity key.", "admin"),
    ROOT_KEY := _key("root.key", Policy.SETTING, "The root key, until `recovery-code` or `root forget`.", "root"),
    STAGED_KEY := _key("*.key.next", Policy.CACHE, "A new key, until `mesh.json` names it.", DEFAULT_REMEDY),
    ALERTS := StateFile(
        "notify.json", Format.JSON, Policy.SETTING,
        "The webhook from `notify add`, and the outages that were reported or are still owed.", remedy="alerts"),
    ALERTS_ADDED := StateFile(
        "notify-added", Format.MARKER, Policy.CACHE, "`notify.json` must exist.",
        never_follows_links=True, in_backup=False),
    BRIDGE_MARKER := StateFile(
        "bridged", Format.MARKER, Policy.SETTING, "From 2.0.0 or a backup: it takes the place of `bridged.json`.",
        never_follows_links=True),
    ENDPOINTS := StateFile("endpoints", Format.TEXT, Policy.CACHE, "The endpoints that have worked.", in_backup=False),
    BACKED_UP := StateFile("backed-up", Format.MARKER, Policy.CACHE, "The keys are in a backup.",
                           never_follows_links=True, in_backup=False),
    ROOT_EXPORTED := StateFile("root-exported", Format.MARKER, Policy.CACHE, "The root key or its code was saved.",
                               never_follows_links=True),
    DAMAGED_COPY,
)
"""The files in the folder of each mesh."""
# fmt: on


def find(path: str) -> StateFile | None:
    """The row for a path that is relative to the state folder."""
    match path.split("/"):
        case [name]:
            rows: tuple[StateFile, ...] = NODE_FILES
        case [folder, _mesh, name] if folder == MESHES:
            rows = MESH_FILES
        case _:
            return None
    return next((row for row in rows if fnmatchcase(name, row.name)), None)
