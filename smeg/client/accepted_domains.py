"""Changes the domains outside a mesh's own DNS zone in which this host accepts the mesh's DNS records.

The list is a file beside the configuration. An unprivileged daemon cannot write it, so root writes the file here, and
then repeats the request. Root takes neither the path nor the domain from the daemon, which it does not trust.
"""

import os
import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from smeg.commands.declaration import Ask, Call
from smeg.commands.names import ACCEPT_DOMAIN, DECLINE_DOMAIN, LIST_NAMES, NEEDS_ROOT, ChangedDomain, NameRow
from smeg.config.accepted_domains import with_domain, without_domain
from smeg.edges.disk.accepted_names import FILE, empty_if_damaged, read_accepted, write_accepted
from smeg.edges.disk.files import store_errors
from smeg.edges.system.user_files import PUBLIC
from smeg.errors import LocalError, suppress_codes
from smeg.util.default_paths import default_config_file
from smeg.util.domains import PRIVATE_TOP_LEVEL, external_domain, is_within

_Edit = Callable[[Mapping[str, str]], dict[str, str]]
"""Takes the accepted domains, each with the id of its mesh, and returns the changed ones."""


def is_public_top_level(domain: str) -> bool:
    return "." not in domain and domain not in PRIVATE_TOP_LEVEL


def has_names_in(row: NameRow, domain: str) -> bool:
    """Whether a record is in `domain`, or covers it as a wildcard or a split DNS domain."""
    base = row["name"].removeprefix("*.")
    has_names_below = row["forwarded"] or base != row["name"]
    return is_within(base, domain) or (has_names_below and is_within(domain, base))


def domains_for_newcomers(ask: Ask, mesh: str) -> list[str]:
    """The domains that an invitation suggests: those that this host accepts from the mesh, and that have a record."""
    listed = ask(LIST_NAMES({"mesh": mesh}))
    in_use = (domain for domain in listed["accepted"] if any(has_names_in(row, domain) for row in listed["names"]))
    return [domain for domain in in_use if not is_public_top_level(domain)]


def up_command(invitation: str, domains: Sequence[str]) -> str:
    """The command for a new machine. `invitation` is a code, a URL or a file, as it is to be typed."""
    options = "".join(f" --accept-names {shlex.quote(domain)}" for domain in domains)
    return f"smeg-cli up {invitation}{options}"


def accept_domain(ask: Ask, mesh_id: str, domain: str, config_file: Path | None) -> ChangedDomain:
    call = ACCEPT_DOMAIN({"mesh": mesh_id, "domain": domain})
    return _change(ask, call, config_file, lambda accepted: with_domain(accepted, external_domain(domain), mesh_id))


def decline_domain(ask: Ask, domain: str, config_file: Path | None) -> ChangedDomain:
    call = DECLINE_DOMAIN({"domain": domain})
    return _change(ask, call, config_file, lambda accepted: without_domain(accepted, external_domain(domain)))


def _change(ask: Ask, call: Call[ChangedDomain], config_file: Path | None, edit: _Edit) -> ChangedDomain:
    """Send `call`. If the daemon needs root, `edit` the file and retry. Undo the edit if the daemon does not see it."""
    if os.geteuid() != 0:
        return ask(call)
    with suppress_codes(NEEDS_ROOT):
        return ask(call)
    folder = (config_file or default_config_file(True, {})).parent
    with store_errors(f"create the folder {folder}"):
        folder.mkdir(0o755, exist_ok=True)
    before = empty_if_damaged(lambda: read_accepted(folder))
    write_accepted(folder, edit(before), PUBLIC)
    with suppress_codes(NEEDS_ROOT):
        return ask(call)
    write_accepted(folder, before, PUBLIC)
    hint = "name the configuration file of smeg-node with --config"
    raise LocalError(NEEDS_ROOT, f"smeg-node does not read {folder / FILE}", hint)
