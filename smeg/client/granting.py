"""Grants a node a missing permission if this node is an admin, and otherwise builds hints on how to ask an admin."""

from collections.abc import Sequence
from contextlib import suppress

from smeg.commands.admins import ADMIN_LIST, GRANT
from smeg.commands.declaration import Ask
from smeg.commands.details import SHOW
from smeg.commands.node import STATUS
from smeg.commands.values import SHORT_ID_LENGTH, MeshName
from smeg.errors import LocalError, SmegError
from smeg.problems.admin_names import with_admin_names, with_recovery_hint
from smeg.util.dns_labels import is_label


def try_grant(ask: Ask, mesh: str, node: str, prefixes: Sequence[str] = (), exit_: bool = False) -> bool:
    """Allow a node to advertise `prefixes`, or to be an exit node. Returns False if this node is not an admin or not an
    active member of the mesh. Raises `LocalError` for any other failure."""
    try:
        ask(GRANT({"mesh": mesh, "node": node, "prefixes": list(prefixes), "exit": exit_}))
    except LocalError as error:
        if error.problem.code == "not-an-admin" or _is_inactive(ask, mesh):
            return False
        raise
    return True


def grant_hint(ask: Ask, mesh: str, mesh_name: str, node: str, options: str) -> str:
    """The hint for a command that has failed because `node` lacks a permission."""
    command = f"smeg-cli grant {mesh_name} {name_for_command(ask, mesh, node)} {options}"
    return hint_with_admins(ask, mesh, f"run `{command}` on an admin's machine, then run this again")


def name_for_command(ask: Ask, mesh: str, node: str) -> str:
    """How a suggested command refers to a member: by its name, or its short id if the name is ambiguous or unknown."""
    with suppress(SmegError):
        if (member := ask(SHOW({"mesh": mesh, "name": node}))["member"]) and is_label(member["name"]):
            resolved = ask(SHOW({"mesh": mesh, "name": member["name"]}))["member"]
            if resolved is not None and resolved["node"] == member["node"]:
                return member["name"]
    return node[:SHORT_ID_LENGTH]


def hint_with_admins(ask: Ask, mesh: str, hint: str) -> str:
    """Insert the names of the mesh's admins into a hint, if the daemon reports them."""
    with suppress(SmegError):
        if rows := ask(STATUS({"mesh": mesh}))["meshes"]:
            return with_admin_names(hint, rows[0]["admins"])
    return hint


def not_an_admin(ask: Ask, mesh: MeshName) -> LocalError:
    """The `not-an-admin` error, for a command that checks the permission before it sends a request."""
    hint = f"run this on an admin's machine; `smeg-cli admin list {mesh['name']}` lists all admins"
    message = f"this node is not an admin of {mesh['name']}"
    hint = hint_with_admins(ask, mesh["id"], hint)
    if offline := _only_admin_if_offline(ask, mesh["id"]):
        hint = with_recovery_hint(hint, offline)
    return LocalError("not-an-admin", message, hint)


def _only_admin_if_offline(ask: Ask, mesh: str) -> str | None:
    with suppress(SmegError):  # The caller has an error to report already.
        nodes = {admin["node"] for admin in ask(ADMIN_LIST({"mesh": mesh}))["admins"] if admin["node"]}
        member = ask(SHOW({"mesh": mesh, "name": nodes.pop()}))["member"] if len(nodes) == 1 else None
        if member is not None and member["state"] in ("pruned", "daemon-down"):
            return member["name"]
    return None


def _is_inactive(ask: Ask, mesh: str) -> bool:
    return any(row["id"] == mesh and row["state"] != "active" for row in ask(STATUS({}))["meshes"])


def may_be_admin(ask: Ask, mesh: str) -> bool:
    """False only if this node is certainly no admin. Check it before inviting: the daemon logs each failed command."""
    admin_list = ask(ADMIN_LIST({"mesh": mesh}))
    # `root` says that this node has the mesh's root key. An admin whose node is unknown may be this node.
    return admin_list["root"] or any(admin["self"] or not admin["node"] for admin in admin_list["admins"])
