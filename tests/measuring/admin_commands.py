"""Measures the daemon's CPU time for each command of a company's admin, by the command line and by the REST API.

Only the admin has a daemon, so all other members are offline. A command's time lasts until the daemon rests again, and
so includes what follows from it, such as a new nftables table. The versions take turns, so other load hits them alike.
"""

import json
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from subprocess import CompletedProcess

from scenarios.real.hosts import World
from smeg.client.polling import poll_for
from smeg.errors import LocalError
from tests.helpers.nodes import Node, ask_daemon
from tests.measuring import company
from tests.measuring.checkouts import checked_out, compared
from tests.measuring.company import MESH
from tests.measuring.processes import is_runnable, processor_seconds
from tests.released.programs import SOURCES, launcher

PATIENCE_SECONDS = 300
SERVICES = 3
"""The usual number."""
CHANGES = 5
"""The repetitions of `device add`. The first one also starts the DNS server for devices, and is no typical one."""
CALM_SECONDS = 0.3
CALM_SHARE = 0.03
"""A daemon rests if it uses less of a core for `CALM_SECONDS`."""


@dataclass(frozen=True, slots=True)
class Command:
    """One command in both forms. They change different things, so neither finds its work done."""

    name: str
    arguments: str
    request: str
    body: Mapping[str, object] | None = None

    def repetitions(self) -> list[Command]:
        """A change can be made only once, unless it has a `{n}` that tells the repetitions apart."""
        if "{n}" not in self.arguments:
            return [self] * (3 if self.request.startswith("GET") else 1)
        return [self._numbered(str(number)) for number in range(CHANGES)]

    def _numbered(self, number: str) -> Command:
        body = json.loads(json.dumps(self.body).replace("{n}", number))
        return Command(self.name, self.arguments.replace("{n}", number), self.request, body)


def commands(rules: str) -> list[Command]:
    """`rules` is the text that the API applies."""
    mesh = f"/meshes/{MESH}"
    guest = {"owner": "sam", "lasts": "30d", "reach": ["m0:ssh"], "member": True}
    guest_file = {"name": "reader", "owner": "lou", "lasts": "30d", "reach": ["m0:ssh"]}
    service = {"providers": ["m0", "m1"], "ports": ["80"]}
    return [
        Command("rules check", "rules.yaml", f"POST {mesh}/rules/check", {"text": rules}),
        Command("rules diff", "rules.yaml", f"POST {mesh}/rules/diff", {"text": rules}),
        Command("rules apply", "rules.yaml --yes", f"PUT {mesh}/rules", {"text": rules}),
        Command("why --port", "22 m4 m0", "GET /allowed?source=m5&destination=m0&port=22"),
        Command("grant", "m0 --tag web", f"POST {mesh}/grants", {"node": "m1", "tags": ["web"]}),
        Command("invite --reach", "m0:ssh --owner priya --lasts 30d --member", f"POST {mesh}/invites", guest),
        Command("name add", "wiki m0", f"PUT {mesh}/names/docs", {"target": "m1"}),
        Command("setup show", "", f"GET {mesh}/setup"),
        Command("setup diff", "setup.yaml", f"POST {mesh}/setup/diff", {"text": "splitDns: {lan: m1}"}),
        Command("setup apply", "setup.yaml", f"PUT {mesh}/setup", {"text": "splitDns: {lan: m1}"}),
        Command("device add", "phone{n}", f"POST {mesh}/device-files", {"name": "tablet{n}"}),
        Command("device add --reach", "m0:ssh pad --owner kim --lasts 30d", f"POST {mesh}/device-files", guest_file),
        Command("evict-owner", "p3 --yes", f"POST {mesh}/owners/p4/evictions", {}),
        Command("status", "", "GET /status"),
        Command("members", "", f"GET {mesh}/members"),
        Command("show", "m0", "GET /show?name=m1"),
        Command("why", "m0", "GET /why?destination=m1"),
        Command("owners", "", f"GET {mesh}/owners"),
        Command("rules status", "", f"GET {mesh}/rules"),
        Command("connections", "--on admin", f"GET {mesh}/members/admin/connections"),
        Command("status --all", "", f"GET {mesh}/reports"),
        Command("routes", "", "GET /routes"),
        Command("shares", "", "GET /shares"),
        Command("name list", "", f"GET {mesh}/names"),
        Command("device list", "", f"GET {mesh}/devices"),
        Command("list-tokens", "", f"GET {mesh}/tokens"),
        Command("admin list", "", f"GET {mesh}/admins"),
        Command("history", "", f"GET {mesh}/history"),
        Command("inventory", "", f"GET {mesh}/inventory"),
        Command("metrics", "", "GET /metrics"),
        Command("invite", "", f"POST {mesh}/invites", {}),
        Command("extend-owner", "priya --lasts 60d", f"POST {mesh}/owners/sam/extensions", {"lasts": "60d"}),
        Command("name add --served-by", "m0 shop --port 80", f"PUT {mesh}/service-addresses/till", service),
        Command("revoke", "m0 --tag web", f"POST {mesh}/revocations", {"node": "m1", "tags": ["web"]}),
        Command("device remove", "phone0", f"DELETE {mesh}/devices/tablet0"),
        Command("evict", "m4 --yes", f"POST {mesh}/evictions", {"node": "m5"}),
    ]


