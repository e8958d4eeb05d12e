"""Random crashes, partitions and webhook outages, with a judge that knows what has really happened."""

from collections import defaultdict
from random import Random

import pytest

from smeg.model.alerts.webhook import Attempt
from tests.alerts.simulated_senders import PORT_CLOSED, UNREACHABLE, Home
from tests.helpers.variations import long_cases

pytestmark = pytest.mark.slow

AFTER = 40
DETECTION_SECONDS = 30
"""By so much the sender's view may lag behind the truth."""
SETTLING_SECONDS = 800
"""The longest backoff, and then the longest timer."""


class Faults:
    def __init__(self, home, random):
        self.home = home
        self.random = random
        self.sender, *self.members = home.hosts
        self.crashed = set()
        self.cut_off = []
        """The hosts on the other side of a partition."""
        self.unreachable_times = defaultdict(set)
        """For each member, the seconds in which a sender with internet could not reach it."""
        self.reachable_times = defaultdict(set)
        self.sender_crashes = []
        self.wall_at_zero = self.sender.runtime.wall() - int(home.runtime.time)

    def inject(self):
        faults = [self.toggle_member] * 3 + [self.toggle_sender, self.toggle_partition, self.toggle_webhook]
        self.random.choice([*faults, self.toggle_own_outage, self.crash_during_next_post])()

    def toggle_member(self):
        self._toggle(self.random.choice(self.members))

    def toggle_sender(self):
        self._toggle(self.sender)

    def toggle_partition(self):
        self._partition([] if self.cut_off else self.random.sample(self.members, 2), has_internet=True)

    def toggle_own_outage(self):
        self._partition([] if self.cut_off else self.members, has_internet=bool(self.cut_off))

    def toggle_webhook(self):
        failures = [UNREACHABLE, PORT_CLOSED, Attempt("answered 500", 500), Attempt("answered 429", 429, 60)]
        self.home.webhook.failure = None if self.home.webhook.failure else self.random.choice(failures)

    def crash_during_next_post(self):
        posts = self.home.webhook.posts
        count = len(posts)
        self.run(100, until=lambda: len(posts) > count)
        self.toggle_sender()
        self.toggle_sender()

    def end_the_senders_troubles(self):
        self.home.webhook.failure = None
        self.sender.has_internet = True
        if self.sender in self.crashed:
            self.toggle_sender()

    def is_reachable(self, member):
        return member not in self.crashed and member not in self.cut_off

    def run(self, seconds, until=None):
        for _ in range(seconds):
            for member in self.members:
                if self.is_reachable(member):
                    self.reachable_times[member.name].add(int(self.home.runtime.time))
                elif member in self.crashed or self.sender.has_internet:
                    self.unreachable_times[member.name].add(int(self.home.runtime.time))
            if self.home.run(1, until):
                return

    def _toggle(self, host):
        if host in self.crashed:
            self.crashed.remove(host)
            host.boot()
            return
        self.crashed.add(host)
        host.crash()
        if host is self.sender:
            self.sender_crashes.append(self.home.runtime.time)

    def _partition(self, cut_off, has_internet):
        self.cut_off = cut_off
        self.sender.has_internet = has_internet
        self.home.network.partition([host.station.curve for host in cut_off])


def check_each_message(faults):
    """Returns the last state that the webhook has heard of each member."""
    webhook = faults.home.webhook
    heard = {member.name: "online" for member in faults.members}
    maybe_unsaved = set()
    for post in webhook.posts:
        for change in post.alert.changes:
            name, state = change.name, change.state
            times = faults.unreachable_times if state == "offline" else faults.reachable_times
            time = int(post.time)
            if change.ended is not None:
                time = (change.began if state == "offline" else change.ended) - faults.wall_at_zero
            just_before = range(time - DETECTION_SECONDS, time + 2)
            assert not times[name].isdisjoint(just_before), f"false: {post}"
            assert state != heard[name] or name in maybe_unsaved, f"duplicate: {post}"
            heard[name] = state
            has_crashed = any(0 <= time - post.time <= webhook.latency for time in faults.sender_crashes)
            if has_crashed:
                maybe_unsaved.add(name)
            else:
                maybe_unsaved.discard(name)
    return {name: state for name, state in heard.items() if name not in maybe_unsaved}


@pytest.mark.parametrize("seed", [0, *long_cases(1, 2)])
@pytest.mark.long
def test_the_webhook_hears_every_lasting_outage_once_and_no_other(tmp_path, seed):
    random = Random(seed)
    home = Home(tmp_path, "vps", "nas", "db", "laptop:client", seed=seed)
    faults = Faults(home, random)
    faults.sender.notify(after=AFTER)
    for _ in range(25):
        faults.inject()
        faults.run(random.choice([2, 15, 60, 120]))
    faults.end_the_senders_troubles()
    faults.run(SETTLING_SECONDS)

    heard = check_each_message(faults)
    truth = {member.name: "online" if faults.is_reachable(member) else "offline" for member in faults.members}
    assert home.webhook.posts
    assert heard.items() <= truth.items()
    assert faults.sender.codes() == []
