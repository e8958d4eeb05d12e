"""Every backend passes the same checks: in memory, with a userspace process, and on a kernel that has WireGuard.

The checks on real devices run one after another in a process with its own network, mount and process namespaces, and a
private /run. If a check fails, all of that ends with it, and the next check gets a new process.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from scenarios.real.sysctls import RESET_SYSCTLS
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.edges.underlay.addresses import has_route, internet_sources, leads_into_mesh, local_addresses
from smeg.edges.underlay.remote_hosts import resolve
from smeg.edges.wireguard.backends import open_backend
from smeg.errors import LocalError
from smeg.model.tunnels.interface import DIRECT_MARK
from tests.edges import backend_conformance
from tests.edges.backend_conformance import CHECKS
from tests.edges.interfaces import PROGRAM, kernel_refusal, spec
from tests.helpers.child_calls import call_in_child

ROOT = Path(__file__).parents[2]
SECONDS = 600
"""Seconds for one check. This is ample even on an emulated machine."""
APART = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "--propagation", "private"]
if os.geteuid() != 0:
    APART += ["--user", "--map-root-user"]
INSIDE = RESET_SYSCTLS + 'mount -t tmpfs tmpfs /run && ip link set lo up && exec "$@"'


@cache
def reason_to_skip(kind: str) -> str | None:
    apart = subprocess.run([*APART, "sh", "-c", INSIDE, "sh", "true"], check=False, capture_output=True, text=True)
    if apart.returncode:
        return f"needs namespaces: {apart.stderr.strip()}"
    if not shutil.which("wg"):
        return "needs wg, to compare with"
    if kind == "userspace" and not shutil.which(PROGRAM):
        return f"needs {PROGRAM}"
    if kind in ("userspace", "tunnel") and not os.access("/dev/net/tun", os.W_OK):
        return "needs /dev/net/tun"
    refusal = kernel_refusal() if kind == "kernel" else None
    return f"this kernel has no WireGuard: {refusal}" if refusal else None


class Checkers:
    """The processes that make the checks, by the kind of backend."""

    def __init__(self) -> None:
        self._running: dict[str, subprocess.Popen[str]] = {}

    def passes(self, kind: str, check: str) -> bool:
        """Make a check, and print what it prints."""
        if kind not in self._running:
            program = [sys.executable, "-m", backend_conformance.__name__, kind, "-"]
            self._running[kind] = subprocess.Popen(
                [*APART, "sh", "-c", INSIDE, "sh", *program],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                cwd=ROOT,
            )
        process = self._running[kind]
        assert process.stdin is not None
        assert process.stdout is not None
        print(check, file=process.stdin, flush=True)
        for line in process.stdout:
            print(line, end="")
            if line == f"{kind}: {check}: ok\n":
                return True
        self._end(kind)
        return False

    def _end(self, kind: str) -> None:
        with self._running.pop(kind) as process:
            process.communicate(timeout=SECONDS)

    def end(self) -> None:
        for kind in [*self._running]:
            self._end(kind)


@pytest.fixture(scope="module")
def checkers() -> Iterator[Checkers]:
    made = Checkers()
    yield made
    made.end()


def in_a_namespace(*command: str) -> str:
    """Run a command in namespaces of its own. Returns its output."""
    done = subprocess.run(
        [*APART, "sh", "-c", INSIDE, "sh", *command],
        check=False,
        capture_output=True,
        text=True,
        cwd=ROOT,
        timeout=SECONDS,
    )
    print(done.stdout)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def marks_of(kind: str, check: str) -> list[pytest.MarkDecorator]:
    if kind == "kernel":
        return [pytest.mark.kernel]
    return [pytest.mark.slow] if "thousands" in check else []


@pytest.mark.slow
@pytest.mark.timeout(SECONDS)
@pytest.mark.parametrize(
    ("kind", "check"),
    [
        pytest.param(kind, check.__name__, marks=marks_of(kind, check.__name__))
        for kind, checks in CHECKS.items()
        for check in checks
    ],
)
def test_backend(kind: str, check: str, checkers: Checkers) -> None:
    if kind == "dry-run":
        backend_conformance.main(kind, [check])
        return
    reason = reason_to_skip(kind)
    if reason:
        pytest.skip(reason)
    assert checkers.passes(kind, check)


def test_an_unknown_kind_of_backend_is_refused() -> None:
    with pytest.raises(LocalError) as caught:
        open_backend("magic", PROGRAM, spec())
    assert caught.value.problem.code == "bad-backend"


def test_a_literal_address_is_its_own_answer() -> None:
    assert resolve("192.0.2.1", 51820) == (Endpoint("192.0.2.1", 51820),)
    assert resolve("[2001:DB8:0::1]", 1) == (Endpoint("2001:db8::1", 1),)
    assert resolve("::ffff:192.0.2.1", 1) == (Endpoint("192.0.2.1", 1),)


def test_a_host_name_is_looked_up() -> None:
    assert {endpoint.host for endpoint in resolve("localhost", 5)} <= {"127.0.0.1", "::1"}


@pytest.mark.parametrize("host", ["", "x" * 70, "a b", "nobody.invalid"])
def test_a_name_that_means_nothing_is_unresolvable(host: str) -> None:
    with pytest.raises(LocalError) as caught:
        resolve(host, 5)
    assert caught.value.problem.code == "unresolvable"


@pytest.mark.parametrize("port", [0, -1, 65536])
def test_a_port_out_of_range_is_refused(port: int) -> None:
    with pytest.raises(LocalError) as caught:
        resolve("192.0.2.1", port)
    assert caught.value.problem.code == "bad-endpoint"


def test_the_loopback_is_reachable_and_a_name_is_no_endpoint() -> None:
    assert has_route(Endpoint("127.0.0.1", 9))
    assert not has_route(Endpoint("not-an-address", 9))


def test_addresses_of_meshes_loopback_and_links_are_not_offered() -> None:
    assert not [address for address in local_addresses() if address.startswith(("127.", "::1", "fe80"))]


PLAIN = "ip link add plain type veth peer name far; ip link set plain up; ip link set far up; ip addr add {} dev plain"
FOUR, SIX = PLAIN.format("192.0.2.9/32"), PLAIN.format("2001:db8:5::9/64 nodad")
DEPRECATED = "ip addr add {}/64 dev plain nodad preferred_lft 0"
OLD_PREFIX = DEPRECATED.format("2001:db8:4::9")
CONTAINERS = "ip link add docker0 type bridge; ip link set docker0 up; ip addr add {} dev docker0"
TUNNEL = "ip tuntap add tun0 mode tun; ip link set tun0 up; ip addr add {} dev tun0"
MESH = (
    f"ip link add {MESH_PREFIX}x type bridge; ip link set {MESH_PREFIX}x up; ip addr add {{}} dev {MESH_PREFIX}x nodad"
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("setup", "offered"),
    [
        ([FOUR, "ip addr add 2001:db8:5::1/64 dev plain nodad"], ["192.0.2.9", "2001:db8:5::1"]),
        ([SIX, OLD_PREFIX], ["2001:db8:5::9"]),
        ([SIX, OLD_PREFIX, "ip -6 route add default dev plain src 2001:db8:4::9"], ["2001:db8:5::9"]),
        ([FOUR, OLD_PREFIX], ["192.0.2.9", "2001:db8:4::9"]),
        ([FOUR, OLD_PREFIX, CONTAINERS.format("2001:db8:17::1/64 nodad")], ["192.0.2.9", "2001:db8:4::9"]),
        ([PLAIN.format("fd00:9::9/64 nodad"), DEPRECATED.format("fd00:8::9")], ["fd00:9::9"]),
        ([FOUR, MESH.format("fd00:5::1/64")], ["192.0.2.9"]),
        ([FOUR, MESH.format("fd00:5::1/64"), f"ip -6 route add default dev {MESH_PREFIX}x"], ["192.0.2.9"]),
        ([CONTAINERS.format("172.17.0.1/16"), FOUR], ["192.0.2.9"]),
        ([CONTAINERS.format("fd00:17::1/64 nodad"), SIX], ["2001:db8:5::9"]),
        ([CONTAINERS.format("172.17.0.1/16")], ["172.17.0.1"]),
        ([FOUR, TUNNEL.format("10.8.0.2/24"), "ip route add default dev tun0"], ["192.0.2.9"]),
        ([SIX, TUNNEL.format("fd00:8::2/64 nodad"), "ip -6 route add default dev tun0"], ["2001:db8:5::9"]),
        (
            [PLAIN.format("fd00:9::9/64 nodad"), TUNNEL.format("2600::2/64 nodad"), "ip -6 route add default dev tun0"],
            ["2600::2"],
        ),
        ([TUNNEL.format("10.8.0.2/24"), "ip route add default dev tun0"], ["10.8.0.2"]),
        ([FOUR, TUNNEL.format("fd00:8::2/128 nodad")], ["192.0.2.9"]),
        ([SIX, TUNNEL.format("100.101.0.2/32")], ["2001:db8:5::9"]),
        ([FOUR, TUNNEL.format("2600::2/64 nodad")], ["192.0.2.9", "2600::2"]),
        ([FOUR, "ip addr add 198.51.100.9 dev plain", "ip route add default dev plain src 198.51.100.9"],
         ["198.51.100.9"]),
    ],
)  # fmt: skip
def test_addresses_are_offered_by_which_others_reach_this_host(setup: list[str], offered: list[str]) -> None:
    assert list(call_in_child(local_addresses, wrapper=apart_with(setup), timeout=SECONDS)) == offered


@pytest.mark.slow
@pytest.mark.parametrize(("host", "in_mesh"), [("10.9.0.2", True), ("fd00:5::2", True), ("192.0.2.2", False)])
def test_addresses_of_both_ip_versions_can_lead_into_a_mesh(host: str, in_mesh: bool) -> None:
    setup = [PLAIN.format("192.0.2.9/24"), MESH.format("fd00:5::1/64"), f"ip addr add 10.9.0.1/24 dev {MESH_PREFIX}x"]
    assert call_in_child(leads_into_mesh, host, wrapper=apart_with(setup), timeout=SECONDS) == in_mesh


AWAIT_STATE = "timeout 10 sh -c 'until ip link show plain | grep -q \"state {}\"; do sleep 0.05; done'"
"""The kernel applies a change of the carrier up to a second later."""
ONLINE = [
    FOUR,
    AWAIT_STATE.format("UP"),
    "ip addr add 2001:db8:5::9/64 dev plain nodad",
    "ip route add default dev plain",
    "ip -6 route add default dev plain",
]
EXIT_NODE = [
    MESH.format("fd00:5::1/64"),
    "ip -6 route add default dev smeg-x table 7",
    f"ip -6 rule add not fwmark {DIRECT_MARK} lookup 7",
]
UNPLUGGED = ["ip link set far down", AWAIT_STATE.format("LOWERLAYERDOWN")]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("setup", "sources"),
    [
        ([FOUR], []),
        ([*ONLINE, *EXIT_NODE], ["192.0.2.9", "2001:db8:5::9"]),
        ([*ONLINE, *UNPLUGGED], []),
    ],
)
def test_each_family_with_a_default_route_and_a_carrier_has_a_source(setup: list[str], sources: list[str]) -> None:
    assert list(call_in_child(internet_sources, wrapper=apart_with(setup), timeout=SECONDS)) == sources


def apart_with(setup: list[str]) -> list[str]:
    """The wrapper for a child in namespaces of its own, in which these commands have run."""
    reason = reason_to_skip("tunnel" if any("tuntap" in line for line in setup) else "underlay")
    if reason:
        pytest.skip(reason)
    script = f'mount -t sysfs sysfs /sys; {"; ".join(setup)}; exec "$@"'
    return [*APART, "sh", "-c", INSIDE, "sh", "sh", "-ec", script, "sh"]
