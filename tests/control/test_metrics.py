"""Metrics: Prometheus' own parser can read them, they show what happens, and the documentation and the dashboard use
their names."""

import json
import re
import select
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import ip_address
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from prometheus_client.parser import text_string_to_metric_families

from actors.control.reports.metrics.exposition import Family, Histogram, format_family
from actors.control.reports.metrics.families import DROP_REASONS, FAMILIES, QueueStats
from actors.control.reports.status_cache import StatusCache
from actors.metrics.edges.server import CONNECTION_TIMEOUT, MAX_CONNECTIONS, MAX_REQUEST_BYTES, MetricsServer
from scenarios.simulated.simulation import World
from smeg import messages as m
from smeg.errors import LocalError, Problem
from smeg.model.process_usage import ProcessUsage
from smeg.util.schedule import Schedule
from tests.helpers.builders import QUICK
from tests.helpers.left_out import need_address
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

DOCS = Path(__file__).parents[2] / "docs"
Samples = dict[tuple[str, tuple[tuple[str, str], ...]], float]


def read(text: str) -> Samples:
    """The samples by name and labels."""
    return {
        (sample.name, tuple(sorted(sample.labels.items()))): sample.value
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }


def sampled(family: Family) -> list[str]:
    """The names of this family's samples."""
    if family.kind != "histogram":
        return [family.name]
    return [f"{family.name}_{part}" for part in ("bucket", "sum", "count")]


def values(samples: Samples, name: str, **labels: str) -> list[float]:
    return [value for (found, own), value in samples.items() if found == name and labels.items() <= dict(own).items()]


def page_of(dashboard: StatusCache) -> Samples:
    return read(dashboard.metrics(10.0, {"gossip": QueueStats(3, 0)}, ProcessUsage(1000, 1.5)))


# The text format.


@QUICK
@given(st.text(), st.floats(allow_nan=False), st.text())
def test_the_parser_reads_back_any_label_and_help_text(label: str, value: float, meaning: str) -> None:
    text = format_family(Family("some_thing", "gauge", meaning, labels=("which",)), {label: value})
    (family,) = text_string_to_metric_families(text)
    (sample,) = family.samples
    assert sample.labels == {"which": label}
    assert sample.value == value


@QUICK
@given(st.lists(st.floats(0, 100)))
def test_a_histogram_counts_the_values_up_to_each_bound(observed: list[float]) -> None:
    histogram = Histogram((1, 2.5, 50))
    for each in observed:
        histogram.observe(each)
    samples = read(format_family(Family("took_seconds", "histogram", "It.", "seconds", ("mesh",)), {"home": histogram}))
    for bound, text in ((1.0, "1"), (2.5, "2.5"), (50.0, "50"), (float("inf"), "+Inf")):
        below = sum(1 for each in observed if each <= bound)
        assert values(samples, "took_seconds_bucket", le=text) == [below]
    assert values(samples, "took_seconds_count") == [len(observed)]
    assert values(samples, "took_seconds_sum") == [pytest.approx(sum(observed))]


@pytest.mark.parametrize("family", FAMILIES, ids=lambda family: family.name)
def test_names_keep_to_the_conventions(family) -> None:
    assert re.fullmatch(r"smegmesh_[a-z_]+", family.name)
    assert (family.kind == "counter") == family.name.endswith("_total")
    bare = family.name.removesuffix("_total")
    assert not family.unit or bare.endswith(family.unit)
    assert family.meaning.endswith(".")


# The values.


