"""Checks of the interfaces and processes of a backend on a real host. `backend_conformance.py` runs them."""

import os
import signal
import socket
import subprocess
import sys
import threading
from contextlib import ExitStack
from ipaddress import IPv4Network, IPv6Interface, IPv6Network
from pathlib import Path
from unittest.mock import patch

from actors.wireguard_device.interface import Interface
from smeg.documents.addresses import overlay_address
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret, from_wireguard_text, wireguard_text, x25519_public
from smeg.edges.wireguard import uapi, userspace
from smeg.edges.wireguard.backends import open_backend
from smeg.edges.wireguard.uapi import UapiSocket
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import mapped
from smeg.model.tunnels.interface import (
    AddAddress,
    AddRoute,
    Backend,
    InterfaceSpec,
    Operation,
    SetInterface,
    SetPeer,
    WgPeer,
)
from smeg.model.tunnels.operations import difference
from smeg.util.replacing import replace
from tests.edges.crowded import without_descriptors
from tests.edges.interfaces import (
    DEADLINE,
    HERE,
    KEY,
    NAME,
    OTHER_KEY,
    PEERS,
    PREFIXES,
    SOCKET,
    assert_nothing_left,
    code_of,
    exists,
    first_wish,
    kernel_refusal,
    opened,
    processes,
    run,
    second_wish,
    spec,
    until,
)
from tests.edges.route_checks import ROUTE_CHECKS


def one_prefix_more_costs_no_packet(kind: str) -> None:
    """The kernel refuses packets to a prefix that no peer has. So a refused packet shows that the prefix was taken from
    its peer for a moment."""
    backend = opened(kind)
    last = IPv6Network("fd00:1::ffff:ffff")
    prefixes = [IPv6Network((int(PREFIXES[0].network_address) + number, 128)) for number in range(1, 1505)]

    def peer(count: int) -> SetPeer:
        return SetPeer(WgPeer(PEERS[0], tuple(sorted((*prefixes[:count], last))), HERE))

    backend.apply((peer(1500), AddAddress(IPv6Interface("fd00::a/128")), AddRoute(PREFIXES[0])))
    taken: list[bool] = []
    ended = threading.Event()

    def send() -> None:
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as packets:
            while not ended.wait(0.002):
                try:
                    packets.sendto(b"x", (str(last.network_address), 9000))
                    taken.append(True)
                except OSError:
                    taken.append(False)

    sending = threading.Thread(target=send)
    sending.start()
    try:
        for count in range(1501, 1505):
            before = len(taken)
            until(lambda before=before: len(taken) > before + 10)  # type: ignore[misc]
            backend.apply((peer(count),))
    finally:
        ended.set()
        sending.join()
    assert all(taken), f"{taken.count(False)} of {len(taken)} packets were refused"
    backend.close()


def closing_leaves_nothing(kind: str) -> None:
    backend = opened(kind)
    backend.apply(difference(backend.read(), first_wish(backend.read()), {}))
    assert exists()
    backend.close()
    assert_nothing_left()


def what_wg_shows_agrees_with_what_is_read(kind: str) -> None:
    backend = opened(kind)
    backend.apply(difference(backend.read(), first_wish(backend.read()), {}))
    state = backend.read()
    interface, *rows = [line.split("\t") for line in run("wg", "show", NAME, "dump").splitlines()]
    assert (from_wireguard_text(interface[1]), int(interface[2])) == (state.public_key, state.listen_port)
    shown = {}
    for key, preshared, endpoint, prefixes, _, _, _, keepalive in rows:
        allowed = () if prefixes == "(none)" else tuple(sorted(IPv6Network(each) for each in prefixes.split(",")))
        host, _, port = endpoint.rpartition(":")
        where = None if endpoint == "(none)" else Endpoint(host.strip("[]"), int(port))
        seconds = 0 if keepalive == "off" else int(keepalive)
        shared = None if preshared == "(none)" else Secret(from_wireguard_text(preshared))
        shown[from_wireguard_text(key)] = WgPeer(from_wireguard_text(key), allowed, where, seconds, shared)
    assert shown == state.peers
    configuration = run("wg", "showconf", NAME)
    assert f"ListenPort = {state.listen_port}\n" in configuration
    assert configuration.count("[Peer]") == len(state.peers)
    backend.close()


def addresses_are_usable_at_once(kind: str) -> None:
    backend = opened(kind)
    backend.apply((AddAddress(IPv6Interface("fd00::1/64")),))
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as probe:
        probe.bind(("fd00::1", 0))
    backend.close()


