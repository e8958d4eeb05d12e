"""Reloading the configuration: which keys take effect at once, which need a restart, and that a file with a mistake
changes nothing."""

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from ipaddress import IPv6Network
from itertools import pairwise
from pathlib import Path

import pytest
from click.testing import CliRunner
from hypothesis import given
from hypothesis import strategies as st

from actors.daemon import production_environment
from actors.node.factory import ActorFactory
from actors.node.reloading import outdated_actors
from actors.runtime.address import ActorKind
from actors.runtime.virtual import VirtualRuntime
from smeg import messages as m
from smeg.cli.main import main
from smeg.config.configuration import Config, defaults, parse
from smeg.config.keys import KEYS
from smeg.config.reloading import compare
from smeg.documents.keys import Secret, node_key
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import MeshPolicy, PrefixFilter, PrefixRule, RoutePolicy
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.replacing import replace
from tests.config.samples import ALL
from tests.helpers.builders import QUICK
from tests.helpers.left_out import need_address
from tests.helpers.loopback import PROGRAMS, Daemon, daemon_factory, form_mesh
from tests.helpers.nodes import wait_for
from tests.routing_table.routed_meshes import BRIDGE, PLAIN, Meshes

BASE = defaults("node", True, {})
NEEDS_RESTART = {key.name for key in KEYS if key.restart}


# When each key takes effect.


@QUICK
@given(st.sets(st.sampled_from([key.name for key in KEYS])))
def test_each_changed_key_is_listed_once_as_applied_or_as_needing_a_restart(names: set[str]) -> None:
    other = parse(ALL, "node.yaml")
    chosen = {key.field: getattr(other, key.field) for key in KEYS if key.name in names}
    read = replace(BASE, **chosen)
    change = compare(BASE, read)
    differ = {key.name for key in KEYS if getattr(read, key.field) != getattr(BASE, key.field)}
    differ -= {warning.partition(":")[0] for warning in change.warnings}
    assert set(change.at_once) == differ - NEEDS_RESTART
    assert set(change.restart) == differ & NEEDS_RESTART
    for key in KEYS:
        kept = BASE if key.restart else read
        assert getattr(change.effective, key.field) == getattr(kept, key.field)
    again = compare(change.effective, read)
    assert (again.at_once, again.restart) == ((), change.restart)


@pytest.mark.parametrize(
    ("running", "line"),
    [
        ("backend: netstack", "forwarding: host"),
        ("backend: netstack", "wireguardProgram: boringtun"),
        ("backend: auto", "socksPort: 1081"),
        ("backend: auto", "exitOrDirect: true"),
        ("metered: true", "role: peer"),
    ],
)
def test_a_key_without_effect_gets_a_warning_and_is_not_listed_as_changed(running: str, line: str) -> None:
    change = compare(parse(running, "f", BASE), parse(f"{running}\n{line}", "f", BASE))
    assert (change.at_once, change.restart) == ((), ())
    (warning,) = change.warnings
    assert warning.startswith(f"{line.partition(':')[0]}: has no effect")


def test_removing_a_key_that_the_backend_ignores_changes_nothing() -> None:
    change = compare(parse("socksPort: 1081", "f", BASE), BASE)
    assert (change.at_once, change.restart, change.warnings) == ((), (), ())


def test_a_key_of_another_backend_waits_for_the_restart_into_that_backend() -> None:
    change = compare(BASE, parse("backend: netstack\nsocksPort: 1081", "f", BASE))
    assert (change.at_once, change.restart, change.warnings) == ((), ("backend", "socksPort"), ())


def test_settings_for_one_mesh_apply_at_once() -> None:
    read: Config = parse("meshes: {home: {acceptDefaults: true}}", "node.yaml", BASE)
    assert compare(BASE, read).at_once == ("meshes",)


def test_a_new_group_for_the_control_socket_is_not_reported_as_applied() -> None:
    assert compare(BASE, replace(BASE, control_group="staff")).restart == ("controlGroup",)