@pytest.mark.slow
def test_a_death_shows_in_members_latency_and_the_change_of_leader() -> None:
    world = World(7, 5, heartbeat_interval=1.0)
    world.runtime.tracing = False
    world.start()
    world.form()
    assert world.run(30.0, lambda: all(set(host.members("demo").values()) == {"alive"} for host in world.hosts))
    leader = world.hosts[0].dashboard.list_meshes()["meshes"][0]["leader"]
    nodes = [host.dashboard.status(None, 0.0)["node"] for host in world.hosts]
    dead = nodes.index(leader)
    living = [host for host in world.hosts if host is not world.hosts[dead]]
    before = page_of(living[0].dashboard)
    assert values(before, "smegmesh_members", state="alive") == [5]
    assert sum(values(before, "smegmesh_member_paths")) == 4
    assert values(before, "smegmesh_detection_latency_seconds_count") == [0]
    world.hosts[dead].crash()
    assert world.run(20.0, lambda: all("pruned" in host.members("demo").values() for host in living))
    pages = [page_of(host.dashboard) for host in living]
    for page in pages:
        assert values(page, "smegmesh_members", state="pruned", role="peer") == [1]
        assert values(page, "smegmesh_members", state="alive", role="peer") == [4]
        assert sum(values(page, "smegmesh_member_paths")) == 3
        assert sum(values(page, "smegmesh_device_operations_total", operation="remove-peer")) == 1
    assert sum(values(page, "smegmesh_leads")[0] for page in pages) == 1
    changes = [values(page, "smegmesh_leader_changes_total")[0] for page in pages]
    assert changes[0] > values(before, "smegmesh_leader_changes_total")[0]
    counts = sum(values(page, "smegmesh_detection_latency_seconds_count")[0] for page in pages)
    total = sum(values(page, "smegmesh_detection_latency_seconds_sum")[0] for page in pages)
    assert counts >= 1
    assert 0.5 <= total / counts <= 12.0


def test_every_counter_is_there_before_it_counts() -> None:
    world = World(7, 3, heartbeat_interval=1.0)
    world.runtime.tracing = False
    world.start()
    dashboard = world.hosts[0].dashboard
    world.form()
    before = page_of(dashboard)
    assert set(values(before, "smegmesh_messages_total") + values(before, "smegmesh_messages_dropped_total")) == {0}
    assert world.run(30.0, lambda: set(world.hosts[0].members("demo").values()) == {"alive"})
    dashboard.update(m.GossipCounted({"messages-in:heartbeat": 5, "dropped-guest-rate": 1, "handshakes-deny": 1}))
    dashboard.update(m.ProblemsChanged("", "gossip", (Problem("accept-failed", "no connection can be accepted"),)))
    dashboard.update(m.InterfaceFailed(dashboard.find("demo").id, Problem("device-failed", "no")))
    after = page_of(dashboard)
    assert values(after, "smegmesh_device_failures_total") == [1]
    counters = {name for family in FAMILIES if family.kind != "gauge" for name in sampled(family)}
    assert {key for key in after if key[0] in counters} == {key for key in before if key[0] in counters}
    assert values(after, "smegmesh_messages_dropped_total", reason="guest-rate") == [1]
    assert values(after, "smegmesh_alarms_total", code="accept-failed") == [1]


def test_every_reason_to_drop_a_message_is_counted_from_the_start() -> None:
    sources = (Path(__file__).parents[2] / "actors" / "gossip" / "edges").glob("*.py")
    reasons = {code for file in sources for code in re.findall(r'RemoteError\("([a-z-]+)"', file.read_text())}
    assert reasons
    assert reasons <= set(DROP_REASONS)


@pytest.mark.slow
def test_a_page_does_not_grow_with_the_mesh() -> None:
    def size(hosts: int) -> int:
        world = World(3, hosts, heartbeat_interval=1.0)
        world.runtime.tracing = False
        world.start()
        world.form()
        assert world.run(30.0, lambda: len(world.hosts[0].members("demo")) == hosts)
        return len(page_of(world.hosts[0].dashboard))

    assert size(2) == size(5)


