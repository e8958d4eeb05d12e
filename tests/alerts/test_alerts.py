"""Simulated senders report each outage and recovery of a member once."""

from itertools import pairwise

import pytest

from smeg.config.command_keys import webhook_with_options
from smeg.errors import LocalError
from smeg.model.alerts.webhook import Attempt
from tests.alerts.simulated_senders import MESH, UNREACHABLE, URL, Home, Machine, plug_in, restart, unplug

pytestmark = pytest.mark.slow

OFFLINE = ("nas", "offline")
ONLINE = ("nas", "online")


@pytest.fixture
def home(tmp_path):
    return Home(tmp_path, "vps", "nas", "laptop:client")


def join(home, name, **invitation):
    number = len(home.hosts) + 1
    host = Machine(home, number, f"host{number}")  # The simulator derives its keys from this name.
    host.configured_name = name
    home.hosts.append(host)
    host.boot()
    home.run(2)
    host.ask("join-mesh", token=home.hosts[0].ask("invite", mesh=MESH, **invitation)["token"])
    home.run(5)
    return host


def refusal(call, *arguments, **options):
    with pytest.raises(LocalError) as caught:
        call(*arguments, **options)
    assert "secret" not in str(caught.value)
    return caught.value.problem.code


@pytest.mark.parametrize("names", [("vps", "nas"), ("vps", "nas:client"), ("nas", "vps:client")])
@pytest.mark.parametrize("end", [Machine.crash, Machine.shut_down])
def test_in_a_mesh_of_two_an_outage_and_its_end_are_reported_once(tmp_path, names, end):
    home = Home(tmp_path, *names)
    nas, vps = sorted(home.hosts, key=lambda host: host.name)
    vps.notify()
    end(nas)
    home.run(179)
    assert home.webhook.changes() == []
    home.run(400)
    assert home.webhook.changes() == [OFFLINE]
    nas.boot()
    home.run(29)
    assert home.webhook.changes() == [OFFLINE]
    home.run(100)
    assert home.webhook.changes() == [OFFLINE, ONLINE]


def test_a_metered_sender_reports_its_only_peer(tmp_path):
    home = Home(tmp_path, "nas", "vps:metered")
    nas, vps = home.hosts
    vps.notify(after=10)
    nas.crash()
    home.run(400)
    assert home.webhook.changes() == [OFFLINE]


def test_a_reboot_is_not_reported(home):
    vps, nas, _ = home.hosts
    vps.notify()
    for _ in range(2):
        nas.crash()
        home.run(150)
        nas.boot()
        home.run(40)
    home.run(200)
    assert home.webhook.posts == []


@pytest.mark.also_quick
def test_machines_that_fail_within_seconds_make_one_message(home):
    vps, nas, laptop = home.hosts
    vps.notify(after=20)
    nas.crash()
    home.run(3)
    laptop.crash()
    home.run(60)
    assert [post.changes for post in home.webhook.posts] == [[("laptop", "offline"), OFFLINE]]


@pytest.mark.also_quick
def test_the_test_message_reports_those_that_are_offline_already(home):
    vps, nas, _ = home.hosts
    nas.crash()
    home.run(30)
    vps.notify(after=10)
    home.run(60)
    nas.boot()
    home.run(60)
    assert [post.changes for post in home.webhook.tests] == [[OFFLINE]]
    assert home.webhook.changes() == [ONLINE]


def test_a_member_that_the_sender_has_never_heard_is_reported(home):
    _, nas, _ = home.hosts
    nas.crash()
    late = join(home, "late")
    late.file.parent.mkdir(parents=True)
    late.notify(after=10)
    home.run(90)
    heard = [change for post in home.webhook.tests + home.webhook.posts for change in post.changes]
    assert heard == [OFFLINE]


@pytest.mark.parametrize("was_reported", [False, True])
@pytest.mark.parametrize("command", ["evict", "forget"])
def test_a_removed_member_is_dropped_without_a_message(home, command, was_reported):
    vps, nas, _ = home.hosts
    vps.notify(after=60)
    nas.crash()
    home.run(100 if was_reported else 40)
    vps.ask(command, mesh=MESH, node="nas")
    home.run(200)
    assert home.webhook.changes() == ([OFFLINE] if was_reported else [])
    assert vps.watched() == ["laptop"]


def test_leaving_and_expiry_are_no_outages(home):
    vps, nas, _ = home.hosts
    join(home, "guest", lasts=600)
    vps.notify(after=10, watch=["nas", "guest"])
    nas.ask("leave-mesh", mesh=MESH)
    home.run(800)
    assert home.webhook.posts == []
    assert vps.watched() == []
    assert vps.codes() == ["notify-unmatched"]


