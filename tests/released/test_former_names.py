"""Names and arguments that only programs for earlier releases use do what they did. `test_python_api.py` tests that
they exist."""

from __future__ import annotations

from collections import Counter
from dataclasses import fields
from importlib import import_module
from operator import attrgetter
from pathlib import Path

import pytest

from scenarios.simulation import SimulatedConfig, World
from smeg.cli.monitoring.status import show_status
from smeg.config import Config, parse
from smeg.documents.addresses import overlay_prefix
from smeg.errors import LocalError
from smeg.messages.paths import NoKeyReason
from tests.released.comparing import positional
from tests.released.examples import EXAMPLES
from tests.released.kept import RELEASES, since


@pytest.mark.parametrize(
    ("release", "path", "kind"),
    [(release, "config()", Config) for release in RELEASES]
    + [(release, "scenarios.simulation:SimulatedConfig", SimulatedConfig) for release in since(3)],
)
def test_a_configuration_takes_any_number_of_arguments_in_the_order_of_a_release(
    release: int, path: str, kind: type
) -> None:
    typed = {"metered": True, "gossip_port": 1, "public_endpoint": (), "token_file": "/token"}
    values = {field.name: typed.get(field.name, object()) for field in fields(kind)}
    names = positional(RELEASES[release]["reachable"][path])
    for count in range(3, len(names) + 1):
        named = {name: value for name, value in values.items() if name not in names[:count]}
        assert kind(*(values[name] for name in names[:count]), **named) == kind(**values), names[count - 1]
    with pytest.raises(TypeError, match="multiple values"):
        kind(*(values[name] for name in names), name="twice")
    with pytest.raises(TypeError, match="positional"):
        kind(*(values[name] for name in names), *range(20))


def test_the_exit_and_the_shares_of_a_configuration_follow_requests() -> None:
    config = parse("", "-")
    used = config.exit.after_request({"use": True, "node": "far", "or_direct": True}).after_request({"offer": True})
    assert (used.use, used.node, used.or_direct, used.offer) == (True, "far", True, True)
    off = used.after_request({"use": False})
    assert (off.use, off.node, off.or_direct, off.offer) == (False, "", False, True)
    with pytest.raises(LocalError, match="what to change"):
        off.after_request({})
    request = {"network": "192.168.1.0/24", "site": "office", "translated": True}
    shared = config.shared.shared(request)
    assert shared.unshared(request) == shared.unshared(asked=request) == shared.unshared(text="192.168.1.0/24")
    assert shared.unshared(request) == config.shared != shared


def test_the_control_socket_answers_an_asker(tmp_path_factory: pytest.TempPathFactory) -> None:
    from smeg.edges.control import ControlServer

    server = ControlServer(tmp_path_factory.mktemp("run") / "control.sock")
    server.reply(asker=b"gone", answer={})
    server.close()
    assert server.dropped == 1


def test_a_simulated_world_is_watched_and_disturbed_by_former_names() -> None:
    from smeg.model.forwarding import Forwarding, Setting

    world = World(seed=1, hosts=2)
    (one, two), network = world.hosts, world.network
    network.payloads, network.straggle, two.called = Counter(), 0.25, "second"
    world.start()
    world.form("home")
    assert world.run(10, lambda: one.dashboard.converge("home")["converged"])
    assert (network.reordered, set(one.members("home"))) == (0.25, {"host1", "second"})
    assert 0 < network.payloads[b"A"] < network.payloads.total() < network.volume
    assert one.dashboard.knows(one.dashboard.find("home").id)
    (route,) = one.dashboard.routes("home", one.runtime.wall())["routes"]
    assert route["prefix"] == str(overlay_prefix(one.dashboard.find("home").id))
    one.backend.turn_on(Setting.HOST)
    assert one.backend.forwarding() == Forwarding(host=True, interface=None)
    assert network.passes(one.station, two.station)
    network.cut([one.station.curve], [two.station.curve])
    assert network.blocked == {(one.name, two.name)}
    assert not network.passes(one.station, two.station)
    network.move(two.station, address="10.9.9.9")
    assert network.unsteady


@pytest.mark.slow
def test_a_played_script_has_its_former_fields() -> None:
    example = {}
    exec(EXAMPLES["Scenario scripts"], example)
    done, script = example["done"], example["script"]
    assert [(event.name, event.place) for event in done.done] == [("death", script.place("death"))]
    assert (done.seen["false_deaths"], list(done.story["meshes"])) == ([], list(script.meshes))


def test_runs_are_planned_with_the_arguments_of_each_release(tmp_path: Path) -> None:
    from scenarios.planned_runs import Asked, plan_all

    ((run,),) = plan_all(["leader-dies"], "simulated", 4, [7], tmp_path, patience=1.0)
    ((planned,),) = plan_all(["leader-dies"], Asked("simulated", 4, [7], tmp_path, 1.0))
    assert (planned.run, planned.record) == (run, tmp_path / "leader-dies-simulated-4-7.json")
    assert planned.origin.record_in(tmp_path) == planned.record


def test_names_that_the_examples_do_not_show_work_as_in_release_2(tmp_path: Path) -> None:
    from scenarios.playing.run_record import Origin

    from scenarios.planned_runs import plan
    from scenarios.script_reading import Reading
    from smeg.keys import FROM_URL

    assert b"a-b_".translate(FROM_URL) == b"a+b/"
    assert [line for line, _ in Reading("", "empty", "empty.yaml").mistakes] == [1]
    text = RELEASES[2]["scripts"]["leader-dies"]
    origin = Origin("dies.yaml", text, "simulated", 4, 7)
    planned = plan(Reading(text, "dies", "dies.yaml").script, origin, origin.record_in(tmp_path))
    assert (planned.run.nodes, planned.run.seed, planned.run.logs) == (4, 7, tmp_path / "dies-simulated-4-7-logs")
    assert planned.again.startswith("again: smeg-scenario run dies.yaml")


@pytest.mark.parametrize(
    ("module", "name", "value"),
    [
        ("smeg.local.advertisements", "APART", 0.1),
        ("smeg.local.annexes", "MOST", 960),
        ("smeg.local.codes", "MOST", 64),
        ("smeg.local.second_daemon", "FIRST", 1.0),
        ("smeg.names.index", "MOST", 16),
        ("smeg.paths.key_letters", "STATES", (None, NoKeyReason.OFF, NoKeyReason.UNSUPPORTED)),
        ("smeg.paths.last_resort", "PATIENCE", 5.0),
        ("smeg.cli.views", "status", show_status),
        ("smeg.membership", "News.__name__", "News"),
        ("smeg.membership.rumours", "News.__name__", "News"),
    ],
)
def test_a_former_name_does_not_lead_to_its_namesake_in_another_module(module: str, name: str, value: object) -> None:
    assert attrgetter(name)(import_module(module)) == value