@pytest.mark.slow
def test_whole_daemons_serve_what_the_command_prints(tmp_path: Path) -> None:
    need_address("::1")
    with socket.create_server(("127.0.0.1", 0)) as other, daemon_factory() as make:
        one = make(tmp_path / "one", metricsListen=0, dnsAddress="::1", dnsPort=0)
        two = make(tmp_path / "two")
        for node in (one, two):
            node.start()
        form_mesh("home", one, two)
        wait_for("both are known", lambda: len(one.members("home")) == 2, 20)
        endpoint = one.ask("status")["metrics"]
        port = int(endpoint.rpartition(":")[2])

        def page() -> Samples:
            status, text = get(("127.0.0.1", port))
            assert status == 200
            return read(text)

        wait_for("messages are counted", lambda: any(values(page(), "smegmesh_messages_total", kind="heartbeat")), 20)
        served, printed = page(), read(one.does("metrics")["text"])
        assert served.keys() == printed.keys()
        assert values(served, "smegmesh_members", role="peer", state="alive") == [2]
        assert values(served, "smegmesh_healthy") == [1]
        assert values(served, "smegmesh_dns_queries_total") == [0]
        assert values(served, "smegmesh_queue_messages", actor="gossip") != []
        assert 10e6 < values(served, "smegmesh_resident_memory_bytes")[0] < 500e6
        assert values(served, "smegmesh_message_bytes_total", kind="membership", direction="out")[0] > 0
        assert {name for name, _ in served} <= {name for family in FAMILIES for name in sampled(family)}
        assert "metrics" not in two.ask("status")
        two.configure(metricsListen=other.getsockname()[1])
        two.does("reload")
        wait_for("a port that is in use is a problem", lambda: two.problems() == ["metrics-unusable"], 10)


# The server.


def get(
    endpoint: tuple[str, int], request: str = "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n"
) -> tuple[int, str]:
    with socket.create_connection(endpoint, 20) as client:
        client.sendall(request.encode("latin-1"))
        answer = b"".join(iter(lambda: client.recv(65536), b""))
    head, _, content = answer.decode().partition("\r\n\r\n")
    return int(head.split(" ")[1]), content


class Bench:
    """A metrics server with a clock that only the test moves. It serves while the test waits."""

    def __init__(self, server: MetricsServer) -> None:
        self.server = server
        self.now = 0.0

    def client(self, *sent: str) -> socket.socket:
        one = socket.create_connection(("127.0.0.1", self.server.port), 20)
        one.sendall("".join(sent).encode("latin-1"))
        one.setblocking(False)
        return one

    def serve(self) -> None:
        if select.select([self.server.descriptor], [], [], 0)[0] and self.server.serve(self.now):
            self.server.answer("page\n" * 100_000)

    def receive(self, one: socket.socket) -> bytes:
        """Everything that arrives until the connection ends."""
        found: list[bytes] = []

        def ended() -> bool:
            self.serve()
            try:
                found.append(one.recv(1 << 20))
            except BlockingIOError:
                return False
            except ConnectionResetError:
                found.append(b"")
            return found[-1] == b""

        deadline = time.monotonic() + 60
        while not ended():
            assert time.monotonic() < deadline, "the connection does not end"
            select.select([self.server.descriptor, one], [], [], 1)
        one.close()
        return b"".join(found)


@pytest.fixture
def bench() -> Iterator[Bench]:
    with made() as found:
        yield found


@contextmanager
def made() -> Iterator[Bench]:
    server = MetricsServer(ip_address("127.0.0.1"), 0)
    try:
        yield Bench(server)
    finally:
        server.close()


