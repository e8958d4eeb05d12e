"""The commands by which a user changes this node's profile: its alias, its description and its services."""

from __future__ import annotations

from dataclasses import replace

from smeg import messages as m
from smeg.core import Message
from smeg.dns_labels import spelt
from smeg.documents.addresses import node_id
from smeg.documents.profile import PROTOCOLS, NodeProfile, read_service
from smeg.errors import LocalError, Problem
from smeg.local.context import Arguments, MeshContext
from smeg.local.directory import MemberDirectory
from smeg.local.saving import Purpose
from smeg.notation import ordinary

COMMANDS = ("put-alias", "put-description", "set-service", "delete-service")


def change_profile(context: MeshContext, request: m.Request, now: float) -> list[Message]:
    """Carry out one of `COMMANDS`, and publish the new profile at once."""
    directory, publishing, saving = context.directory, context.publishing, context.saving
    if saving.is_pending(Purpose.PROFILE):
        raise LocalError("busy", "another change to this node is still being saved", "try again in a moment")
    before = saving.stored.profile
    profile = revised(before, request.command, request.arguments)
    reply = m.Reply(request.ticket, profile.json())
    if profile == before:
        return [reply]
    if profile.alias and profile.alias != before.alias:
        _check_alias_is_free(directory, profile.alias)

    def failed(problem: Problem, now: float) -> list[Message]:
        publishing.writer.revert_profile(before)
        return []

    record = publishing.write_profile(profile, now)
    changed = replace(saving.stored, profile=profile)
    return saving.save_files(Purpose.PROFILE, changed, now, publish=(record.raw,), reply=reply, on_failed=failed)


def _check_alias_is_free(directory: MemberDirectory, alias: str) -> None:
    """Raise `LocalError` if another member has this alias, or has it as its name: an alias takes precedence."""
    own_name = next((member.record.name for member in directory.members.values() if member.key == directory.own), None)
    for member in directory.members.values():
        name = member.record.name
        if member.key == directory.own or alias not in (member.record.profile.alias, name):
            continue
        kind = "alias" if alias == member.record.profile.alias else "name"
        node, dead = node_id(member.key)[:12], directory.is_pruned(member.key)
        message = f"{alias} is the {kind} of {name}, {node}{', which is dead' if dead else ''}"
        hint = "choose another alias"
        if dead or name == own_name:
            # After a reinstallation a host is a new node. Only an admin can confirm that the old one is gone.
            evict = f"smeg-cli evict {directory.mesh_name} {node}"
            hint = f"if {node} is this host before a reinstallation, run `{evict}` on the node with the admin key"
        raise LocalError("alias-taken", message, hint)


def revised(profile: NodeProfile, command: str, arguments: Arguments) -> NodeProfile:
    """The profile after one of `COMMANDS`. Raises `LocalError`: `bad-argument`, `unknown-service`."""
    try:
        match command, arguments:
            case "put-alias", {"alias": str(alias)}:
                return replace(profile, alias=spelt(alias))
            case "put-description", {"description": str(description)}:
                # Replace any kind of whitespace by single spaces, and drop the line break at the end of a file.
                return replace(profile, description=ordinary(description))
            case "set-service", {"service": service}:
                return profile.with_service(read_service(service))
            case "delete-service", {"name": str(name)}:
                return _without(profile, name, arguments.get("protocol"))
    except ValueError as error:
        raise LocalError("bad-argument", str(error), f"see `smeg-cli {command} --help`") from error
    raise LocalError("bad-argument", f"{command} needs a value", f"see `smeg-cli {command} --help`")


def _without(profile: NodeProfile, name: str, protocol: object) -> NodeProfile:
    gone = {(name.lower(), each) for each in PROTOCOLS if protocol in (None, each)}
    kept = tuple(service for service in profile.services if service.name_and_protocol not in gone)
    if kept == profile.services:
        known = ", ".join("/".join(service.name_and_protocol) for service in profile.services) or "none"
        raise LocalError(
            "unknown-service", f"this node does not announce a service {name[:40]!r}", f"this node announces {known}"
        )
    return replace(profile, services=kept)
