"""The daemon: gives the actors their real sockets, disk and interfaces, starts `Node`, and waits for signals.

SIGINT, SIGTERM and SIGUSR1 end it, in the stages of `stop_order.py`. They differ in what they leave for the next
daemon, so that a restart loses no packet (`LEFT_BY_SIGNAL`). A second signal ends it at once. On SIGHUP it opens its
log file again and reads its configuration again (`reloading.py`). SIGHUP does no harm if there is neither, as when its
terminal closes. The exit status is 0 after an orderly end, and 1 if the daemon could not start.
"""

from __future__ import annotations

import math
import os
import queue
import signal
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from hashlib import blake2b
from ipaddress import ip_address

from actors.address import ActorKind
from actors.base import Actor
from actors.control import ControlActor
from actors.dns import DnsActor
from actors.environment import ActorEnvironment, OptionalActor
from actors.exit_dns import make_exit_dns
from actors.factory import host_settings
from actors.gossip import CLIENT_LIMITS, LIMITS, GossipActor
from actors.host import HostActor
from actors.hosts import HostsActor
from actors.logs import configure_logs, log
from actors.metrics import MetricsActor
from actors.node import Node
from actors.port_mapping import PortMappingActor
from actors.prober import ProberActor
from actors.rules import RulesActor
from actors.runtime import Runtime
from actors.stop_order import STAGES
from actors.threads import ThreadedRuntime
from smeg.config.configuration import Config
from smeg.documents.keys import node_key
from smeg.edges.disk import short_names_file
from smeg.edges.disk.lock import wait_until_unlocked
from smeg.edges.disk.store import Store
from smeg.edges.system.own_process import raise_open_files
from smeg.edges.system.service_notice import READY, STOPPING, notify, notify_ready
from smeg.edges.system.standard_streams import OutputFiles
from smeg.edges.system.used_networks import used_ipv4
from smeg.edges.wireguard.backends import open_backend
from smeg.edges.wireguard.underlay import Underlay
from smeg.errors import LocalError, Problem
from smeg.host.dry_run import DryRunRulesTable
from smeg.local.settings import Keys
from smeg.messages import Leftovers, Reload, Shutdown
from smeg.model.ipv4 import mapped

LEFT_BY_SIGNAL = {
    signal.SIGINT: Leftovers.NOTHING,
    signal.SIGTERM: Leftovers.TUNNELS,
    signal.SIGUSR1: Leftovers.EVERYTHING,
}
"""SIGTERM may mean an end or a restart, so the tunnels stay for a while."""
HANDSHAKE_INTERVAL = 5.0
"""Seconds between two polls of WireGuard."""
REMOVE_AFTER = 10
"""Seconds from the end of a daemon until the tunnels that it left are removed."""
LOCK_TIMEOUT = 2.0
"""Seconds that an earlier daemon has to end and release the state folder."""
_DELAY_SCRIPT = """trap 'kill $!' TERM; sleep "$0" & wait $!; exec "$@\""""
"""A shell script that waits before it removes the interfaces. SIGTERM ends the wait, so that a machine that shuts down
has them removed at once."""
END_TIMEOUT = sum(timeout for _, timeout in STAGES) + 2.0
"""Seconds that an orderly end may take in all."""


def production(config: Config, runtime: Runtime, read_config: Callable[[], Config] | None = None) -> ActorEnvironment:
    """The environment of the daemon, which touches the real world."""

    def for_config(changed: Config) -> ActorEnvironment:
        configure_logs(changed.log_level, changed.log_format)
        return production(changed, runtime, read_config)

    real = config.has_interfaces
    return ActorEnvironment(
        config,
        open_disk=lambda: Store(config.state_dir, runtime.entropy),
        gossip=lambda keys: _gossip(config, runtime, keys),
        control=lambda keys: ControlActor(runtime, keys, config),
        open_backend=lambda spec: open_backend(config.backend, config.wireguard_program, spec),
        underlay=Underlay,
        optional=_optional_actors(config, runtime),
        handshake_interval=HANDSHAKE_INTERVAL if real else 0.0,
        routed=used_ipv4 if real else tuple,
        notify_ready=notify_ready if real else lambda _: notify(READY),
        remove_later=remove_later if real else lambda: None,
        read_config=read_config,
        for_config=for_config,
    )


