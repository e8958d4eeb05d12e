"""Today's program understands the DNS records, accepted domains, and disabled and renewed devices that a release has
stored. Releases have these since release 5; `household.py` makes them. The tests build on each other."""

from collections.abc import Iterator, Mapping
from typing import Any

import pytest

from actors.control.reports.queries import QUERIES, Query
from smeg.commands.devices import LIST_DEVICES
from smeg.commands.names import LIST_NAMES
from tests.released import household
from tests.released.kept import RELEASES, newest_first
from tests.released.reopening import Reopened, reopened

Hosts = Mapping[str, Reopened]


@pytest.fixture(scope="module", params=newest_first(5))
def recorded(request: pytest.FixtureRequest) -> dict[str, Any]:
    return RELEASES[request.param]["household"]


@pytest.fixture(scope="module")
def hosts(recorded: dict[str, Any], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hosts]:
    with reopened(recorded["states"], tmp_path_factory.mktemp("state"), recorded["wall"]) as found:
        yield found


def settings(host: Reopened) -> dict[str, Any]:
    """A daemon's answers to `household.KNOWN`."""
    query = Query(host.dashboard, host.runtime.now(), host.runtime.wall())
    return {command.name: QUERIES[command](query, {"mesh": "home"}) for command in (LIST_NAMES, LIST_DEVICES)}


def devices_with_tunnel(host: Reopened, recorded: dict[str, Any]) -> set[str]:
    keys = {row["name"]: row["wireguard"] for row in recorded["settings"]["one"]["list-devices"]["devices"]}
    plan = str(host.dashboard.plan("home"))
    return {name for name, key in {**keys, "former phone": recorded["former_key"]}.items() if key in plan}


def test_names_accepted_domains_and_devices_are_as_before(recorded: dict[str, Any], hosts: Hosts) -> None:
    for name, host in hosts.items():
        assert household.lasting(settings(host)) == household.lasting(recorded["settings"][name]), name


def test_names_lead_where_they_led(recorded: dict[str, Any], hosts: Hosts) -> None:
    assert all(recorded["names"].values())
    assert {question: hosts["one"].answer(*question.split()) for question in recorded["names"]} == recorded["names"]


def test_a_renewal_keeps_the_options_and_the_spare_of_a_device(recorded: dict[str, Any], hosts: Hosts) -> None:
    today = hosts["one"].ask("prepare-device", mesh="home", name="laptop", renew=True)
    before = recorded["next_file"]
    assert (today["options"], today["spare_id"]) == (before["options"], before["spare_id"])


def test_a_replaced_key_stays_out_and_a_disabled_device_until_it_is_enabled(
    recorded: dict[str, Any], hosts: Hosts
) -> None:
    assert [devices_with_tunnel(host, recorded) for host in hosts.values()] == [{"phone", "laptop"}] * 2
    hosts["one"].ask("enable-device", mesh="home", name="tablet")
    hosts["one"].world.run(5)
    assert [devices_with_tunnel(host, recorded) for host in hosts.values()] == [{"phone", "laptop", "tablet"}] * 2