@pytest.mark.parametrize(
    ("request_", "status"),
    [
        ("GET /metrics HTTP/1.1\r\nHost: 127.0.0.1:9\r\n\r\n", 200),
        ("GET /metrics?x=1 HTTP/1.0\r\nhost: [::1]\r\n\r\n", 200),
        ("HEAD /metrics HTTP/1.1\r\nHost: LOCALHOST\r\n\r\n", 200),
        ("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", 404),
        ("POST /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n", 405),
        ("GET /metrics HTTP/1.1\r\nHost: evil.example\r\n\r\n", 403),
        ("GET /metrics HTTP/1.1\r\nHost: localhost\r\nHost: evil.example\r\n\r\n", 400),
        ("GET /metrics HTTP/1.1\r\n\r\n", 400),
        ("GET /metrics HTTP/1.0\r\n\r\n", 403),
        ("GET /metrics HTTP/2.0\r\nHost: localhost\r\n\r\n", 400),
        ("GET /metrics\r\n\r\n", 400),
        ("\xff\x00\r\n\r\n", 400),
        ("x" * (MAX_REQUEST_BYTES + 1), 400),
    ],
)
def test_only_valid_requests_to_a_loopback_name_get_the_page(bench: Bench, request_: str, status: int) -> None:
    answer = bench.receive(bench.client(request_))
    assert answer.startswith(f"HTTP/1.1 {status} ".encode())
    content = answer.partition(b"\r\n\r\n")[2]
    assert len(content) == (500_000 if status == 200 and request_.startswith("GET") else len(content))
    assert (content == b"") == request_.startswith("HEAD")


def test_silent_connections_end_and_do_not_keep_others_out(bench: Bench) -> None:
    silent = [bench.client() for _ in range(MAX_CONNECTIONS + 5)]
    assert bench.receive(bench.client("GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")).startswith(b"HTTP/1.1 200")
    assert len(bench.server.connections) <= MAX_CONNECTIONS
    bench.now = CONNECTION_TIMEOUT + 1
    bench.server.act(Schedule(bench.now))
    assert not bench.server.connections
    for each in silent:
        each.close()


def test_a_client_that_half_closes_after_its_request_gets_the_page(bench: Bench) -> None:
    with socket.create_connection(("127.0.0.1", bench.server.port), timeout=60) as client:
        client.sendall(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
        client.shutdown(socket.SHUT_WR)
        for _ in ("accept", "request", "end of input"):
            assert select.select([bench.server.descriptor], [], [], 60)[0]
            bench.server.serve(0.0)
        bench.server.answer("page")
        assert client.recv(1000).endswith(b"page")


def test_a_port_in_use_is_reported_with_the_key_to_change() -> None:
    with made() as first, pytest.raises(LocalError) as caught:
        MetricsServer(ip_address("127.0.0.1"), first.server.port)
    assert caught.value.problem.code == "metrics-unusable"
    assert "metricsListen" in caught.value.problem.hint


# The documentation, the dashboard and the alerts.


def expressions(node: Any) -> Iterator[str]:
    match node:
        case {"expr": str(text), **rest}:
            yield text
            yield from expressions(list(rest.values()))
        case {"query": str(text), "type": "query", **rest}:
            yield text
            yield from expressions(list(rest.values()))
        case dict():
            for each in node.values():
                yield from expressions(each)
        case list():
            for each in node:
                yield from expressions(each)


def test_every_expression_of_the_dashboard_and_the_alerts_names_metrics_and_labels_that_exist() -> None:
    queries = list(expressions(json.loads((DOCS / "examples" / "grafana.json").read_text())))
    queries += re.findall(r"expr: (.*)", (DOCS / "reference/metrics.md").read_text())
    assert len(queries) > 20
    known = {name: family for family in FAMILIES for name in sampled(family)}
    used = set()
    for expression in queries:
        names = re.findall(r"smegmesh_\w+", expression)
        assert names, expression
        for name in names:
            assert name in known, expression
            used.add(known[name].name)
        labels = {label for name in names for label in known[name].labels} | {"instance", "le"}
        grouped = re.findall(r"by \(([^)]*)\)", expression)
        asked = {word.strip() for group in grouped for word in group.split(",")}
        asked |= set(re.findall(r'(\w+)=~?"', expression))
        assert asked <= labels, expression
        rated = re.findall(r"(?:rate|increase)\((\w+)", expression)
        assert all(known[name].kind != "gauge" for name in rated), expression
    assert len(used) > 20