def test_an_evicted_sender_reports_nobody(home):
    vps, nas, _ = home.hosts
    nas.notify(after=10)
    vps.ask("evict", mesh=MESH, node="nas")
    home.run(200)
    assert home.webhook.posts == []


def test_temporary_members_are_watched_only_on_request(home):
    vps = home.hosts[0]
    join(home, "guest", lasts=3600)
    join(home, "runner", ephemeral=True)
    vps.notify()
    assert vps.watched() == ["laptop", "nas"]
    vps.notify(watch=["Runner"])
    assert vps.watched() == ["runner"]


def test_a_name_stays_bound_to_its_key(home):
    vps, _, laptop = home.hosts
    vps.notify(ignore=["laptop"])
    laptop.ask("leave-mesh", mesh=MESH)
    join(home, "laptop")
    restart(vps)
    assert vps.watched() == ["laptop", "nas"]


@pytest.mark.also_quick
def test_tags_follow_the_admin_and_ignoring_wins(home):
    vps = home.hosts[0]
    vps.notify(watch=["tag:server"], ignore=["laptop"])
    assert vps.codes() == ["notify-unmatched"]
    for name in ("nas", "laptop"):
        vps.ask("grant", mesh=MESH, node=name, tags=["server"])
    home.run(1)
    assert vps.watched() == ["nas"]
    assert vps.codes() == []


@pytest.mark.parametrize("other", ["nas", "nas:metered"])
@pytest.mark.parametrize("seconds", [20, 250])
def test_the_senders_own_outage_raises_no_alarm(tmp_path, other, seconds):
    home = Home(tmp_path, "vps", other)
    vps = home.hosts[0]
    vps.notify(after=10)
    unplug(vps)
    home.run(seconds)
    plug_in(vps)
    home.run(500)
    assert home.webhook.posts == []
    assert vps.codes() == []


def test_an_outage_that_ended_while_the_sender_was_frozen_is_not_reported(tmp_path):
    for seed in range(6):
        home = Home(tmp_path / str(seed), "vps", "nas", seed=seed)
        vps, nas = home.hosts
        vps.notify(after=60)
        nas.crash()
        home.run(30)
        vps.stall(300)
        nas.boot()
        home.run(400)
        assert home.webhook.posts == [], seed


@pytest.mark.parametrize(("sender", "member"), [("peer", "metered"), ("client", "client"), ("metered", "client")])
def test_a_restarted_sender_neither_repeats_an_outage_nor_invents_its_end(tmp_path, sender, member):
    home = Home(tmp_path, "hub", f"vps:{sender}", f"nas:{member}")
    _, vps, nas = home.hosts
    vps.notify(after=10, watch=["nas"])
    nas.crash()
    home.run(300)
    home.network.partition([vps.station.curve])  # So no member tells it of the outage.
    restart(vps)
    home.run(600)
    home.network.heal()
    home.run(400)
    assert home.webhook.changes() == [OFFLINE]
    vps.crash()
    nas.boot()
    vps.boot()
    home.run(500)
    assert home.webhook.changes() == [OFFLINE, ONLINE]


@pytest.mark.parametrize(("retry_after", "waits"), [(0, [5, 10, 20, 40, 80, 160, 300, 300]), (43323, [300, 300, 300])])
def test_a_refused_post_is_retried_with_a_backoff(home, retry_after, waits):
    vps, nas, _ = home.hosts
    vps.notify(after=10)
    home.webhook.failure = Attempt("hooks.example.org answered 429", 429, retry_after)
    home.webhook.latency = 0
    nas.crash()
    home.run(1000)
    _test, *posts = home.webhook.attempt_times
    assert [round(later - earlier) for earlier, later in pairwise(posts)] == waits
    assert vps.codes() == ["notify-failed"]
    home.webhook.failure = None
    home.run(400)
    assert home.webhook.changes() == [OFFLINE]
    assert vps.codes() == []


def test_a_hanging_post_delays_no_command_and_no_later_webhook(home):
    vps, nas, _ = home.hosts
    vps.notify(after=10)
    home.webhook.latency = 1000
    nas.crash()
    home.run(30)
    assert vps.ask("notify-off", within=0.1, mesh=MESH) == {"changed": True}
    assert not vps.file.exists()
    home.run(1100)
    assert home.webhook.changes() == [OFFLINE]
    assert vps.ask("notify-off", mesh=MESH) == {"changed": False}


