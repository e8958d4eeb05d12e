"""`shares`, `why`, `status` and the metrics show the providers of a service address in a simulated mesh."""

import re

import pytest

from actors.control.reports.routes.shares import share_list
from smeg.client.dependents import last_provider_warnings
from smeg.client.port_probe import probe_port
from smeg.model.process_usage import ProcessUsage
from tests.alerts.simulated_senders import MESH
from tests.helpers.simulated_service import Wiki

pytestmark = pytest.mark.slow

REFUSED = "its check of port 80 failed: Connection refused"


@pytest.fixture
def home(tmp_path):
    return Wiki(tmp_path)


def shares_of(host):
    cache = host.dashboard
    return share_list(cache.meshes.values(), cache.node, cache.policy, None)


def status(host):
    return host.dashboard.status(None, host.runtime.now())


def why(host, destination):
    return host.dashboard.why(destination, int(host.runtime.wall()), host.runtime.now())


def providers(host):
    (service,) = shares_of(host)["service_addresses"]
    return {each["name"]: "in use" if each["used"] else each["state"] for each in service["providers"]}


def notes(host):
    return {each["code"]: each["message"] for each in status(host)["notes"] if "provider" in each["code"]}


def samples(host):
    lines = host.dashboard.metrics(host.runtime.now(), {}, ProcessUsage()).splitlines()
    return [re.sub(r'mesh="[^"]*",', "", line) for line in lines if line.startswith("smegmesh_service_")]


def assert_no_subnet_is_shown(home):
    for host in home.hosts:
        shares = shares_of(host)
        assert shares["shares"] == shares["withheld"] == []
        assert not any(row["shares"] for row in host.dashboard.members(MESH)["members"])
        said = str([status(host)["notes"], why(host, "wiki")])
        assert "subnet" not in said
        assert "/32" not in said


def test_a_healthy_provider_uses_itself_and_nothing_is_noted(home):
    vps, web1, web2 = home.hosts
    assert sorted(providers(vps).values()) == ["healthy", "in use"]
    assert providers(web1) == {"web1": "in use", "web2": "healthy"}
    assert providers(web2) == {"web1": "healthy", "web2": "in use"}
    trace = why(web1, "wiki")
    assert [step["rule"] for step in trace["steps"]] == ["this node serves wiki at 80/tcp"]
    assert trace["notes"] == ["web2 is healthy, too"]
    assert notes(vps) == {}
    assert_no_subnet_is_shown(home)


@pytest.mark.also_quick
def test_every_view_names_the_provider_in_use_and_the_failed_check(home):
    vps, web1, _ = home.hosts
    web1.stop_program()
    home.run(5)
    failure = f"web1 does not serve wiki in home: {REFUSED}"
    assert providers(vps) == providers(web1) == {"web1": "failing", "web2": "in use"}
    trace = why(vps, home.address)
    assert trace["steps"][-1]["rule"] == "web2 serves wiki at 80/tcp"
    assert trace["notes"] == [failure]
    assert notes(vps) == {"provider-unavailable": failure}
    assert status(vps)["service_addresses"][0]["provider"]["name"] == "web2"
    assert status(web1)["healthy"]  # The check of a standby database always fails.
    assert samples(vps) == [
        'smegmesh_service_healthy_providers{service="wiki"} 1',
        'smegmesh_service_provider_state{service="wiki",provider="web1",state="failing"} 1',
        'smegmesh_service_provider_state{service="wiki",provider="web2",state="in-use"} 1',
    ]
    assert_no_subnet_is_shown(home)


@pytest.mark.also_quick
def test_down_warns_only_on_the_last_healthy_provider(home):
    _, web1, web2 = home.hosts

    def warnings(host):
        return list(last_provider_warnings(shares_of(host)["service_addresses"], status(host)["node"]))

    assert warnings(web2) == []
    web1.stop_program()
    home.run(5)
    assert warnings(web1) == []
    assert warnings(web2) == ["this machine is the only healthy provider of the service wiki in home"]


def test_without_a_healthy_provider_each_one_is_explained(home):
    vps, web1, web2 = home.hosts
    web1.stop_program()
    web2.crash()
    home.run(20)
    problem = "the service wiki in home has no healthy provider"
    assert notes(vps) == {"no-provider": f"{problem} (web1: {REFUSED}; web2: it is offline)"}
    assert 'smegmesh_service_healthy_providers{service="wiki"} 0' in samples(vps)

    vps.ask("evict", mesh=MESH, node="web2")
    home.run(5)
    assert list(providers(vps).values()) == ["failing", "removed"]
    trace = why(vps, "wiki")
    assert (trace["destination"], trace["reached"], trace["problem"]) == (home.address, False, problem)


def test_why_refuses_a_port_that_the_service_does_not_have(home):
    vps = home.hosts[0]
    rules = vps.dashboard.rules(vps.dashboard.find(MESH).id, int(vps.runtime.wall()))
    assert all(rules.why("vps", home.address, port)["allowed"] for port in ("80", ""))
    verdict = rules.why("vps", home.address, "9090")
    assert not verdict["allowed"]
    assert verdict["reason"] == "9090 is not one of the ports of the service wiki (80/tcp)"
    result = probe_port(None, {"destination": home.address, "port": "9090"}, verdict)
    assert result["tried"] == []
    assert "name add --replace" in result["hint"]


def test_a_provider_whose_daemon_is_down_is_shown_so_but_stays_in_use(home):
    vps, web1, _ = home.hosts
    home.serve("web1")
    web1.kill()
    for _ in range(20):
        if vps.members(MESH)["web1"] == "daemon-down":
            break
        home.run(1)
    (provider,) = shares_of(vps)["service_addresses"][0]["providers"]
    assert (provider["state"], provider["used"]) == ("daemon-down", True)
    note = "web1 might not serve wiki in home: its daemon is down, so its check does not run"
    assert notes(vps) == {"provider-unavailable": note}
    assert note in why(vps, "wiki")["notes"]
    assert 'smegmesh_service_healthy_providers{service="wiki"} 1' in samples(vps)


def test_providers_that_have_not_reported_a_check_raise_no_alarm(home, monkeypatch):
    vps, web1, web2 = home.hosts
    web1.stop_program()
    web2.stop_program()
    home.run(5)
    assert list(notes(vps)) == ["no-provider"]
    # A simulated check takes no time, so hide the results to get the moment before the first one.
    monkeypatch.setattr("smeg.model.provider_states.withheld_offers", lambda *_: {})
    assert providers(vps) == {"web1": "pending", "web2": "pending"}
    assert notes(vps) == {}
