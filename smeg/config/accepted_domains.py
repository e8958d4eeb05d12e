"""Decides which outside domains this host accepts from its meshes after `name accept` or `name decline`."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from smeg.config.configuration import Config
from smeg.domains import MAX_DOMAINS, closest, external_domain
from smeg.errors import LocalError, set_in_configuration_error
from smeg.replacing import replace


def checked_domain(text: str) -> str:
    """Raises `LocalError`."""
    try:
        return external_domain(text)
    except ValueError as error:
        raise LocalError("bad-argument", f"the domain {error}", "give a domain such as office.lan") from None


def mesh_zones(config: Config, meshes: Mapping[str, str]) -> list[str]:
    """The zones of these meshes on this host, by id and by name."""
    return [f"{label}.{config.dns_zone}" for mesh in meshes.items() for label in mesh]


def with_domain(accepted: Mapping[str, str], domain: str, mesh: str | None) -> dict[str, str]:
    """The domains after one is accepted for a mesh, or with None for no mesh. Raises `LocalError`."""
    others = {each: its_mesh for each, its_mesh in accepted.items() if each != domain}
    if mesh is not None and len(others) >= MAX_DOMAINS:
        hint = "remove one with `smeg-cli name decline DOMAIN`"
        raise LocalError("too-many-names", f"a host can accept at most {MAX_DOMAINS} domains", hint)
    return others if mesh is None else {**others, domain: mesh}


def after_accepting(
    config: Config, meshes: Mapping[str, str], domain: str, mesh: str | None, read_saved: Callable[[], dict[str, str]]
) -> tuple[Config, bool]:
    """The configuration after a domain is accepted for a mesh, or with None for no mesh, and whether its domains differ
    from the saved domains. `meshes` has the names of this node's meshes by id. Raises `LocalError`."""
    if mesh is not None and (domain == config.dns_zone or closest(domain, mesh_zones(config, meshes))):
        raise LocalError("bad-argument", f"{domain} is reserved for the zones of meshes", "use another domain")
    by_key = config.domains_by_key(meshes)
    if by_key.get(domain, mesh) != mesh:
        raise set_in_configuration_error("acceptNames", f"the mesh that may use {domain}")
    if domain in by_key:
        return config, False
    saved = read_saved()
    wanted = with_domain(saved, domain, mesh)
    if mesh is None and domain not in {**saved, **config.accepted} and (wider := closest(domain, by_key | wanted)):
        hint = f"run `smeg-cli name decline {wider}`, and accept narrower domains"
        raise LocalError("bad-argument", f"{domain} is accepted as a part of {wider}", hint)
    return replace(config, accepted=wanted), wanted != saved
