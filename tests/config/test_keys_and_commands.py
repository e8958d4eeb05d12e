"""The keys `share`, `exitOffer` and `exitUse` do what their commands do, and the commands leave them alone."""

from typing import Any

import pytest

from actors.host.plan import host_settings
from actors.node.exit_overrides import exit_off_notes
from actors.node.overrides import OVERRIDE_HANDLERS
from smeg.commands.catalogue import find
from smeg.config.configuration import Config, parse
from smeg.edges.disk.exit_override import encode_exit_override, parse_exit_override
from smeg.errors import LocalError
from smeg.model.routes.exit_choice import ExitOverride, ExitPin
from smeg.util.replacing import replace

PARIS = "p" * 52
OFFICE = {"network": "10.1.0.0/24", "site": "node", "translated": True}


def after(config: Config, command: str, **arguments: Any) -> Config:
    return OVERRIDE_HANDLERS[find(command, arguments)](config, arguments, 1000)[0]


def reloaded(config: Config, text: str) -> Config:
    return replace(parse(text, "node.yaml"), exit=config.exit, shared=config.shared)


@pytest.mark.parametrize(
    ("text", "command", "arguments"),
    [
        ("share: 10.1.0.7/24", "share", OFFICE),
        (
            "share:\n- network: 10.1.0.0/24\n  as: 10.9.0.0/24\n  site: Lab\n  translate: no\n  bothWays: yes",
            "share",
            OFFICE | {"site": "lab", "range": "10.9.0.0/24", "translated": False, "both_ways": True},
        ),
        ("share: [2001:db8::/64]", "share", OFFICE | {"network": "2001:db8::/64"}),
        ("exitOffer: true", "exit", {"offer": True}),
        ("exitUse: true", "exit", {"use": True}),
        (f"exitUse: {PARIS}\nexitOrDirect: true", "exit", {"use": True, "node": PARIS, "or_direct": True}),
    ],
)
def test_a_key_does_what_its_command_does(text: str, command: str, arguments: dict[str, Any]) -> None:
    config = parse(text, "node.yaml")
    by_command = host_settings(after(parse("", "node.yaml"), command, **arguments))
    assert host_settings(config) == replace(by_command, exit_override=config.exit)
    assert after(config, command, **arguments) == config, "saying the same is no mistake, and saves nothing"


@pytest.mark.parametrize(
    ("text", "command", "arguments"),
    [
        ("share: 10.1.0.0/24", "unshare", {"network": "10.1.0.0/24"}),
        ("share: 10.1.0.0/24", "share", OFFICE | {"both_ways": True}),
        ("exitOffer: true", "exit", {"offer": False}),
        ("exitOffer: false", "exit", {"offer": True}),
        ("exitUse: off", "exit", {"use": True}),
        ("exitUse: paris", "exit", {"use": True}),
        ("exitUse: paris", "exit", {"use": True, "node": PARIS, "name": "rome"}),
        ("exitUse: any", "exit", {"use": True, "or_direct": True}),
    ],
)
def test_a_command_refuses_to_change_what_a_key_has_set(text: str, command: str, arguments: dict[str, Any]) -> None:
    with pytest.raises(LocalError, match=f"set by {text.split(':')[0]} in the configuration"):
        after(parse(text, "node.yaml"), command, **arguments)


def test_commands_add_other_networks_which_stay_when_the_key_goes() -> None:
    config = after(parse("share: 10.2.0.0/24", "node.yaml"), "share", **OFFICE)
    assert len(config.routes.shares) == 2
    assert [str(each.network) for each in reloaded(config, "").routes.shares] == [OFFICE["network"]]


def test_the_keys_for_default_routes_can_be_overridden() -> None:
    config = parse("acceptDefaults: true\nadvertiseDefaults: true", "node.yaml")
    routes = after(after(config, "exit", offer=False), "exit", use=False).routes
    assert (routes.is_exit, routes.uses_exit) == (False, False)


def test_exit_off_overrides_the_key_until_it_is_undone_or_the_key_changes() -> None:
    off = after(parse("exitUse: paris", "node.yaml"), "exit", use=False)
    assert not reloaded(off, "exitUse: paris").routes.uses_exit
    assert "`smeg-cli exit use paris`" in exit_off_notes(off)[0].hint
    assert after(off, "exit", use=True, node=PARIS, name="paris").routes.uses_exit
    assert reloaded(off, "exitUse: rome").routes.uses_exit


def test_an_exit_off_from_before_the_key_does_not_count() -> None:
    off = after(parse("", "node.yaml"), "exit", use=False)
    assert reloaded(off, "exitUse: any").routes.uses_exit


@pytest.mark.parametrize(
    ("text", "mistake"),
    [
        ("share: [10.1.0.0/24, {network: 10.1.0.0/24, site: a}]", "has 10.1.0.0/24 twice"),
        ("share: {network: 10.1.0.0/24, both-ways: true}", "the keys .*bothWays"),
        ("share: {network: 10.1.0.0/24, as: 10.2.0.0/16}", "cannot be the mapped subnet of"),
        ("services: [http:80, http:81]", "has http/tcp twice"),
        ("services: {name: http}", "without port"),
        ("services: {name: http, port: 0}", "port is out of range"),
    ],
)
def test_mistakes_in_entries_are_named(text: str, mistake: str) -> None:
    with pytest.raises(LocalError, match=f"node.yaml:1: .*{mistake}"):
        parse(text, "node.yaml")


def test_the_pin_of_a_name_is_saved_and_outlasts_exit_off_but_not_another_name_or_exit_use() -> None:
    saved = encode_exit_override(ExitOverride(pin=ExitPin("paris", ("home",))))
    config = replace(parse("exitUse: paris", "node.yaml"), exit=parse_exit_override(saved))
    use = {"use": True, "node": PARIS, "name": "paris"}
    assert after(after(config, "exit", use=False), "exit", **use).routes.exit_meshes == {"home"}
    assert not after(config, "exit", **use).routes.exit_meshes
    assert not reloaded(config, "exitUse: rome").routes.exit_meshes
