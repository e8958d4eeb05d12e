"""`status` names a path that keeps losing packets. Ordinary events blame neither a path nor a relay's kernel."""

import pytest

from actors.wireguard_device.measured_paths import ECHO_INTERVAL, ECHOES_AVERAGED
from scenarios.runner.testbed import ResolvedAction
from scenarios.script import actions as a
from scenarios.script.reading import parse
from scenarios.simulated.testbed import SimulatedTestbed
from tests.helpers.seeds import SEED
from tests.paths.random_networks import Nobody
from tests.paths.talking import talk

pytestmark = pytest.mark.slow

PAIR = [("laptop-1", "laptop-2")]
SCRIPT = """
hosts:
  relay: {count: 1}
  laptop: {count: 2, role: client, nat: yes, ports: random, pings: PINGS}
timeline: [{traffic: {hosts: laptop, to: laptop}}]
"""
"""Only a script with `traffic` has the daemons' echoes."""


def relayed_laptops(pings: str = "yes") -> SimulatedTestbed:
    stage = SimulatedTestbed(parse(SCRIPT.replace("PINGS", pings), "loss.yaml"), 3, SEED)
    stage.set_up(Nobody())
    assert talk(stage, PAIR, 10) == []
    assert ("loss" in stage.hosts["laptop-1"].dashboard.why("laptop-2", 0)) == (pings == "yes")
    return stage


def notes_during(stage: SimulatedTestbed, seconds: int) -> set[tuple[str, str]]:
    """The notes about loss and relays that any running host shows while the laptops talk, each with its host."""
    notes = set()
    for _ in range(seconds // 2):
        talk(stage, PAIR, 2)
        for name, host in stage.hosts.items():
            shown = host.dashboard.status(None, stage.now)["notes"]
            notes |= {(name, note["code"]) for note in shown if note["code"] in ("packet-loss", "slow-relay")}
    return notes


def do(stage: SimulatedTestbed, action: a.Action, host: str = "laptop-2", *, undo: bool = False) -> None:
    stage.do(ResolvedAction(action, hosts=(host,), undo=undo))


def test_a_lossy_path_has_a_note_until_it_has_recovered() -> None:
    stage = relayed_laptops()
    do(stage, a.Loss(0.2))
    # The note needs 4 of 20 random pings to be lost, so it has no deadline. With 36 % of the round trips lost, about
    # one series of 20 in 14 stays below that. Eight such series in a row have a chance of one in a billion.
    seconds = round(8 * ECHOES_AVERAGED * ECHO_INTERVAL)
    assert any(("laptop-1", "packet-loss") in notes_during(stage, 2) for _ in range(0, seconds, 2))
    do(stage, a.Loss(0.0))
    talk(stage, PAIR, 105)
    assert notes_during(stage, 2) == set()


def test_a_member_that_answers_no_ping_is_never_lossy() -> None:
    stage = relayed_laptops(pings="no")
    do(stage, a.Loss(0.2))
    assert ("laptop-1", "packet-loss") not in notes_during(stage, 100)


EVENTS = {
    "outage": lambda stage, undo: do(stage, a.Flap((), 0.0), undo=undo),
    "pause": lambda stage, undo: do(stage, a.Pause(()), undo=undo),
    "reboot": lambda stage, undo: do(stage, a.Start(()) if undo else a.PowerOff(())),
    "roaming": lambda stage, undo: do(stage, a.Roam(())),
}


@pytest.mark.parametrize("seconds", [4, pytest.param(24, marks=pytest.mark.long)])
@pytest.mark.parametrize("event", EVENTS)
def test_an_ordinary_event_causes_no_note(event: str, seconds: int) -> None:
    stage = relayed_laptops()
    EVENTS[event](stage, False)
    notes = notes_during(stage, seconds)
    EVENTS[event](stage, True)
    assert notes | notes_during(stage, 40) == set()
    assert talk(stage, PAIR, 1) == []


def test_a_relay_names_the_pair_whose_packets_its_kernel_keeps_losing() -> None:
    stage = relayed_laptops()
    do(stage, a.DropOffloaded(()), "relay-1")
    assert notes_during(stage, 280) == {("relay-1", "slow-relay")}
    notes = stage.hosts["relay-1"].dashboard.status(None, stage.now)["notes"]
    assert any("relays between laptop-1 and laptop-2 in userspace" in note["message"] for note in notes)
