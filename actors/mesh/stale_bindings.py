"""Warns about the access rules and reaches that refer to a machine which is removed.

Previews show the warnings too, so each message has to be true before and after the removal.
"""

from collections.abc import Iterator

from actors.mesh.directory import MemberDirectory
from smeg.acl.bindings import Binding, Holders, Use, bindings
from smeg.commands.values import ProblemRow, problem_row
from smeg.documents.addresses import overlay_address
from smeg.documents.keys import wireguard_text
from smeg.errors import Problem
from smeg.model.devices.device_list import Device
from smeg.model.settings.owners import NAMED, name_in


def stale_device_warnings(directory: MemberDirectory, device: Device) -> list[ProblemRow]:
    mesh = directory.mesh_name
    found = []
    for each in bindings(directory.facts.settings):
        if each.holder != wireguard_text(device.wireguard):
            continue
        if each.use is Use.REACH:
            found.append(stale_reach(directory, each, device.name))
        else:
            hint = f"remove it with `smeg-cli rules edit {mesh}`"
            found.append(stale_rules(each.name, hint))
    found += waiting_rules(directory, {str(overlay_address(directory.facts.mesh, device.wireguard))})
    return list(map(problem_row, found))


def waiting_rules(directory: MemberDirectory, leaving: set[str]) -> Iterator[Problem]:
    """Warn of the people in the rules who lose their last machine. `leaving` has the ids of inventory entries."""
    settings = directory.facts.settings
    named = {each.holder for each in bindings(settings) if each.use is Use.RULES and each.holder.startswith(NAMED)}
    named -= settings.ended_owners
    if not named:
        return
    inventory = directory.inventory
    losing = {id_ for each in inventory.machines if each.id in leaving for id_ in named & inventory.tags_of(each)}
    for each in inventory.machines if losing else ():
        if each.id not in leaving:
            losing -= inventory.tags_of(each)
    for name in sorted(map(name_in, losing)):
        message = f"the rules for user:{name} stay, and apply to the next machine with `--owner {name}`"
        hint = f"if this person has left, run `smeg-cli evict-owner {directory.mesh_name} {name}`"
        yield Problem("stale-rules", message, hint)


def stale_rules(names: str, hint: str) -> Problem:
    return Problem("stale-rules", f"the access rules refer to {names}, and do not apply to a replacement", hint)


def stale_reach(directory: MemberDirectory, binding: Binding, name: str) -> Problem:
    person = name_in(binding.subject)
    message = f"the reach of {person} has {name}, and does not apply to a replacement"
    items = (each for each in directory.facts.settings.reaches[binding.subject] if each.name == binding.name)
    whose = f"{directory.mesh_name} --owner {person}"
    revoke = f"`smeg-cli revoke {whose} --reach {binding.name}`"
    grant = f"`smeg-cli grant {whose} --reach {' --reach '.join(Holders(directory.inventory).reach_texts(items))}`"
    return Problem("stale-reach", message, f"remove it with {revoke}; once a replacement has joined, run {grant}")
