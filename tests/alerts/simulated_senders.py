"""Simulated hosts that run the real Notify actor, and a webhook that records what it is sent."""

from dataclasses import dataclass
from functools import partial
from pathlib import Path

from actors.alerts.actor import NotifyActor
from actors.node.environment import ActorOnDemand
from actors.runtime.address import ActorKind
from scenarios.simulated.simulation import Host
from smeg.edges.disk.alerts_file import AlertsFiles
from smeg.model.alerts.alert import Alert
from smeg.model.alerts.formats import deliver
from smeg.model.alerts.webhook import Attempt
from smeg.util.replacing import replace
from tests.mesh.worlds import UntracedWorld

URL = "https://hooks.example.org/secret-topic"
MESH = "home"
LATENCY = 0.5
UNREACHABLE = Attempt("cannot connect to hooks.example.org: timed out")
PORT_CLOSED = Attempt("cannot connect to hooks.example.org: Connection refused", has_host_answered=True)


@dataclass
class Post:
    time: float
    sender: str
    changes: list[tuple[str, str]]
    alert: Alert


class Webhook:
    def __init__(self):
        self.posts: list[Post] = []
        """The accepted ones, without test messages."""
        self.tests = []
        self.attempt_times = []
        self.failure: Attempt | None = None
        self.formats = {"text", "json"}
        self.latency = LATENCY

    def changes(self, sender="vps"):
        return [change for post in self.posts if post.sender == sender for change in post.changes]

    def answer(self, job, time):
        self.attempt_times.append(time)
        if job.alert is None:
            return self.failure if self.failure in (UNREACHABLE, PORT_CLOSED) else Attempt()
        if self.failure is not None:
            return self.failure
        return deliver(job.subscription.url, job.subscription.format, partial(self._take, job, time))

    def _take(self, job, time, body_format):
        if body_format not in self.formats:
            return Attempt("hooks.example.org answered 400 Bad Request", 400)
        post = Post(time, job.alert.sender, [(change.name, change.state) for change in job.alert.changes], job.alert)
        (self.tests if job.alert.is_test else self.posts).append(post)
        return Attempt(status=200)


class Machine(Host):
    has_internet = True

    def __init__(self, world, number, name):
        super().__init__(world, number, name)
        self.state_dir = world.folder / name
        self.settings = {}

    def boot(self):
        self.start(**self.settings)

    def _environment(self, settings):
        environment = super()._environment(settings)
        config = environment.config
        files = AlertsFiles(self.state_dir)
        is_in_use = bool(config.notify) or any(self.state_dir.rglob("notify.json"))
        actor = ActorOnDemand(
            lambda _: NotifyActor(self.runtime, self.key, config, files, self._perform), is_in_use=is_in_use
        )
        return replace(environment, optional={ActorKind.NOTIFY: actor})

    def _perform(self, job, done):
        runtime, webhook = self.world.runtime, self.world.webhook
        attempt = webhook.answer(job, runtime.time) if self.has_internet else UNREACHABLE
        runtime.at(runtime.time + webhook.latency, lambda: done(attempt))

    def notify(self, url=URL, **options):
        return self.ask("notify-add", mesh=MESH, url=url, **options)

    def watched(self):
        (row,) = self.ask("notify-list")["webhooks"]
        return [member["name"] for member in row["watched"]]

    def codes(self):
        """Of the problems and notes in `status` that concern alerts."""
        status = self.dashboard.status(None, self.runtime.now())
        codes = [each["code"] for each in (*status["problems"], *status["notes"])]
        return [code for code in codes if code.startswith(("notify-", "state-file-", "store-"))]

    @property
    def file(self) -> Path:
        return self.state_dir / "meshes" / self.world.mesh / "notify.json"


class Home(UntracedWorld):
    """A mesh that the first host has founded. A name may end in a role, as in `laptop:client`."""

    def __init__(self, folder: Path, *names: str, seed: int = 1):
        self.folder = folder
        self.webhook = Webhook()
        self._names = names
        super().__init__(seed, len(names))
        for host in self.hosts:
            host.boot()
        self.run(2.0)
        self.form(MESH)
        self.run(10.0)
        (self.mesh,) = self.hosts[0].dashboard.meshes
        for host in self.hosts:
            host.file.parent.mkdir(parents=True)

    def make_host(self, number):
        name, _, role = self._names[number - 1].partition(":")
        host = Machine(self, number, name)
        host.settings = {"role": role or "peer"}
        return host


def restart(host):
    host.crash()
    host.world.run(5)
    host.boot()
    host.world.run(5)


def unplug(host):
    host.world.network.partition([host.station.curve])
    host.has_internet = False


def plug_in(host):
    host.world.network.heal()
    host.has_internet = True