class Admin:
    """The admin's host with `smeg-node` and `smeg-api` of one checkout."""

    def __init__(self, world: World, checkout: Path, machines: int, scale: int) -> None:
        self._host = world.host("admin")
        self._launcher = launcher(checked_out(checkout))
        self._scale = scale
        address = str(self._host.address(4))
        done = self.run("python", "-P", company.__file__, "/run/home/state", address, str(machines), str(scale))
        if done.returncode != 0:
            raise LocalError("command-failed", done.stderr)
        (self._host.folder / "rules.yaml").write_text(company.rules(machines, scale, port=443))
        (self._host.folder / "setup.yaml").write_text("splitDns: {lan: m0}")
        self.node = Node(self._host, world.wireguard(), heartBeatInterval=None)
        self.node.launch(*self._launcher)
        self.started = time.monotonic()

    def prepare(self) -> None:
        """Wait until the daemon knows that the others are offline, and add the services."""
        for _ in _attempts("the other members count as offline", pause_seconds=3):
            if "pruned" in self._cli("--json", "show", "m0").stdout:
                break
        argv = [*self._launcher, "smeg-api", "--token-file", "token", "--timeout", str(PATIENCE_SECONDS)]
        api = self._host.start(argv)
        for number in range(SERVICES * self._scale):
            service = {"mesh": MESH, "name": f"service{number}", "providers": ["m0", "m1"], "ports": ["80"]}
            ask_daemon(self._host, "add-service-address", **service)
        for _ in _attempts("smeg-api answers", pause_seconds=1):
            # It ends in a checkout without its libraries. The command line can still be compared.
            if not api.running or self._curl("GET /meshes", None).returncode == 0:
                break
        self.await_rest()

    def by_command_line(self, command: Command) -> float:
        """Raises `LocalError` if the command fails."""
        before = self.cpu_seconds()
        done = self._cli(*command.name.split(), *command.arguments.split())
        self.await_rest()
        if done.returncode not in (0, 3):  # 3 is for a problem, such as an offline member.
            raise LocalError("command-failed", done.stderr)
        return self.cpu_seconds() - before

    def cost_with_client(self, *argv: str) -> float:
        """The CPU seconds of a program, the daemon and its tools. Raises `LocalError` if the program fails."""
        before = self.cpu_seconds(with_children=True)
        done = self.run("bash", "-c", 'LC_ALL=C TIMEFORMAT="%3U %3S"; time "$@" >/dev/null', "bash", *argv)
        self.await_rest()
        if done.returncode not in (0, 3):
            raise LocalError("command-failed", done.stderr)
        return sum(map(float, done.stderr.split()[-2:])) + self.cpu_seconds(with_children=True) - before

    def time_setup(self) -> Iterator[tuple[str, float]]:
        """The seconds that a user waits for `setup`, with the whole file and one change. Raises `LocalError`."""

        def timed(*argv: str, input: str | None = None) -> tuple[str, float]:
            self.await_rest()
            start = time.monotonic()
            done = self.run("smeg-cli", "setup", *argv, input=input)
            if done.returncode not in (0, 3) or "problem:" in done.stdout:
                raise LocalError("command-failed", done.stdout + done.stderr)
            return done.stdout, time.monotonic() - start

        self._cli("rules", "apply", "rules.yaml", "--yes")
        edits = {"a record": ("records: {}", "records: {wiki: m7}"), "a rule": ("[443, icmp]", "[444, icmp]")}
        for what, edit in edits.items():
            text, seconds = timed("show")
            yield f"`setup show` before a change of {what}", seconds
            for command in (["diff", "-"], ["apply", "-", "--yes"]):
                yield f"`setup {command[0]}` of {what}", timed(*command, input=text.replace(*edit))[1]

    def by_api(self, command: Command) -> float:
        """Raises `LocalError` if the request fails."""
        before = self.cpu_seconds()
        done = self._curl(command.request, command.body)
        self.await_rest()
        if done.returncode != 0:
            raise LocalError("command-failed", done.stdout or done.stderr)
        return self.cpu_seconds() - before

    def run(self, *argv: str, input: str | None = None) -> CompletedProcess[str]:
        return self._host.run([*self._launcher, *argv], input=input, check=False, timeout=PATIENCE_SECONDS)

    def _cli(self, *argv: str) -> CompletedProcess[str]:
        return self.run("smeg-cli", "--timeout", str(PATIENCE_SECONDS), *argv)

    def _curl(self, request: str, body: Mapping[str, object] | None) -> CompletedProcess[str]:
        method, path = request.split()
        options = ["--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "--request", method]
        options += ["--header", f"Authorization: Bearer {self.token}"]
        if body is not None:
            options += ["--json", "@-"]
        return self.run("curl", *options, f"http://127.0.0.1:51880/api/v2{path}", input=json.dumps(body))

    @property
    def token(self) -> str:
        """That of the API. Empty until it has started."""
        file = self._host.folder / "token"
        return file.read_text().strip() if file.exists() else ""

    def cpu_seconds(self, with_children: bool = False) -> float:
        assert self.node.daemon is not None
        return processor_seconds(self.node.daemon.pid, with_children)

    def await_rest(self) -> None:
        assert self.node.daemon is not None
        for _ in _attempts("the daemon rests", pause_seconds=0):
            before = self.cpu_seconds()
            time.sleep(CALM_SECONDS)
            used_little = self.cpu_seconds() - before < CALM_SHARE * CALM_SECONDS
            # On a busy machine, a thread with work may have waited for the CPU all that time.
            if used_little and not is_runnable(self.node.daemon.pid):
                return


def _attempts(what: str, pause_seconds: float) -> Iterator[None]:
    """Raises `TimeoutError` unless the caller leaves its loop in time."""
    yield from poll_for(PATIENCE_SECONDS, pause_seconds)
    raise TimeoutError(f"not within {PATIENCE_SECONDS} s: {what}")


def measure(machines: int, checkout: Path | None = None) -> Iterator[tuple[str, str]]:
    sizes = sorted({10, max(10, machines // 4), max(10, machines)})
    for size in sizes:
        yield from measure_company(size, 1, checkout)
    yield from measure_company(sizes[-1], 10, checkout)


def measure_setup(machines: int) -> Iterator[tuple[str, str]]:
    with World() as world:
        admin = Admin(world, SOURCES, machines, scale=1)
        admin.prepare()
        yield from ((figure, f"{seconds:.2f} s") for figure, seconds in admin.time_setup())


def measure_company(machines: int, scale: int, checkout: Path | None) -> Iterator[tuple[str, str]]:
    """`scale` multiplies the numbers of rules, guests and services."""
    setting = f"{machines:,} members" + (f", {scale} times the rules, guests and services" if scale > 1 else "")
    with ExitStack() as worlds:
        checkouts = [SOURCES] if checkout is None else [SOURCES, checkout]
        admins = [Admin(worlds.enter_context(World()), each, machines, scale) for each in checkouts]
        for admin in admins:
            admin.prepare()
        for command in commands(company.rules(machines, scale, port=8443)):
            for way, run in (("command line", Admin.by_command_line), ("API", Admin.by_api)):
                figure = f"{setting}: `{command.name}` by {way}"
                today = median(run(admins[0], each) for each in command.repetitions())
                if checkout is None:
                    yield figure, f"{today:.3f} s"
                    continue
                other = checkout.absolute().name
                try:
                    before = median(run(admins[1], each) for each in command.repetitions())
                except LocalError as error:  # It may lack the command.
                    yield figure, f"{today:.3f} s; {other}: {error.problem.message.partition('\n')[0][:100]}"
                else:
                    yield figure, compared(today, before, "{:.3f} s", other)
