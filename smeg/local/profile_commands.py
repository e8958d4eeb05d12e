"""The commands by which a user changes this node's profile: its alias, its description and its services.

The profile is a field of this node's record. So a command signs a new record, and `saving` writes and publishes it.
Every member then has the profile in its `MembersChanged`, from which `smeg/names/index.py` makes the DNS names.
"""

from __future__ import annotations

from dataclasses import replace

from smeg.core import Message
from smeg.dns_labels import label_or_text
from smeg.documents.addresses import node_id
from smeg.documents.profile import PROTOCOLS, NodeProfile, read_service
from smeg.errors import LocalError, Problem
from smeg.local.arguments import Arguments
from smeg.local.context import MeshContext
from smeg.local.directory import MemberDirectory
from smeg.local.saving import Change
from smeg.notation import single_spaced


def change_profile(context: MeshContext, command: str, arguments: Arguments) -> Change:
    """Carry out one of the commands in `revised`."""
    publishing, stored = context.publishing, context.saving.stored
    profile = revised(stored.profile, command, arguments)
    if profile == stored.profile:
        return Change(answer=profile.json())
    if profile.alias and profile.alias != stored.profile.alias:
        _check_alias_is_free(context.directory, profile.alias)

    def failed(problem: Problem, now: float) -> list[Message]:
        publishing.writer.revert_profile(stored.profile)
        return []

    publishing.writer.set_profile(profile)
    files = replace(stored, profile=profile)
    return Change(files=files, documents=(publishing.sign_record(),), answer=profile.json(), on_failed=failed)


def _check_alias_is_free(directory: MemberDirectory, alias: str) -> None:
    """Raise `LocalError` if another member has this alias, or has it as its name: an alias takes precedence."""
    own = directory.members.get(directory.own)
    for member in directory.members.values():
        name = member.record.name
        if member.key == directory.own or alias not in (member.record.profile.alias, name):
            continue
        kind = "alias" if alias == member.record.profile.alias else "name"
        node, dead = node_id(member.key)[:12], directory.is_pruned(member.key)
        message = f"{alias} is the {kind} of {name}, {node}{', which is dead' if dead else ''}"
        hint = "choose another alias"
        if dead or (own is not None and name == own.record.name):
            # After a reinstallation a host is a new node. Only an admin can confirm that the old one is gone.
            evict = f"smeg-cli evict {directory.mesh_name} {node}"
            hint = f"if {node} is this host before a reinstallation, run `{evict}` on the node with the admin key"
        raise LocalError("alias-taken", message, hint)


def revised(profile: NodeProfile, command: str, arguments: Arguments) -> NodeProfile:
    """The profile after a command. Raises `LocalError`: `bad-argument`, `unknown-service`."""
    try:
        match command, arguments:
            case "put-alias", {"alias": str(alias)}:
                return replace(profile, alias=label_or_text(alias))
            case "put-description", {"description": str(description)}:
                # Replace any kind of whitespace by single spaces, and drop the line break at the end of a file.
                return replace(profile, description=single_spaced(description))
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
        announced = ", ".join("/".join(service.name_and_protocol) for service in profile.services) or "none"
        raise LocalError(
            "unknown-service",
            f"this node does not announce a service {name[:40]!r}",
            f"this node announces {announced}",
        )
    return replace(profile, services=kept)
