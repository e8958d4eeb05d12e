"""Applies `smeg-cli name accept` and `name decline` to the set of accepted domains.

An accepted domain, such as `office.lan`, lies outside the meshes' own DNS zones. This host lets the admins of one mesh
define DNS records in it. Throughout, `meshes` maps the ids of this node's meshes to their names.
"""

from collections.abc import Callable, Mapping

from smeg.config.configuration import Config
from smeg.errors import LocalError, set_in_configuration_error
from smeg.util.domains import MAX_DOMAINS, closest, external_domain
from smeg.util.replacing import replace

Reader = Callable[[], dict[str, str]]
"""Reads the accepted domains from disk, each with the id of its mesh."""
Outcome = tuple[Config, bool]
"""The new configuration, and whether its domains have to be saved."""


def parse_domain(text: str) -> str:
    """Validate and normalise a domain. Raises `LocalError`."""
    try:
        return external_domain(text)
    except ValueError as error:
        raise LocalError("bad-argument", f"the domain {error}", "give a domain such as office.lan") from None


def mesh_zones(config: Config, meshes: Mapping[str, str]) -> list[str]:
    """The DNS zones of these meshes on this host. Each mesh has one by its id and one by its name."""
    return [f"{label}.{config.dns_zone}" for mesh_id, name in meshes.items() for label in (mesh_id, name)]


def without_domain(accepted: Mapping[str, str], domain: str) -> dict[str, str]:
    return {each: mesh for each, mesh in accepted.items() if each != domain}


def with_domain(accepted: Mapping[str, str], domain: str, mesh: str) -> dict[str, str]:
    """Raises `LocalError` if there would be too many domains."""
    others = without_domain(accepted, domain)
    if len(others) >= MAX_DOMAINS:
        hint = "remove one with `smeg-cli name decline DOMAIN`"
        raise LocalError("too-many-names", f"a host can accept at most {MAX_DOMAINS} domains", hint)
    return {**others, domain: mesh}


def after_accepting(config: Config, meshes: Mapping[str, str], domain: str, mesh: str, read_saved: Reader) -> Outcome:
    """Raises `LocalError` if the domain is reserved, is configured for another mesh, or would exceed `MAX_DOMAINS`."""
    if domain == config.dns_zone or closest(domain, mesh_zones(config, meshes)):
        raise LocalError("bad-argument", f"{domain} is reserved for the zones of meshes", "use another domain")
    if configured_mesh := config.configured_domains(meshes).get(domain):
        if configured_mesh != mesh:
            raise set_in_configuration_error("acceptNames", f"the mesh that may use {domain}")
        return config, False
    saved = read_saved()
    wanted = with_domain(saved, domain, mesh)
    needs_saving = wanted != saved
    return replace(config, accepted=wanted), needs_saving


def after_declining(config: Config, meshes: Mapping[str, str], domain: str, read_saved: Reader) -> Outcome:
    """The result of declining `domain`. Raises `LocalError` if the configuration or a parent domain accepts it."""
    configured = config.configured_domains(meshes)
    if domain in configured:
        raise set_in_configuration_error("acceptNames", f"the mesh that may use {domain}")
    saved = read_saved()
    is_accepted_itself = domain in saved or domain in config.accepted
    parent = None if is_accepted_itself else closest(domain, configured | saved)
    if parent:
        hint = f"run `smeg-cli name decline {parent}`, and accept narrower domains"
        raise LocalError("bad-argument", f"{domain} is accepted as a part of {parent}", hint)
    needs_saving = domain in saved
    return replace(config, accepted=without_domain(saved, domain)), needs_saving