def what_others_put_on_the_interface_is_not_ours(kind: str) -> None:
    backend = opened(kind)
    backend.apply((AddAddress(IPv6Interface("fd00::1/64")), AddRoute(PREFIXES[0])))
    run("ip", "-6", "route", "add", str(PREFIXES[1]), "dev", NAME)
    run("ip", "-6", "address", "add", "fe80::77/64", "dev", NAME)
    state = backend.read()
    assert (state.addresses, state.routes) == ((IPv6Interface("fd00::1/64"),), (PREFIXES[0],))
    backend.close()


def a_port_in_use_is_named_and_nothing_stays(kind: str) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as holder:
        holder.bind(("", 0))
        port = holder.getsockname()[1]
        code, message = code_of(lambda: opened(kind, spec(port=port)))
        assert code == "port-in-use"
        assert str(port) in message
        assert_nothing_left()
        backend = opened(kind)
        before = backend.read()
        code, message = code_of(lambda: backend.apply((SetInterface(port, 1420),)))
        assert code == "port-in-use"
        assert str(port) in message
        assert backend.read() == before
        backend.close()


def a_foreign_interface_is_left_alone(kind: str) -> None:
    run("ip", "link", "add", NAME, "type", "veth", "peer", "name", "smeg-far")
    assert code_of(lambda: opened(kind))[0] == "interface-taken"
    assert exists()
    run("ip", "link", "del", NAME)
    stranger = opened(kind, spec(key=OTHER_KEY))
    stranger.apply((SetPeer(WgPeer(PEERS[0], (PREFIXES[0],))),))
    before = stranger.read()
    assert code_of(lambda: opened(kind))[0] == "interface-taken"
    assert code_of(lambda: opened("auto"))[0] == "interface-taken"
    assert stranger.read() == before
    stranger.close()


def an_interface_that_somebody_removed_is_gone_and_comes_back(kind: str) -> None:
    backend = opened(kind)
    run("ip", "link", "del", NAME)
    assert code_of(backend.read)[0] == "device-gone"
    for operation in (SetInterface(0, 1420), AddRoute(PREFIXES[0]), SetPeer(WgPeer(PEERS[0]))):
        until(lambda operation=operation: _fails_as_gone(backend, operation))  # type: ignore[misc]
    backend.open(spec())
    assert backend.read().public_key == x25519_public(KEY)
    backend.close()
    assert_nothing_left()


def _fails_as_gone(backend: Backend, operation: Operation) -> bool:
    """Whether the operation fails because the interface is gone. A userspace process needs a moment to notice this.
    Until then, operations that need no interface still succeed."""
    try:
        backend.apply((operation,))
    except LocalError as error:
        return error.problem.code == "device-gone"
    return False


def closing_spares_another_interface_that_took_the_name(kind: str) -> None:
    backend = opened(kind)
    run("ip", "link", "del", NAME)
    run("ip", "link", "add", NAME, "type", "veth", "peer", "name", "smeg-far")
    backend.close()
    assert exists()
    run("ip", "link", "del", NAME)
    assert_nothing_left()


def what_a_killed_daemon_left_is_adopted_and_cleaned_up(kind: str) -> None:
    daemon = subprocess.run(
        [sys.executable, "-c", f"from {__name__} import leave_behind; leave_behind({kind!r})"],
        check=False,
        cwd=Path(__file__).parents[2],
    )
    assert daemon.returncode == -signal.SIGKILL
    assert exists()
    running = processes()
    backend = opened(kind, spec(port=40002))
    assert processes() == running
    assert len(running) == (1 if kind == "userspace" else 0)
    state = backend.read()
    assert state == replace(first_wish(state), listen_port=40002, public_key=x25519_public(KEY), mtu=1420)
    backend.apply(difference(state, second_wish(state), {}))
    assert backend.read() == second_wish(state)
    backend.close()
    assert_nothing_left()


def an_ipv4_subnet_that_was_withdrawn_during_a_restart_is_removed(kind: str) -> None:
    def allowed() -> list[str]:
        return run("wg", "show", NAME, "allowed-ips").split()[1:]

    def reconcile(backend: Backend) -> None:
        state = backend.read()
        backend.apply(difference(state, replace(state, peers={PEERS[0]: WgPeer(PEERS[0], (PREFIXES[0],))}), {}))

    before = opened(kind)
    before.apply((SetPeer(WgPeer(PEERS[0], (mapped(IPv4Network("192.168.1.0/24")), PREFIXES[0]))),))
    before.detach()
    assert "192.168.1.0/24" in allowed()
    backend = opened(kind)
    reconcile(backend)
    assert allowed() == [str(PREFIXES[0])]
    run("wg", "set", NAME, "peer", wireguard_text(PEERS[0]), "allowed-ips", f"{PREFIXES[0]},192.168.2.0/24")
    reconcile(backend)
    assert "192.168.2.0/24" in allowed(), "what a user or a hook adds later stays"
    backend.close()


