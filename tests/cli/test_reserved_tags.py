"""No command gives a machine a tag that is reserved for owners and sign-on."""

import pytest

from tests.cli.commands import run


@pytest.mark.parametrize("command", ["grant home pi", "invite home", "device add home phone"])
@pytest.mark.parametrize("tag", ["user--bo", "sso-name--bo"])
def test_a_reserved_tag_is_refused(daemon, command: str, tag: str) -> None:
    result = run(daemon, *command.split(), "--tag", tag)
    assert (result.exit_code, "use --owner" in result.stderr) == (2, True)