@pytest.mark.parametrize(
    ("line", "replaced"),
    [
        # The Host actor gets new settings as a message.
        ("packetFilter: leave", set()),
        ("forwarding: none", set()),
        ("acceptDefaults: true", set()),
        ("advertise: 2001:db8:2::/48", {ActorKind.PROBER}),
        ("dnsZone: internal", {ActorKind.DNS, ActorKind.ETC_HOSTS, ActorKind.EXIT_DNS}),
        ("hostsFile: /srv/other", {ActorKind.ETC_HOSTS}),
        # The DNS server takes over the file with the meanings of short names.
        ("hostsFile: none", {ActorKind.ETC_HOSTS, ActorKind.DNS}),
        ("weight: 2", set()),
    ],
)
def test_an_optional_actor_is_replaced_if_one_of_its_keys_changes(line: str, replaced: set[ActorKind]) -> None:
    running = parse('{dnsAddress: "::1", hostsFile: /srv/hosts, advertise: "2001:db8:1::/48"}', "node.yaml", BASE)
    host = VirtualRuntime(1).host("node")
    before, after = (production_environment(config, host) for config in (running, parse(line, "node.yaml", running)))
    assert set(outdated_actors(before, after)) == replaced


@pytest.mark.parametrize(
    ("text", "role", "forwards"),
    [
        ("", "auto", False),
        ("metered: true", "metered", False),
        ("role: client", "client", False),
        ("advertiseRoutes: true", "auto", True),
    ],
)
def test_the_role_for_the_record_follows_from_the_keys(text: str, role: str, forwards: bool) -> None:
    host = VirtualRuntime(1).host("node")
    factory = ActorFactory(host, production_environment(parse(text, "node.yaml", BASE), host))
    stored = StoredMesh("a" * 32, "home", node_key(key := Secret(bytes(32))), "smeg-home", 0, key, ())
    settings = factory.self_configured(stored).settings
    assert (settings.role, settings.forwards_for_others) == (role, forwards)


# Routes.

BEHIND = IPv6Network("2001:db8:5::/48")
KEEP_OUT = PrefixFilter((PrefixRule(BEHIND, False),))
POLICIES = [
    PLAIN,
    BRIDGE,
    RoutePolicy(behind=frozenset({BEHIND, DEFAULT_ROUTE}), weight=3),
    RoutePolicy(general=MeshPolicy(bridge=True, exports=KEEP_OUT)),
    RoutePolicy(shard_bits=2, general=MeshPolicy(bridge=True, accept_defaults=True)),
    RoutePolicy(general=MeshPolicy(bridge=True, imports=KEEP_OUT), meshes={"b": MeshPolicy()}),
    RoutePolicy(behind=frozenset({BEHIND}), probed=True),
]


def final_routes(policies: list[RoutePolicy]) -> tuple[object, ...]:
    """Give a node in two meshes these policies one after another. Returns what it advertises in the end, and the routes
    that it and another node have then."""
    world = Meshes("a", "b")
    gate = RoutePolicy(behind=frozenset({BEHIND, DEFAULT_ROUTE}))
    for label, within, policy in (("gate", "a", gate), ("other", "ab", BRIDGE), ("far", "b", PLAIN)):
        world.add(label, within, policy)
    node = world.add("node", "ab", policies[0])
    world.wait()
    for before, policy in pairwise(policies):
        node.table.handle(m.Reconfigured("node", 25, policy), world.now)
        if policy.probed and not before.probed:
            # If probing is turned on later, the uplink counts as working until a probe fails. So report a failed probe,
            # to get the same state as after a start with probing.
            node.table.handle(m.UplinkChanged(False), world.now)
        world.wait(10.0)
        world.wait(10.0)
    meshes = (world["a"], world["b"])
    advertisements = {
        mesh.id: {prefix: o.routes for prefix, o in node.advertisements[mesh.id].advertisements.items()}
        for mesh in meshes
    }
    daemons = (node, world.daemons["far"])
    return advertisements, [daemon.vias(mesh, own) for daemon in daemons for mesh in meshes for own in (False, True)]


@pytest.mark.slow
@pytest.mark.parametrize("policy", POLICIES)
def test_a_reloaded_policy_gives_the_same_routes_as_after_a_start(policy: RoutePolicy) -> None:
    after_start = final_routes([policy])
    for before in POLICIES:
        assert final_routes([before, policy]) == after_start, before


# Whole daemons.


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Daemon, Daemon]]:
    folder = tmp_path_factory.mktemp("d")
    with daemon_factory() as make:
        one, two = make(folder / "one"), make(folder / "two")
        for node in (one, two):
            node.start()
        form_mesh("home", one, two)
        wait_for("they know each other", lambda: len(one.members("home")) == len(two.members("home")) == 2, 20)
        yield one, two


