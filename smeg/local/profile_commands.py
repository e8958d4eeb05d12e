"""The commands by which a user changes this node's profile: its alias, its description and its services.

The profile is a field of this node's record. So a command signs a new record, and `saving` writes and publishes it.
Every member then has the profile in its `MembersChanged`, from which `smeg/names/index.py` makes the DNS names.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from smeg.commands.profile import (
    DELETE_SERVICE,
    PUT_ALIAS,
    PUT_DESCRIPTION,
    SET_SERVICE,
    ChangedCard,
    DeletingService,
    NewAlias,
    NewDescription,
    NewService,
)
from smeg.core import Message
from smeg.dns_labels import label_or_text
from smeg.documents.addresses import node_id
from smeg.documents.profile import PROTOCOLS, NodeProfile, read_service
from smeg.errors import LocalError, Problem
from smeg.local.carrying_out import carries_out
from smeg.local.context import MeshContext
from smeg.local.directory import MemberDirectory
from smeg.local.saving import Change
from smeg.notation import single_spaced


@carries_out(PUT_ALIAS)
def put_alias(context: MeshContext, arguments: NewAlias) -> Change[ChangedCard]:
    return _change(context, PUT_ALIAS.name, lambda profile: replace(profile, alias=label_or_text(arguments["alias"])))


@carries_out(PUT_DESCRIPTION)
def put_description(context: MeshContext, arguments: NewDescription) -> Change[ChangedCard]:
    # Replace any kind of whitespace by single spaces, and drop the line break at the end of a file.
    text = single_spaced(arguments["description"])
    return _change(context, PUT_DESCRIPTION.name, lambda profile: replace(profile, description=text))


@carries_out(SET_SERVICE)
def set_service(context: MeshContext, arguments: NewService) -> Change[ChangedCard]:
    return _change(context, SET_SERVICE.name, lambda profile: profile.with_service(read_service(arguments["service"])))


@carries_out(DELETE_SERVICE)
def delete_service(context: MeshContext, arguments: DeletingService) -> Change[ChangedCard]:
    name, protocol = arguments["name"], arguments.get("protocol")
    return _change(context, DELETE_SERVICE.name, lambda profile: _without(profile, name, protocol))


def _change(context: MeshContext, command: str, revised: Callable[[NodeProfile], NodeProfile]) -> Change[ChangedCard]:
    publishing, stored = context.publishing, context.saving.stored
    try:
        profile = revised(stored.profile)
    except ValueError as error:
        raise LocalError("bad-argument", str(error), f"see `smeg-cli {command} --help`") from error
    answer: ChangedCard = {**profile.json(), "changed": profile != stored.profile}
    if not answer["changed"]:
        return Change(answer=answer)
    if profile.alias and profile.alias != stored.profile.alias:
        _check_alias_is_free(context.directory, profile.alias)

    def failed(problem: Problem, now: float) -> list[Message]:
        publishing.writer.revert_profile(stored.profile)
        return []

    publishing.writer.set_profile(profile)
    files = replace(stored, profile=profile)
    return Change(files=files, documents=(publishing.sign_record(),), answer=answer, on_failed=failed)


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


def _without(profile: NodeProfile, name: str, protocol: str | None) -> NodeProfile:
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