def two_devices_shake_hands_and_learn_where_the_other_is(kind: str) -> None:
    near, far = opened(kind), opened(kind, spec(name="smeg-far", key=OTHER_KEY))
    near_key, far_key = x25519_public(KEY), x25519_public(OTHER_KEY)
    there = Endpoint("127.0.0.1", far.read().listen_port)
    far.apply((SetPeer(WgPeer(near_key, (PREFIXES[0],), preshared=KEY)),))
    near.apply((SetPeer(WgPeer(far_key, (PREFIXES[1],), there, 1, KEY)),))
    until(lambda: far.handshakes()[near_key].age is not None and near.handshakes()[far_key].age is not None)
    seen = far.handshakes()[near_key]
    assert seen.endpoint == Endpoint("127.0.0.1", near.read().listen_port)
    assert seen.age is not None
    assert seen.age < DEADLINE
    assert seen.received > 0
    assert seen.sent > 0
    # Setting the same values again does not end the session.
    near.apply((SetInterface(0, 1420),))
    assert near.handshakes()[far_key].age is not None
    # A new preshared key does not end it either: it is used from the next handshake on.
    near.apply((SetPeer(WgPeer(far_key, (PREFIXES[1],), None, 1, OTHER_KEY)),))
    received = far.handshakes()[near_key].received
    until(lambda: far.handshakes()[near_key].received > received)
    near.close()
    far.close()
    assert_nothing_left()


def disabled_ipv6_is_said_plainly(kind: str) -> None:
    backend = opened(kind)
    Path("/proc/sys/net/ipv6/conf", NAME, "disable_ipv6").write_text("1")
    for operation in (AddAddress(IPv6Interface("fd00::1/64")), AddRoute(PREFIXES[0])):
        code, message = code_of(lambda operation=operation: backend.apply((operation,)))  # type: ignore[misc]
        assert code == "ipv6-disabled"
        assert NAME in message
    backend.close()


def lacking_rights_are_said_plainly(kind: str) -> None:
    program = (
        "from tests.edges.interfaces import code_of, opened\n"
        f"for kind in ({kind!r}, 'auto'): print(code_of(lambda: opened(kind))[0])\n"
    )
    unable = ["setpriv", "--inh-caps=-net_admin", "--bounding-set=-net_admin", sys.executable, "-c", program]
    assert run(*unable).split() == ["no-permission", "no-permission"]
    assert_nothing_left()


def auto_takes_a_real_backend_and_never_the_one_in_memory(kind: str) -> None:
    backend = opened("auto")
    assert backend.kind in ("kernel", kind)
    backend.close()
    assert_nothing_left()


def a_program_that_is_missing_or_broken_is_said_plainly(kind: str) -> None:
    assert code_of(lambda: open_backend(kind, "no-such-wireguard", spec()))[0] == "no-backend"
    code, message = code_of(lambda: open_backend(kind, "false", spec()))
    assert code == "no-backend"
    assert "stopped immediately" in message
    assert "invalid option" in code_of(lambda: open_backend(kind, "cat", spec()))[1]
    assert_nothing_left()


def auto_with_nothing_that_works_says_why(kind: str) -> None:
    """Checks nothing if the kernel can make WireGuard interfaces itself."""
    if kernel_refusal() is None:
        return
    code, message = code_of(lambda: open_backend("auto", "no-such-wireguard", spec()))
    assert code == "no-backend"
    assert "Kernel:" in message
    assert "no-such-wireguard" in message
    try:
        open_backend("auto", "false", spec())
    except LocalError as error:
        hint = error.problem.hint
    assert "`sudo false -f test0`" in hint, "the program is installed, so the remedy is not to install it"


def a_process_that_refuses_to_end_is_ended(kind: str) -> None:
    backend = opened(kind)
    (process,) = processes()
    os.kill(process, signal.SIGSTOP)
    backend.close()
    assert_nothing_left()


def a_hung_process_is_found_also_by_a_change_and_is_killed(kind: str) -> None:
    backend = opened(kind)
    (process,) = processes()
    os.kill(process, signal.SIGSTOP)
    until(lambda: set(run("ps", "-L", "-o", "state=", str(process)).split()) == {"T"})
    # Waiting for the effect of SIGTERM would outlast the test.
    with patch.object(uapi, "READ_TIMEOUT", 0.001), patch.object(userspace, "STOP_SECONDS", 3600):
        assert code_of(lambda: backend.apply((SetPeer(WgPeer(PEERS[0], ())),)))[0] == "device-gone"
        backend.close()
    assert_nothing_left()


