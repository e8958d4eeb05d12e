"""Joins a mesh after a sign-in in a browser, for `smeg-cli up URL`."""

import sys

import click

from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.cli.setup.join_or_create import MeshSetup, existing_mesh, join
from smeg.client.configuring import config_or_defaults
from smeg.client.disk_failures import require_working_disk
from smeg.client.polling import poll_for
from smeg.client.sign_on_client import SignOnClient
from smeg.commands.node import STATUS
from smeg.commands.sign_on import JoinResponse
from smeg.edges.underlay.http_proxy import find_proxy
from smeg.errors import LocalError
from smeg.problems.members import ACCESS_ENDING, MEMBERSHIP_EXPIRED

_EXTENSION_SECONDS = 90.0
"""How long a new lease (the time for which a sign-in grants access) may take to reach this machine."""
_MAX_LINE_CHARACTERS = 200


def join_by_sign_in(settings: CliSettings, url: str, deadline: float | None) -> MeshSetup:
    """Let the user sign in at `url`. A new machine gets a join token, and a member gets a new lease instead."""
    service = SignOnClient(url, find_proxy(config_or_defaults()))
    node = settings.ask(STATUS({}))["node"]
    service.check()
    click.echo(f"Sign in with any browser, and type the code that it shows:\n\n    {service.link}\n", err=True)
    answer = _ask_for_code(service, node)
    report("note", f"you are signed in as {answer['owner']}")
    if answer["token"] is not None:
        return join(settings, answer["token"], deadline)
    return _await_extension(settings, answer["mesh"], url)


def _ask_for_code(service: SignOnClient, node: str) -> JoinResponse:
    while True:
        click.echo("Code: ", nl=False, err=True)
        line = sys.stdin.readline(_MAX_LINE_CHARACTERS)
        if not line:
            raise LocalError("no-code", "no code was typed", "run this at a terminal; scripts join with a token")
        try:
            return service.redeem(line.encode("ascii", "ignore").decode(), node)
        except LocalError as error:
            if error.problem.code != "code-wrong":
                raise
            report("problem", str(error))


def _await_extension(settings: CliSettings, mesh: str, url: str) -> MeshSetup:
    if all(row["id"] != mesh for row in settings.ask(STATUS({}))["meshes"]):
        message = "the mesh lists this machine as a member, but smeg-node here is not in that mesh"
        raise LocalError("unknown-mesh", message, f"remove the machine at {url}, and run this again")
    for _ in poll_for(_EXTENSION_SECONDS, interval=0.5):
        status = settings.ask(STATUS({"mesh": mesh}))
        codes = {each["code"] for each in (*status["problems"], *status["notes"])}
        has_old_lease = ACCESS_ENDING.code in codes or MEMBERSHIP_EXPIRED.code in codes
        if status["meshes"][0]["state"] == "active" and not has_old_lease:
            return existing_mesh(status["meshes"][0], has_joined=False)
    require_working_disk(settings.ask)
    raise LocalError("no-answer", "the new lease has not reached this machine yet", "see `smeg-cli status`")
