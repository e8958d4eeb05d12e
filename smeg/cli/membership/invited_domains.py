"""Implements `--accept-names` of `up` and `join-mesh`: `name accept` for the domains that an invitation names."""

from collections.abc import Sequence
from typing import NotRequired, TypedDict

import click

from smeg.cli.program import report, report_with_hint
from smeg.client.accepted_domains import accept_domain, is_public_top_level
from smeg.commands.declaration import Ask
from smeg.commands.meshes import LIST_MESHES
from smeg.commands.names import LIST_NAMES
from smeg.commands.values import ProblemRow, problem_row
from smeg.config.accepted_domains import parse_domain
from smeg.errors import LocalError, Problem, SmegError
from smeg.util.domains import closest


class InvitedDomains(TypedDict):
    """The fields that `--accept-names` adds to the output."""

    accepted_names: NotRequired[list[str]]
    refused_names: NotRequired[list[ProblemRow]]


def _checked_domains(_context: click.Context, _option: click.Parameter, texts: Sequence[str]) -> tuple[str, ...]:
    try:
        domains = tuple(dict.fromkeys(map(parse_domain, texts)))
    except LocalError as error:
        raise click.BadParameter(error.problem.message) from None
    for domain in filter(is_public_top_level, domains):
        raise click.BadParameter(f"{domain} is a top-level domain, so admins could redirect every name in it")
    return domains


accept_names_option = click.option(
    "--accept-names", "domains", multiple=True, metavar="DOMAIN", callback=_checked_domains,
    help="Let the mesh's admins define this host's DNS names in DOMAIN, as `name accept` does; can be repeated.",
)  # fmt: skip


def accept_invited_domains(ask: Ask, mesh_id: str, domains: Sequence[str]) -> tuple[InvitedDomains, bool]:
    """The outcome, and whether it is a change. Failures are not raised, because the machine has joined by now."""
    if not domains:
        return {}, False
    changed = False
    accepted = []
    refused = []
    for domain in domains:
        try:
            _check_not_taken(ask, mesh_id, domain)
            changed |= accept_domain(ask, mesh_id, domain, None)["changed"]
        except SmegError as error:
            cause = error.problem
            refused.append(problem_row(Problem(cause.code, f"{domain} is not accepted: {cause.message}", cause.hint)))
        else:
            accepted.append(domain)
    return {"accepted_names": accepted, "refused_names": refused}, changed


def _check_not_taken(ask: Ask, mesh_id: str, domain: str) -> None:
    """An invitation must not take names from another mesh. A subdomain would, because the longest suffix wins."""
    meshes = ask(LIST_MESHES({}))["meshes"]
    holders = {each: mesh for mesh in meshes for each in ask(LIST_NAMES({"mesh": mesh["id"]}))["accepted"]}
    taken = closest(domain, holders)
    if taken is not None and holders[taken]["id"] != mesh_id:
        message = f"this host accepts the names in {taken} from {holders[taken]['name']}"
        raise LocalError("name-taken", message, f"to change that, run `smeg-cli name accept {mesh_id} {domain}`")


def report_invited_domains(mesh_name: str, result: InvitedDomains) -> None:
    for domain in result.get("accepted_names", ()):
        undo = f"`smeg-cli name decline {domain}` undoes that"
        report("note", f"the admins of {mesh_name} now define the names in {domain}; {undo}")
    for problem in result.get("refused_names", ()):
        report_with_hint("problem", problem)