def a_hung_process_of_an_earlier_daemon_is_ended_only_if_the_interface_has_the_own_address(kind: str) -> None:
    def open_impatiently() -> tuple[str, str]:
        usual, UapiSocket.__init__.__defaults__ = UapiSocket.__init__.__defaults__, (0.1,)
        try:
            return code_of(lambda: opened(kind))
        finally:
            UapiSocket.__init__.__defaults__ = usual

    opened(kind).detach()
    (process,) = processes()
    os.kill(process, signal.SIGSTOP)
    until(lambda: set(run("ps", "-L", "-o", "state=", str(process)).split()) == {"T"})
    run("ip", "address", "add", str(overlay_address("a" * 32, x25519_public(OTHER_KEY))), "dev", NAME)
    code, message = open_impatiently()
    assert (code, f"process {process} does not answer" in message, processes()) == ("interface-taken", True, [process])
    run("ip", "address", "add", str(overlay_address("a" * 32, x25519_public(KEY), collision=1)), "dev", NAME)
    assert open_impatiently()[0] == "device-gone"
    assert_nothing_left()


def a_failed_first_read_closes_the_sockets_and_keeps_the_tunnels(kind: str) -> None:
    backends, shortage = [], ExitStack()  # The list keeps the garbage collector from closing any sockets.

    def open_before_a_shortage(given: InterfaceSpec) -> Backend:
        backends.append(opened(kind, given))
        if len(backends) in (1, 3):
            shortage.enter_context(without_descriptors())
        return backends[-1]

    def fail_to_open() -> None:
        descriptors = os.listdir("/proc/self/fd")
        with shortage:
            assert code_of(interface.open)[0] == "device-failed"
        assert os.listdir("/proc/self/fd") == descriptors

    earlier = opened(kind)
    earlier.apply((SetPeer(WgPeer(PEERS[0], (PREFIXES[0],))),))
    earlier.detach()
    interface = Interface(spec(), open_before_a_shortage, (0,))
    fail_to_open()
    _, state = interface.open()
    assert list(state.peers) == [PEERS[0]]
    interface.detach()
    fail_to_open()
    interface.close()
    assert_nothing_left()


def a_socket_file_without_a_process_is_replaced(kind: str) -> None:
    SOCKET.parent.mkdir(parents=True, exist_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as stale:
        stale.bind(str(SOCKET))
        stale.listen()
    backend = opened(kind)
    assert backend.read().up
    backend.close()
    assert_nothing_left()


def a_process_that_dies_takes_the_device_along(kind: str) -> None:
    backend = opened(kind)
    (process,) = processes()
    os.kill(process, signal.SIGKILL)
    until(lambda: not exists())
    assert code_of(backend.read)[0] == "device-gone"
    assert code_of(backend.handshakes)[0] == "device-gone"
    backend.open(spec())
    assert backend.read().up
    backend.close()
    assert_nothing_left()


def leave_behind(kind: str) -> None:
    """Act as a daemon that is killed."""
    backend = opened(kind)
    backend.apply(difference(backend.read(), first_wish(backend.read()), {}))
    os.kill(os.getpid(), signal.SIGKILL)


REAL = (
    closing_leaves_nothing,
    what_wg_shows_agrees_with_what_is_read,
    addresses_are_usable_at_once,
    what_others_put_on_the_interface_is_not_ours,
    *ROUTE_CHECKS,
    a_port_in_use_is_named_and_nothing_stays,
    a_foreign_interface_is_left_alone,
    an_interface_that_somebody_removed_is_gone_and_comes_back,
    closing_spares_another_interface_that_took_the_name,
    what_a_killed_daemon_left_is_adopted_and_cleaned_up,
    an_ipv4_subnet_that_was_withdrawn_during_a_restart_is_removed,
    two_devices_shake_hands_and_learn_where_the_other_is,
    disabled_ipv6_is_said_plainly,
    lacking_rights_are_said_plainly,
    auto_takes_a_real_backend_and_never_the_one_in_memory,
)
USERSPACE = (
    a_program_that_is_missing_or_broken_is_said_plainly,
    auto_with_nothing_that_works_says_why,
    a_process_that_refuses_to_end_is_ended,
    a_hung_process_is_found_also_by_a_change_and_is_killed,
    a_hung_process_of_an_earlier_daemon_is_ended_only_if_the_interface_has_the_own_address,
    a_failed_first_read_closes_the_sockets_and_keeps_the_tunnels,
    a_socket_file_without_a_process_is_replaced,
    a_process_that_dies_takes_the_device_along,
)
KERNEL = (one_prefix_more_costs_no_packet,)
