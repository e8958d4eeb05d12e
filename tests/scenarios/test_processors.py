"""Simulated hosts whose work takes time: how actors share a processor, and where messages wait."""

import pytest

from actors.gossip.edges.base_transport import Inbound
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.virtual import VirtualRuntime
from actors.runtime.wiring import ActorRegistry
from scenarios.real.limits import KernelFeatures, limits
from scenarios.script.reading import parse
from scenarios.simulated import costs
from scenarios.simulated.processor import LONGEST_WAIT, Processor
from scenarios.simulated.transport import MESSAGES_IN_CONNECTION, UnreadMessages
from smeg.errors import LocalError
from smeg.messages import Tick
from tests.scenarios.running import run_on_stage


class Worker(Actor):
    """Each message is a number: the seconds of a whole core that it takes."""

    kind = ActorKind.HEARTBEAT

    def __init__(self, host):
        super().__init__(host)
        self.began = []
        self.ticks = 0
        self.address.tell(ActorRegistry(1, {}, {}))

    def handle(self, message, now):
        if isinstance(message, Tick):
            self.ticks += 1
            return ()
        self.began.append(now)
        self.runtime.processor.charge(self, message)
        return ()

    def problems_by_mesh(self):
        return {}

    def work(self, *seconds):
        for each in seconds:
            self.address.tell(each)


@pytest.fixture
def host():
    host = VirtualRuntime(1).host("host")
    host.processor = Processor(host.runtime)
    host.processor.set_share(0.5)
    return host


def about(*times):
    return pytest.approx(times, abs=0.02)


def test_an_actor_gets_its_next_message_when_the_work_for_the_last_is_done(host):
    worker = Worker(host)
    worker.work(1.0, 0.5, 0.0)
    host.runtime.run(10.0)
    assert worker.began == about(0.0, 2.0, 3.0)


def test_busy_actors_get_equal_parts_however_long_their_messages_take(host):
    slow, quick = Worker(host), Worker(host)
    slow.work(2.0, 0.0)
    quick.work(0.25, 0.25, 0.0)
    host.runtime.run(10.0)
    assert quick.began == about(0.0, 1.0, 2.0)
    assert slow.began == about(0.0, 5.0)


def test_a_new_share_applies_to_work_that_has_begun(host):
    worker = Worker(host)
    host.processor.set_share(0.01)
    worker.work(1.0, 0.0)
    host.runtime.run(50.0)
    host.processor.set_share(1.0)
    host.runtime.run(60.0)
    assert worker.began == pytest.approx([0.0, 50.5], abs=LONGEST_WAIT)


def test_a_pause_neither_ends_nor_skips_the_wait_for_the_processor(host):
    worker = Worker(host)
    worker.work(1.0, 1.0, 0.0)
    for stop_at, resume_at in ((0.5, 1.0), (3.0, 6.0)):
        host.runtime.at(stop_at, host.stop)
        host.runtime.at(resume_at, host.resume)
    host.runtime.run(10.0)
    assert worker.began == about(0.0, 2.0, 6.0)


def test_a_deadline_that_passes_while_messages_wait_brings_one_tick(host):
    worker = Worker(host)
    worker.next_deadline = lambda: None if worker.ticks else 0.5
    host.runtime.run(0.1)
    worker.work(*[0.25] * 10)
    host.runtime.run(10.0)
    assert worker.ticks == 1


def test_connections_are_read_in_turn_and_full_queues_drop_what_arrives():
    unread = UnreadMessages()
    for number in range(MESSAGES_IN_CONNECTION + 5):
        unread.add(Inbound(b"loud", "", b"M", b"%d" % number))
    unread.add(Inbound(b"quiet", "", b"M", b"only"))
    assert [each.payload for each in unread.take(3)] == [b"0", b"only", b"1"]
    assert len(unread.take(10_000)) == MESSAGES_IN_CONNECTION - 2
    assert not unread


@pytest.mark.slow
def test_a_throttled_host_does_no_more_work_than_its_share_allows():
    script = "timeline: [{throttle: {hosts: peers-1, to: 0.01 %}}]\nlasts: 1 s\n"
    _, stage = run_on_stage(script, 4)
    before = {name: host.processor.used for name, host in stage.hosts.items()}
    stage.run(20.0)
    used = {name: host.processor.used - before[name] for name, host in stage.hosts.items()}
    # Each actor may have begun one message that it has not paid for.
    assert used["peers-1"] < 20 * 0.0001 + 4 * costs.CHANGE < used["peers-2"]


def test_hosts_have_processors_only_if_the_script_asks_for_them():
    _, stage = run_on_stage("timeline: [{heal: }]\nlasts: 0\n", 3)
    assert [host.processor for host in stage.hosts.values()] == [None] * 3


def test_no_share_at_all_is_a_mistake():
    with pytest.raises(LocalError, match="leaves no processor time"):
        parse("hosts: {peers: {count: rest}}\ntimeline: [{throttle: {hosts: peers, to: 0 %}}]\n", "made.yaml")


def test_real_daemons_cannot_be_given_a_share():
    text = "hosts: {peers: {count: rest, processor: 5 %}}\ntimeline: [{throttle: {hosts: peers, to: 1 %}}]\n"
    able = KernelFeatures(
        "kernel", can_drop=True, can_drop_randomly=True, netem=True, can_delay=True, can_duplicate=True, can_nat=True
    )
    impossible = [limit.what for limit in limits(parse(text, "made.yaml"), able) if limit.fatal]
    assert impossible == ["hosts.peers: processor", "throttle"]
