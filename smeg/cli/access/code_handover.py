"""Implements `smeg-cli recovery-code`, which moves a mesh's root key from this node to its user.

The code appears only on a terminal. The key is deleted only after the user has given the whole code back, when it was
no longer on the screen.
"""

from base64 import b64decode

import click

from smeg.cli.access.recovery_code import ANSWER_SECONDS, MAX_ATTEMPTS, ask_hidden
from smeg.cli.access.root_key import read_root_key
from smeg.cli.interrupts import signals_as_interrupts
from smeg.cli.output import print_message, sanitise
from smeg.cli.parameters import mesh_argument
from smeg.cli.program import report, with_settings
from smeg.cli.secret_terminal import hidden_input, read_answer, shown
from smeg.cli.settings import CliSettings
from smeg.commands.admins import ADMIN_LIST, ROOT_EXPORTED, ROOT_FORGET
from smeg.commands.values import MeshName
from smeg.documents.recovery_codes import read_code, significant_characters, write_code
from smeg.errors import LocalError


@click.command("recovery-code")
@mesh_argument
@with_settings
def recovery_code(settings: CliSettings, mesh: str) -> None:
    """Show the recovery code of MESH once, and delete it here.

    The code is the root key, which appoints admins. Keep it away from this machine: it gets the mesh back if the
    machine is lost or stolen. The command needs a terminal, and deletes the key only when you have typed the code
    again. Earlier backups still contain it.
    """
    admins = settings.ask(ADMIN_LIST({"mesh": mesh}))
    if not admins["root"]:
        hint = "a saved code cannot be shown again; otherwise run this on the machine that created the mesh"
        raise LocalError("no-root-key", f"the root key of {mesh} is not on this node", hint)
    if not settings.can_ask:
        hint = f"a script can save the key with `smeg-cli root export {mesh} FILE`"
        raise LocalError(
            "no-terminal", "the recovery code is shown only on a terminal, and never as JSON or YAML", hint
        )
    hand_over_code(settings, {"name": mesh, "id": admins["mesh"]})


def hand_over_code(settings: CliSettings, mesh: MeshName) -> None:
    """Needs a terminal. Raises `LocalError`, also if the user skips it (`root-not-exported`)."""
    seed = b64decode(read_root_key(settings, mesh["id"]))
    with signals_as_interrupts(), hidden_input():
        is_saved = _has_user_saved(seed, mesh["name"])
    if not is_saved:
        hint = f"save its recovery code later with `smeg-cli recovery-code {mesh['name']}`"
        raise LocalError("root-not-exported", f"the root key of {mesh['name']} stays on this machine", hint)
    settings.ask(ROOT_EXPORTED({"mesh": mesh["id"]}))
    settings.ask(ROOT_FORGET({"mesh": mesh["id"]}))
    report("done", "the code is no longer on this machine")


def _has_user_saved(seed: bytes, mesh: str) -> bool:
    purpose = f"If this machine is lost or stolen, this recovery code gets {sanitise(mesh)} back."
    print_message(f"\n{purpose} Keep it elsewhere.", err=True)
    for _ in range(MAX_ATTEMPTS):
        print_message("Press Enter when you have saved it:\n", err=True)
        with shown(f"    {write_code(seed)}"):
            has_answered = read_answer(ANSWER_SECONDS) is not None
        if not has_answered:
            return False

        typed = ask_hidden("Now type or paste it, or nothing to skip:")
        if not significant_characters(typed):
            return False
        try:
            if read_code(typed) == seed:
                return True
            report("error", "this is the recovery code of another mesh")
        except LocalError as error:
            report("error", error.problem.message)
    return False
