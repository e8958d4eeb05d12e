"""Every command of the Mesh actor has a function, and a method is never called with another object than its own."""

import pytest

from actors.mesh.admin.dns_records import DnsRecordCommands
from actors.mesh.admin.setup.commands import SetupCommands
from actors.mesh.behaviours import Behaviours
from actors.mesh.command_handlers import handler_for
from actors.mesh.command_queue import HANDLER_MODULES
from smeg.commands.catalogue import COMMANDS
from smeg.commands.devices import ASK_PEER
from smeg.commands.meshes import TEST_PORTS
from smeg.commands.profile import PUT_ALIAS
from smeg.model.membership.record_settings import MeshSettings, RoleSetting
from tests.helpers.builders import MadeMesh
from tests.mesh.worlds import context_of


@pytest.fixture
def node() -> Behaviours:
    mesh = MadeMesh("home")
    return Behaviours(context_of(mesh, mesh.founder("own")), MeshSettings("own", RoleSetting.PEER, ()))


MESH_COMMANDS = [command for command in COMMANDS if command.actor == "mesh" and command not in (TEST_PORTS, ASK_PEER)]


@pytest.mark.parametrize("command", MESH_COMMANDS, ids=lambda command: command.name)
def test_every_command_has_a_function(node: Behaviours, command) -> None:
    assert HANDLER_MODULES, "importing them registers their handlers"
    dns_commands = DnsRecordCommands(node.context, "smeg", ())
    setup_commands = SetupCommands(node.context, "smeg", ())
    assert callable(handler_for(command, node.context, (*node.with_commands, dns_commands, setup_commands)))


@pytest.mark.parametrize("count", [0, 2])
def test_a_method_needs_exactly_one_object(node: Behaviours, count: int) -> None:
    with pytest.raises(LookupError, match=f"{count} objects .* put-alias"):
        handler_for(PUT_ALIAS, node.context, [node.rules, *[node.profile] * count])
