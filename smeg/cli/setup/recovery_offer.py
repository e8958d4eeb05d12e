"""Offers the recovery code at the end of a command that has created a mesh. A script gets a note in `status`."""

from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.commands.values import MeshName
from smeg.errors import SmegError


def offer_recovery_code(settings: CliSettings, mesh: MeshName) -> None:
    """The mesh exists in any case, so neither an error nor Ctrl-C fails the command."""
    if not settings.can_ask:
        return
    # Imported late: they load the code for backups, which is slow.
    from smeg.cli.access.code_handover import hand_over_code
    from smeg.cli.secret_terminal import is_in_foreground

    if not is_in_foreground():
        return
    try:
        hand_over_code(settings, mesh)
    except KeyboardInterrupt:
        pass
    except SmegError as error:
        if error.problem.code != "root-not-exported":
            report("warning", str(error.problem))
    except OSError as error:
        report("warning", str(error))
    else:
        return
    later = f"smeg-cli recovery-code {mesh['name']}"
    report("note", f"the root key of {mesh['name']} stays on this machine until you run `{later}`")
