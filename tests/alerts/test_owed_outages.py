"""An outage that has lasted is reported, whatever happens to the webhook or the sender meanwhile."""

import json
import re

import pytest

from smeg.model.alerts.alert import alert_text
from smeg.model.alerts.webhook import Attempt
from tests.alerts.simulated_senders import PORT_CLOSED, UNREACHABLE, URL, Home, plug_in, restart, unplug
from tests.helpers.simulated_service import Wiki

pytestmark = pytest.mark.slow

OFFLINE = ("nas", "offline")
ONLINE = ("nas", "online")
REFUSED = Attempt("hooks.example.org answered 503", 503)
TWO = ("vps", "nas")
THREE = ("vps", "nas", "db")
CLIENTS = [f"client{number}:client" for number in range(6)]


def be_off(host, seconds, then):
    host.crash()
    host.world.run(seconds)
    host.boot()
    host.world.run(then)


@pytest.mark.parametrize("names", [TWO, THREE])
def test_a_crash_loop_is_one_outage(tmp_path, names):
    home = Home(tmp_path, *names)
    vps, nas, *_ = home.hosts
    vps.notify(after=60)
    for _ in range(8):
        be_off(nas, 20, then=10)
    assert home.webhook.changes() == [OFFLINE]
    home.run(60)
    assert home.webhook.changes() == [OFFLINE, ONLINE]


def test_an_outage_does_not_become_due_during_its_good_seconds(tmp_path):
    home = Home(tmp_path, *THREE)
    vps, nas, _ = home.hosts
    vps.notify(after=60)
    be_off(nas, 50, then=200)
    assert home.webhook.posts == []


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(("names", "failure"), [(TWO, REFUSED), (TWO, PORT_CLOSED), (THREE, UNREACHABLE)])
def test_an_outage_that_the_webhook_has_missed_is_reported_with_its_times(tmp_path, names, failure, restarts):
    home = Home(tmp_path, *names)
    vps, nas, *_ = home.hosts
    vps.notify(after=30)
    home.webhook.failure = failure
    began = vps.runtime.wall()
    be_off(nas, 100, then=60)
    be_off(nas, 20, then=60)  # Too short to count, so it displaces nothing.
    if restarts:
        restart(vps)
    assert vps.codes() == ["notify-failed"]
    home.webhook.failure = None
    home.run(305)
    (post,) = home.webhook.posts
    assert post.changes == [OFFLINE, ONLINE]
    change, _ = post.alert.changes
    assert (change.began - began, change.ended - began) == pytest.approx((5, 105), abs=10)
    assert re.fullmatch(r"nas in home was offline from .* UTC to .* UTC \(seen from vps\)", alert_text(post.alert))
    assert vps.codes() == []


@pytest.mark.also_quick
def test_a_new_webhook_gets_the_missed_outage_of_a_service_after_a_restart(tmp_path):
    home = Wiki(tmp_path)
    vps, web1, web2 = home.hosts
    vps.notify(after=10)
    home.webhook.failure = REFUSED
    web1.stop_program()
    web2.stop_program()
    home.run(40)
    web1.start_program()
    home.run(60)
    restart(vps)
    home.run(3)
    home.webhook.failure = None
    vps.notify(URL + "2")
    home.run(10)
    assert home.webhook.changes() == [("wiki", "offline"), ("wiki", "online")]


@pytest.mark.parametrize(("names", "failure"), [(TWO, PORT_CLOSED), (TWO, UNREACHABLE), (THREE, UNREACHABLE)])
def test_a_failure_of_the_webhook_does_not_start_the_delay_again(tmp_path, names, failure):
    home = Home(tmp_path, *names)
    vps, nas, *_ = home.hosts
    vps.notify(after=600)
    nas.crash()
    home.run(590)
    home.webhook.failure = failure
    home.run(60)
    home.webhook.failure = None
    home.run(150)
    (post,) = home.webhook.posts
    assert alert_text(post.alert).startswith("nas in home is offline")


@pytest.mark.parametrize("names", [TWO, THREE])
@pytest.mark.parametrize("is_asleep", [False, True])
def test_the_senders_own_absence_pauses_the_delay(tmp_path, names, is_asleep):
    home = Home(tmp_path, *names)
    vps, nas, *_ = home.hosts
    vps.notify(after=400)
    nas.crash()
    home.run(250)
    if is_asleep:
        vps.stall(300)
    else:
        unplug(vps)
    home.run(300)
    plug_in(vps)
    home.run(100)
    assert home.webhook.posts == []
    home.run(150)
    assert home.webhook.changes() == [OFFLINE]


@pytest.mark.parametrize(
    ("sender", "others"),
    [
        ("vps", ("a:metered", "b:metered")),
        pytest.param("vps", ("a", "b", "c:metered", "d:metered", *CLIENTS), marks=pytest.mark.long),
        ("vps:client", ("a:client", "b:client")),
        ("vps:metered", ("a:client", "b:client")),
    ],
)
def test_members_that_only_seem_alive_do_not_prove_that_the_sender_is_online(tmp_path, sender, others):
    home = Home(tmp_path, "hub", sender, *others)
    vps = home.hosts[1]
    vps.notify(after=10)
    unplug(vps)
    home.run(100)
    plug_in(vps)
    home.run(200)
    assert home.webhook.changes() == []


def test_a_refusal_is_shown_until_a_post_succeeds(tmp_path):
    home = Home(tmp_path, *THREE)
    vps, nas, _ = home.hosts
    vps.notify(after=10)
    home.webhook.failure = REFUSED
    nas.crash()
    home.run(40)
    vps.ask("evict", mesh="home", node="nas")
    home.webhook.failure = None
    home.run(400)
    assert vps.codes() == ["notify-failed"]
    vps.notify()
    home.run(1)
    assert vps.codes() == []


@pytest.mark.also_quick
def test_only_a_webhook_with_the_option_or_from_before_it_bypasses_the_kill_switch(tmp_path):
    vps = Home(tmp_path, *TWO).hosts[0]

    def is_direct_after_restart():
        restart(vps)
        return vps.ask("notify-list")["webhooks"][0]["direct"]

    vps.notify(direct=True)
    assert is_direct_after_restart()
    vps.notify()
    assert not is_direct_after_restart()
    contents = json.loads(vps.file.read_bytes())
    del contents["webhook"]["direct"], contents["owed_members"], contents["owed_services"]
    vps.file.write_text(json.dumps(contents))
    assert is_direct_after_restart()