def _optional_actors(config: Config, runtime: Runtime) -> dict[ActorKind, OptionalActor]:
    actors = {}
    networks = config.routes.behind | {mapped(share.network) for share in config.shared.ipv4}
    if config.exit_probe or networks:
        # Without an interface, no packets come for these networks.
        probed = (config.exit_probe, networks if config.has_interfaces else frozenset())
        actors[ActorKind.PROBER] = OptionalActor(lambda _: ProberActor(runtime, *probed), probed)
    if config.port_mapping:
        actors[ActorKind.PORT_MAPPING] = OptionalActor(lambda keys: _port_mapping(runtime, keys))
    if config.dns_address:
        # Without an interface, there is nothing to register with systemd-resolved.
        dns = (config.dns_address, config.dns_port, config.dns_resolved and config.has_interfaces, config.dns_zone)
        meanings = config.state_dir / (short_names_file.SECOND_FILE if config.hosts_file else short_names_file.FILE)
        actors[ActorKind.DNS] = OptionalActor(lambda _: DnsActor(runtime, meanings, *dns), (*dns, meanings))
    if config.metrics_listen:
        (endpoint,) = config.metrics_listen
        metrics = (ip_address(endpoint.host), endpoint.port or 0)
        actors[ActorKind.METRICS] = OptionalActor(lambda _: MetricsActor(runtime, *metrics), metrics)
    if config.hosts_file:
        hosts = (config.state_dir / short_names_file.FILE, config.hosts_file, config.dns_zone)
        actors[ActorKind.HOSTS] = OptionalActor(lambda _: HostsActor(runtime, *hosts), hosts)
    if config.has_interfaces:
        actors[ActorKind.HOST] = OptionalActor(lambda _: HostActor(runtime, host_settings(config), config.state_dir))
    if config.has_interfaces and config.exit.offer:
        zone = config.dns_zone
        actors[ActorKind.EXIT_DNS] = OptionalActor(lambda keys: make_exit_dns(runtime, keys, zone), (zone,))
    table = None if config.has_interfaces else DryRunRulesTable
    actors[ActorKind.RULES] = OptionalActor(lambda keys: RulesActor(runtime, node_key(keys.identity), table))
    return actors


def _port_mapping(runtime: Runtime, keys: Keys) -> Actor:
    nonce = blake2b(b"port-mapping", key=keys.identity.reveal(), digest_size=12).digest()
    return PortMappingActor(runtime, nonce)


def _gossip(config: Config, runtime: Runtime, keys: Keys) -> GossipActor:
    limits = (CLIENT_LIMITS if config.role == "client" else LIMITS).within(raise_open_files())
    return GossipActor(runtime, keys, *config.gossip_endpoint, limits)


def remove_later() -> None:
    """Start a process that removes the interfaces after a while, unless another daemon runs by then."""
    clean_up = [sys.executable, *sys.orig_argv[1:], "--clean-up"]
    subprocess.Popen(
        ["sh", "-c", _DELAY_SCRIPT, str(REMOVE_AFTER), *clean_up],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )


class _MainQueue:
    """The queue on which the main thread waits. It gets the signals, and finally the result of the daemon.

    Python misses a signal that arrives just before a thread begins to wait for a queue, until something else happens.
    A byte in a pipe is never missed."""

    def __init__(self) -> None:
        self._queue: queue.SimpleQueue[Shutdown | Reload | Problem | None] = queue.SimpleQueue()
        self._read_end, self._write_end = os.pipe()
        os.set_blocking(self._write_end, False)
        signal.set_wakeup_fd(self._write_end, warn_on_full_buffer=False)

    def put(self, event: Shutdown | Reload | Problem | None) -> None:
        self._queue.put(event)
        with suppress(BlockingIOError):
            os.write(self._write_end, b"\0")

    def get(self) -> Shutdown | Reload | Problem | None:
        while self._queue.empty():
            os.read(self._read_end, 1024)
        return self._queue.get()


def serve(config: Config, read: Callable[[], Config], clean_up_only: bool) -> Problem | None:
    """Run until a signal ends the daemon. Returns the problem if it could not work. `read` reads the configuration
    again. `clean_up_only`: see `Node`."""
    runtime = ThreadedRuntime()
    # The signal handlers only put messages for `Node` here. The last event is the result of the daemon.
    events = _MainQueue()
    node = Node(runtime, production(config, runtime, read), events.put, clean_up_only)
    output = OutputFiles()

    def stop(number: int, frame: object) -> None:
        # A second signal ends the process at once. So does the alarm, if the orderly end takes too long.
        signal.signal(number, signal.SIG_DFL)
        signal.alarm(math.ceil(END_TIMEOUT))
        notify(STOPPING)
        stays = LEFT_BY_SIGNAL[signal.Signals(number)]
        if stays is Leftovers.TUNNELS and not os.path.exists(sys.argv[0]):
            # The program has been uninstalled, so it could not remove the tunnels later.
            stays = Leftovers.NOTHING
        events.put(Shutdown(stays))

    def hang_up(number: int, frame: object) -> None:
        try:
            output.reopen()
        except OSError as error:
            log("error", "log not reopened", {"file": error.filename, "problem": error.strerror})
        events.put(Reload())

    for number in LEFT_BY_SIGNAL:
        signal.signal(number, stop)
    signal.signal(signal.SIGHUP, hang_up)
    runtime.start(node)
    node.open()
    while isinstance(event := events.get(), (Shutdown, Reload)):
        node.address.tell(event)
    return event


def run(config: Config, read: Callable[[], Config], clean_up: bool) -> Problem | None:
    """Wait until an earlier daemon has ended, then `serve`. `clean_up`: only remove the interfaces that it has left."""
    configure_logs(config.log_level, config.log_format)
    if clean_up and not any(config.state_dir.glob("meshes/*/mesh.json")):
        # There is no mesh. If the state folder was removed, `serve` would create a new one.
        return None
    try:
        if not clean_up:
            wait_until_unlocked(config.state_dir, LOCK_TIMEOUT, END_TIMEOUT)
        return serve(config, read, clean_up)
    except LocalError as error:
        return error.problem
