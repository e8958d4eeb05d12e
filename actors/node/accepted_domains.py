"""Handles the commands with which the host's owner lets a mesh answer for a DNS domain outside its zone."""

from functools import partial

from actors.node.mailbox import Outbox
from actors.node.reloading import ReloadHandler
from actors.root_helper.protected_files import read_accepted_domains, save_accepted_domains
from smeg import messages as m
from smeg.commands.names import ChangedDomain
from smeg.config.accepted_domains import after_accepting, after_declining
from smeg.config.configuration import Config
from smeg.config.reloading import compare
from smeg.edges.disk.accepted_names import empty_if_damaged
from smeg.edges.disk.state_files import ACCEPTED_NAMES
from smeg.errors import LocalError


def accept_domain(reloading: ReloadHandler, request_id: int, domain: str, mesh: str, now: float) -> list[Outbox]:
    """Let the mesh with this id answer for the domain. Raises `LocalError`."""
    if reloading.factory.environment.is_simulated:
        raise LocalError("no-configuration", "a simulated host accepts no domains")
    config = reloading.factory.config
    names = reloading.meshes.names()
    read_saved = partial(empty_if_damaged, partial(read_accepted_domains, config.state_dir))
    wanted, is_unsaved = after_accepting(config, names, domain, mesh, read_saved)
    if is_unsaved:
        save_accepted_domains(wanted, f"accept {names[mesh]} {domain}")
    if wanted is not config:  # The file is sound now, unless the configuration accepts the domain.
        wanted = wanted.without_damage(ACCEPTED_NAMES.name)
    return _apply(reloading, request_id, domain, wanted, now)


def decline_domain(reloading: ReloadHandler, request_id: int, domain: str, now: float) -> list[Outbox]:
    """Undo `accept_domain`. Raises `LocalError`."""
    if reloading.factory.environment.is_simulated:
        raise LocalError("no-configuration", "a simulated host accepts no domains")
    config = reloading.factory.config
    names = reloading.meshes.names()
    wanted, is_unsaved = after_declining(config, names, domain, partial(read_accepted_domains, config.state_dir))
    if is_unsaved:
        save_accepted_domains(wanted, f"decline {domain}")
    return _apply(reloading, request_id, domain, wanted, now)


def _apply(reloading: ReloadHandler, request_id: int, domain: str, wanted: Config, now: float) -> list[Outbox]:
    response = ChangedDomain(domain=domain, changed=bool(compare(reloading.factory.config, wanted).at_once))
    return [*reloading.apply_config(wanted, now), *domain_state(reloading), m.Reply(request_id, response)]


def domain_state(reloading: ReloadHandler) -> list[Outbox]:
    """The state message with the accepted domains. A simulated host serves no DNS, and sends none."""
    if reloading.factory.environment.is_simulated:
        return []
    return [m.DomainsAccepted(reloading.factory.config.domains_in_force(reloading.meshes.names()))]
