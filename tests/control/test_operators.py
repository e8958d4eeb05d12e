"""An operator switches the exit node of a host that only its own users depend on, and gains nothing else."""

import os
import pwd
from ipaddress import IPv6Network, ip_network
from types import SimpleNamespace

import pytest

from actors.control.edges.server import _as_operator
from actors.control.reports.routes.operator_limits import check_operator
from actors.node.overrides import run_operator_override, run_override
from smeg.commands.catalogue import COMMANDS
from smeg.commands.exits import EXIT_PAUSE, EXIT_USE
from smeg.commands.protocol import Command, decode_request
from smeg.config.configuration import Config, defaults
from smeg.documents.keys import NodeKey
from smeg.edges.control_socket.callers import Caller
from smeg.edges.disk.exit_override import encode_exit_override, parse_exit_override
from smeg.errors import SmegError
from smeg.model.devices.device_list import Device
from smeg.model.routes.exit_choice import ExitExceptions, ExitOverride
from smeg.model.routes.route_policy import RoutePolicy
from smeg.util.replacing import replace

OWN = NodeKey(bytes(32))
VIEWER = Caller(1, os.geteuid(), os.getegid())
BY_ROOT = ExitOverride(True, or_direct=True, local_names=True, exceptions=ExitExceptions((ip_network("192.0.2.0/24"),)))
USE, OFF, PAUSE = (EXIT_USE, {"use": True}), (EXIT_USE, {"use": False}), (EXIT_PAUSE, {"use": False, "for": 60})


@pytest.fixture
def config() -> Config:
    return replace(defaults("laptop", True, {}), exit=BY_ROOT)


def test_a_viewer_is_told_of_the_option() -> None:
    with pytest.raises(SmegError) as refusal:
        _as_operator(Command("exit", {"use": False}), Caller(1, 54321, 54321))
    assert "--operator" in refusal.value.problem.hint


def test_an_operator_has_only_the_commands_that_switch_the_exit_node(monkeypatch) -> None:
    name = pwd.getpwuid(VIEWER.user).pw_name
    monkeypatch.setattr("smeg.edges.system.accounts.listed_users", lambda group: ["no-such-user", name])
    assert [each.name for each in COMMANDS if each.access == "operators"] == ["exit", "exit", "exit-check"]
    assert _as_operator(Command("exit", {"use": False}), VIEWER).operator == name
    for command in (Command("exit", {"use": False, "offer": True}), Command("invite", {}), Command("unknown", {})):
        with pytest.raises(SmegError, match="only root"):
            _as_operator(command, VIEWER)


def test_a_request_cannot_name_its_sender() -> None:
    assert not decode_request(b'{"version": 1, "command": "exit", "arguments": {}, "operator": "ada"}').operator


@pytest.mark.parametrize(
    "option", [{"or_direct": True}, {"local_names": True}, {"exceptions": ["192.0.2.0/24"]}, {"node": "any text"}]
)
def test_options_and_unknown_nodes_are_refused(option: dict) -> None:
    check_operator([], OWN, RoutePolicy(), {"use": True, "node": "", "or_direct": False})
    with pytest.raises(SmegError):
        check_operator([], OWN, RoutePolicy(), {"use": True, **option})


@pytest.mark.parametrize("prefix", ["::/0", "2001:db8::/64"])
def test_a_host_that_routes_for_others_refuses(prefix: str) -> None:
    with pytest.raises(SmegError, match="others' traffic"):
        check_operator([], OWN, RoutePolicy(behind=frozenset({IPv6Network(prefix)})), {"use": False})


@pytest.mark.parametrize(("command", "arguments"), [USE, OFF, PAUSE])
@pytest.mark.parametrize("value", ["any", "none", "paris"])
def test_the_configuration_key_refuses(config: Config, command, arguments: dict, value: str) -> None:
    with pytest.raises(SmegError, match="an operator cannot"):
        run_operator_override(command, replace(config, exit_use=value), arguments, 0)


@pytest.mark.parametrize(("command", "arguments"), [USE, OFF, PAUSE])
def test_the_options_of_root_outlast_each_command_and_a_restart(config: Config, command, arguments: dict) -> None:
    switched, _ = run_operator_override(command, config, arguments, 0)
    assert switched.exit_in_force.use_now == arguments["use"]
    restarted = replace(config, exit=parse_exit_override(encode_exit_override(switched.exit)))
    assert run_operator_override(EXIT_USE, restarted, {"use": True}, 0)[0].exit == BY_ROOT


def test_saved_options_have_no_effect_while_the_exit_node_is_off(config: Config) -> None:
    by_operator, _ = run_operator_override(EXIT_USE, config, {"use": False}, 0)
    by_root, _ = run_override(EXIT_USE, config, {"use": False}, 0)
    assert by_operator.exit_in_force == by_root.exit_in_force


def test_only_the_devices_of_this_host_count() -> None:
    def mesh_with_phone(peer: NodeKey):
        devices = {"address": (peer, Device("phone", b"k" * 32, 0))}
        return SimpleNamespace(facts=SimpleNamespace(devices=devices), table={})

    check_operator([mesh_with_phone(NodeKey(b"o" * 32))], OWN, RoutePolicy(), {"use": False})
    with pytest.raises(SmegError, match="device phone"):
        check_operator([mesh_with_phone(OWN)], OWN, RoutePolicy(), {"use": False})