@pytest.mark.slow
def test_a_reload_applies_keys_and_keeps_the_mesh(pair: tuple[Daemon, Daemon]) -> None:
    need_address("::1")
    one, two = pair
    assert one.does("reload") == {"changed": [], "restart": [], "warnings": []}
    one.configure(
        name="renamed", metricsListen=0, dnsAddress="::1", dnsPort=0, mtu=1400, logLevel="debug", heartBeatInterval=2
    )
    done = one.does("reload")
    assert done["changed"] == ["dnsAddress", "dnsPort", "logLevel", "metricsListen", "mtu", "name"]
    assert done["restart"] == ["heartBeatInterval"]
    wait_for("its name is known", lambda: "renamed" in two.members("home"), 15)
    wait_for("metrics are served", lambda: one.ask("status").get("metrics", "") != "", 15)
    wait_for("names are served", lambda: one.ask("status").get("names", {}).get("served", []) != [], 15)
    wait_for("the interface has its MTU", lambda: one.ask("plan", mesh="home")["mtu"] == 1400, 15)
    assert one.ask("status")["name"] == "renamed"
    assert one.problems() == []
    one.configure(name="renamed", mtu=1400, logLevel="debug")
    assert one.does("reload")["changed"] == ["dnsAddress", "dnsPort", "metricsListen"]
    wait_for("nothing is served", lambda: not {"metrics", "names"} & one.ask("status").keys(), 15)
    assert one.problems() == []
    assert one.meshes()["home"]["state"] == "active"
    actors = {actor["name"] for actor in one.ask("status")["actors"]}
    assert not {"dns", "metrics"} & actors
    assert all(actor["restarts"] == 0 for actor in one.ask("status")["actors"])


@pytest.mark.slow
def test_both_checks_and_a_reload_give_a_remark_on_an_unknown_mesh(pair: tuple[Daemon, Daemon], tmp_path: Path) -> None:
    one, _ = pair
    settings = "meshes:\n  homme: {acceptDefaults: true}\n"
    file = tmp_path / "node.yaml"
    file.write_text(f"runtimeDir: {one.socket.parent}\n{settings}")
    remark = "node.yaml:3: meshes.homme: this node is in no mesh with this name or id (did you mean home?)"
    checked = CliRunner().invoke(main, ["config", "check", str(file), "--socket", str(one.socket)])
    assert checked.exit_code == 0
    assert remark in checked.stderr
    argv = [PROGRAMS / "smeg-node", "--check", "--config", file]
    assert remark in subprocess.run(argv, capture_output=True, text=True, check=True).stderr
    one.config.write_text(one.config.read_text() + settings)
    one.does("reload")
    assert "settings for a mesh that this node is not in" in one.log()


@pytest.mark.slow
def test_a_file_with_a_mistake_changes_nothing_and_is_a_problem_until_it_is_fixed(pair: tuple[Daemon, Daemon]) -> None:
    _, two = pair
    right = two.config.read_text()
    two.config.write_text(right + "mtu: 12\nnmae: x\nname: renamed-by-mistake\n")
    status, stdout, stderr = two.cli("reload")
    assert status == 1
    refusal = json.loads(stdout)["error"]
    assert refusal["code"] == "bad-configuration"
    first = len(right.splitlines()) + 1
    mistakes = [f"node.yaml:{first}: mtu", f"node.yaml:{first + 1}: nmae", f"node.yaml:{first + 2}: name"]
    for mistake, line, shown in zip(mistakes, refusal["message"].splitlines(), stderr.splitlines(), strict=False):
        assert mistake in line
        assert mistake in shown
    assert two.problems() == ["reload-failed"]
    assert "two" in two.members("home")
    two.config.unlink()
    assert two.refuses("reload").code == "config-unreadable"
    assert two.problems() == ["reload-failed"]
    two.config.write_text(right)
    two.does("reload")
    assert two.problems() == []


@pytest.mark.slow
def test_a_signal_does_the_same(pair: tuple[Daemon, Daemon]) -> None:
    one, two = pair
    two.configure(name="by-signal")
    assert two.process is not None
    os.kill(two.process.pid, signal.SIGHUP)
    wait_for("its name is known", lambda: "by-signal" in one.members("home"), 15)
    wait_for("it is logged", lambda: "reloaded" in two.log(), 5)
    two.config.write_text("name: [\n")
    os.kill(two.process.pid, signal.SIGHUP)
    wait_for("it is shown", lambda: two.problems() == ["reload-failed"], 15)
    assert "by-signal" in one.members("home")


@pytest.mark.slow
def test_hooks_that_others_can_write_are_not_taken(pair: tuple[Daemon, Daemon]) -> None:
    one, _ = pair
    one.configure(postUp="/bin/true")
    one.config.chmod(0o666)
    assert one.refuses("reload").code == "hooks-exposed"
    one.config.chmod(0o600)
    assert "postUp" in one.does("reload")["changed"]