@pytest.mark.also_quick
def test_the_test_message_finds_the_format_unless_one_is_given(home):
    vps = home.hosts[0]
    home.webhook.formats = {"json"}
    assert refusal(vps.notify, format="text") == "notify-test-failed"
    assert vps.notify()["webhook"]["format"] == "json"
    assert not vps.notify()["changed"]
    for chosen in (None, "json"):
        vps.notify(format=chosen)
        restart(vps)
        home.run(10)
        assert vps.ask("notify-list")["webhooks"][0]["automatic_format"] == (chosen is None)


def test_the_key_finds_the_format_with_its_first_alert(home):
    vps, nas = home.hosts[:2]
    home.webhook.formats = {"json"}
    vps.settings["notify"] = (webhook_with_options({"url": URL}),)
    restart(vps)
    nas.crash()
    home.run(400)
    assert home.webhook.changes() == [(nas.name, "offline")]
    assert vps.ask("notify-list")["webhooks"][0]["format"] == "json"
    assert vps.codes() == []


def test_a_heartbeat_monitor_gets_no_test_message_unless_a_format_is_given(home):
    vps = home.hosts[0]
    url = "https://kuma.example.org/api/push/secret?status=up"
    assert refusal(vps.notify, url) == "bad-argument"
    assert home.webhook.attempt_times == []
    assert vps.notify(url, format="text")["changed"]


@pytest.mark.also_quick
def test_a_refused_command_keeps_the_former_webhook(home):
    vps = home.hosts[0]
    vps.notify()
    before = vps.file.read_bytes()
    assert refusal(vps.notify, "ftp://example.org/secret") == "bad-argument"
    assert refusal(vps.notify, watch=[URL]) == "bad-argument"
    assert refusal(vps.notify, watch=["vps"]) == "bad-argument"
    assert refusal(vps.notify, ignore=["nobody"]) == "unknown-node"
    home.webhook.failure = UNREACHABLE
    assert refusal(vps.notify, URL + "2") == "notify-test-failed"
    assert vps.file.read_bytes() == before
    assert vps.file.stat().st_mode & 0o777 == 0o600
    assert "secret" not in str(vps.ask("notify-list"))


@pytest.mark.parametrize("damage", [b"", b"{}", b"[", b'{"webhook": "secret"}'])
def test_a_damaged_file_is_shown_until_it_is_repaired(home, damage):
    vps = home.hosts[0]
    vps.notify()
    intact = vps.file.read_bytes()
    vps.file.write_bytes(damage)
    restart(vps)
    assert vps.codes() == ["state-file-damaged"]
    vps.file.write_bytes(intact)
    home.run(6)
    assert vps.codes() == []
    assert vps.watched() == ["laptop", "nas"]


def test_a_failing_disk_is_shown_and_repeats_no_message(home):
    vps, nas, _ = home.hosts
    vps.notify(after=10)
    folder = vps.file.parent
    moved = folder.rename(folder.with_name("moved"))
    nas.crash()
    home.run(100)
    assert vps.codes() == ["store-failed"]
    moved.rename(folder)
    home.run(6)
    assert vps.codes() == []
    restart(vps)
    home.run(100)
    assert home.webhook.changes() == [OFFLINE]


@pytest.mark.also_quick
def test_a_webhook_of_the_configuration_hears_an_outage(home):
    vps, nas, _ = home.hosts
    vps.settings["notify"] = (webhook_with_options({"url": URL, "after": "10s"}),)
    restart(vps)
    nas.crash()
    home.run(40)
    assert home.webhook.changes() == [OFFLINE]


def test_the_configuration_waits_for_its_members_and_overrules_commands(home):
    vps = home.hosts[0]
    vps.settings["notify"] = (webhook_with_options({"url": URL, "watch": "db", "after": "10s"}),)
    restart(vps)
    assert vps.codes() == ["notify-unmatched"]
    assert refusal(vps.notify) == "set-in-configuration"
    assert refusal(vps.ask, "notify-off", mesh=MESH) == "set-in-configuration"
    join(home, "db").crash()
    home.run(60)
    restart(vps)
    home.run(60)
    assert home.webhook.changes() == [("db", "offline")]
    assert b"secret" not in vps.file.read_bytes()

    vps.settings["notify"] = (webhook_with_options({"url": URL + "2", "after": "10s"}),)
    restart(vps)
    home.run(60)
    assert home.webhook.changes() == [("db", "offline")] * 2

    del vps.settings["notify"]
    restart(vps)
    assert not vps.file.exists()
