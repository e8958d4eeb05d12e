"""Words the bindings whose holder is gone or has another name, for `rules status` and the web UI."""

from collections.abc import Iterator

from smeg.acl.bindings import Binding, Holders, Use, bindings, command_to_rebind
from smeg.commands.rules import StaleBinding
from smeg.crdt.inventory import Inventory
from smeg.model.settings.owners import NAMED, SELF, is_owner_id, name_in, owners_of


def stale_bindings(inventory: Inventory, mesh: str) -> Iterator[StaleBinding]:
    holders = Holders(inventory)
    for binding in bindings(inventory.facts.settings):
        holder = binding.holder
        new_name = holders.new_name(holder, binding.name) if binding.use is Use.RULES else None
        if holders.is_gone(holder):
            yield _gone(binding, holders, mesh)
        elif new_name:
            message = f"{binding.name} in the rules is now called {new_name}"
            yield _row(binding, "renamed", message, f"write {new_name} there, with `smeg-cli rules edit {mesh}`")
        elif binding.use is Use.RULES and is_owner_id(holder) and holder != SELF and not holders.has_machine(holder):
            yield _unused(binding, mesh)


def _unused(binding: Binding, mesh: str) -> StaleBinding:
    message = f"{binding.name} in the rules has no machine; it waits for"
    if not binding.holder.startswith(NAMED):
        return _row(binding, "unused", f"{message} only that account", "")
    name = name_in(binding.holder)
    hint = f"if that person has left, run `smeg-cli evict-owner {mesh} {name}`"
    return _row(binding, "unused", f"{message} the next `--owner {name}`", hint)


def _gone(binding: Binding, holders: Holders, mesh: str) -> StaleBinding:
    subject = binding.subject.removesuffix(".")
    match binding.use:
        case Use.RULES:
            message = f"the rules name {subject}, who is gone; they do not apply to another with this name"
            hint = f"remove the name with `smeg-cli rules edit {mesh}`"
            if _has_namesake(binding, holders):
                hint = f"to give them to the new {subject}, run `{command_to_rebind(mesh, [subject])}` on an admin"
                return {**_row(binding, "gone", message, hint), "can_rebind": True}
        case Use.REACH:
            message = f"the reach of {name_in(subject)} has {binding.name}, which is gone"
            hint = f"`smeg-cli revoke {mesh} --owner {name_in(subject)} --reach {binding.name}` removes it"
        case Use.RECORD:
            message, hint = f"the DNS record {subject} points to a machine that is gone", "see `smeg-cli name list`"
        case Use.SERVICE:
            message, hint = f"a provider of the service {subject} is gone", "see `smeg-cli name list`"
    return _row(binding, "gone", message, hint)


def _has_namesake(binding: Binding, holders: Holders) -> bool:
    hosts = holders.hosts.values()
    if is_owner_id(binding.holder):
        return any(f"user:{owner.name}" == binding.name for host in hosts for owner in owners_of(host.tags))
    return any(binding.name in (host.name, host.alias) for host in hosts)


def _row(binding: Binding, state: str, message: str, hint: str) -> StaleBinding:
    return StaleBinding(
        use=binding.use.value, subject=binding.subject, state=state, can_rebind=False, message=message, hint=hint
    )
