"""Saves the root key of a mesh on this node, or deletes it. The key is needed only to add and remove admins.

`smeg-cli root export` takes it from a backup, so that it does not pass the control socket.
"""

from __future__ import annotations

from binascii import a2b_base64
from dataclasses import replace

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import KEY_BYTES, Secret, node_key
from smeg.errors import LocalError
from smeg.local.authority import Authority
from smeg.local.saving import Purpose, Saving

COMMANDS = frozenset({"root-use", "root-forget"})


def change(authority: Authority, saving: Saving, request: m.Request, now: float) -> list[Message]:
    """Save the root key, or delete it. Raises `LocalError`."""
    if saving.is_pending(Purpose.ROOT_KEY):
        raise LocalError("busy", "the root key is being saved", "try again in a moment")
    stored = saving.stored
    root = _key_in(request) if request.command == "root-use" else None
    if root is not None and node_key(root) != stored.root:
        raise LocalError("wrong-root", f"this is not the root key of {stored.name}", "give the file of that mesh")
    answer = {"mesh": stored.name}
    if root == stored.root_seed:
        return [m.Reply(request.ticket, {**answer, "already": True})]

    def saved(now: float) -> list[Message]:
        authority.set_root_key(root)
        return []

    changed = replace(stored, root_seed=root)
    return saving.save_files(Purpose.ROOT_KEY, changed, now, reply=m.Reply(request.ticket, answer), on_saved=saved)


def _key_in(request: m.Request) -> Secret:
    try:
        # The argument is the base64 text from the key's file.
        seed = a2b_base64(str(request.arguments.get("root", "")), strict_mode=True)
    except ValueError:
        seed = b""
    if len(seed) != KEY_BYTES:
        raise LocalError("wrong-root", "this is not a root key", "give a file from `smeg-cli root export`")
    return Secret(seed)
