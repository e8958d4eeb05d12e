"""Runs the daemon: wires the actors to real sockets, disk and interfaces, starts the Node actor, and handles signals.

SIGINT, SIGTERM and SIGUSR1 shut it down gracefully. They differ in what they leave for the next daemon, so that a
restart loses no packet (`LEFTOVERS_BY_SIGNAL`). A second signal kills it. SIGHUP reopens the log file and reloads the
configuration, and does nothing if there is neither, as when the terminal closes.
"""

import math
import os
import queue
import signal
import sys
import threading
from collections.abc import Callable
from contextlib import suppress

from actors.control.actor import ControlActor
from actors.gossip.actor import LIMITS, GossipActor
from actors.gossip.edges.proxied import CONNECT_SECONDS
from actors.gossip.edges.system import system_io
from actors.host.edges.facts import check_no_other_vpn
from actors.host.edges.stale_interfaces import remove_interfaces_of
from actors.node.actor import Node
from actors.node.environment import ActorEnvironment
from actors.node.optional_actors import optional_actors
from actors.node.stop_order import LEAVE_TIMEOUT_SECONDS, STAGES
from actors.root_helper.privilege_separation import NOT_SEPARATED, Separation
from actors.runtime.interface import Runtime
from actors.runtime.logs import configure_logs, log
from actors.runtime.threads import ThreadedRuntime
from smeg import __version__
from smeg.config.configuration import Config
from smeg.config.userspace import check_userspace, ineffective_keys
from smeg.config.variables import misspelt_variable_warnings
from smeg.edges.disk.configured_token import NoRejoinMarkers
from smeg.edges.disk.lock import LOCK_FILE, wait_until_unlocked
from smeg.edges.disk.store import Store
from smeg.edges.system import root_helper
from smeg.edges.system.delayed_cleanup import remove_later
from smeg.edges.system.own_process import own_privileges, raise_open_file_limit
from smeg.edges.system.root_requests import ReopenLog
from smeg.edges.system.sd_notify import READY, STOPPING, notify
from smeg.edges.system.standard_streams import OutputFiles
from smeg.edges.underlay.http_proxy import find_proxy
from smeg.edges.underlay.used_networks import used_ipv4
from smeg.edges.wireguard.backends import open_backend
from smeg.edges.wireguard.port import open_relay_port
from smeg.edges.wireguard.underlay import Underlay
from smeg.errors import LocalError, Problem
from smeg.messages import Leftovers, Reload, Shutdown
from smeg.model.membership.startup import Keys
from smeg.util.replacing import replace

LEFTOVERS_BY_SIGNAL = {
    signal.SIGINT: Leftovers.NOTHING,
    signal.SIGTERM: Leftovers.TUNNELS,
    signal.SIGUSR1: Leftovers.EVERYTHING,
}
"""SIGTERM may mean a stop or a restart, so the tunnels stay for a while."""
WIREGUARD_POLL_SECONDS = 5.0
STATE_LOCK_TIMEOUT_SECONDS = 2.0
SHUTDOWN_TIMEOUT_SECONDS = LEAVE_TIMEOUT_SECONDS + sum(timeout for _, timeout in STAGES) + 2.0
_MainEvent = Shutdown | Reload | Problem | None
"""A signal, or the daemon's result: its fatal problem, or None after a clean stop."""


def production_environment(
    config: Config,
    runtime: Runtime,
    read_config: Callable[[], Config] | None = None,
    separation: Separation = NOT_SEPARATED,
    read_overrides: Callable[[], Config] | None = None,
) -> ActorEnvironment:
    """Build the environment with real I/O, as opposed to the simulator's. Raises `LocalError`."""

    def for_config(changed: Config) -> ActorEnvironment:
        rebuilt = production_environment(changed, runtime, read_config, separation, read_overrides)
        configure_logs(changed.log_level, changed.log_format)
        return rebuilt

    check_userspace(config)
    environment = ActorEnvironment(
        config,
        open_disk=lambda: _open_store(config, runtime),
        gossip=lambda keys: _gossip_actor(config, runtime, keys),
        control=lambda keys: ControlActor(
            runtime, keys, config, own_privileges(separation.has_helper, separation.obstacle)
        ),
        open_backend=lambda spec: open_backend(config.backend, config.wireguard_program, spec),
        underlay=Underlay,
        open_relay_port=open_relay_port,
        optional=optional_actors(config, runtime),
        notify_ready=lambda: notify(READY),
        read_config=read_config,
        read_overrides=read_overrides,
        for_config=for_config,
        no_rejoin_markers=NoRejoinMarkers(config.state_dir),
    )
    if config.backend == "netstack":
        return _with_netstack(environment)
    if not config.has_interfaces:
        return environment
    return replace(
        environment,
        handshake_interval=WIREGUARD_POLL_SECONDS,
        routed=used_ipv4,
        remove_later=lambda: remove_later(config.state_dir / LOCK_FILE),
        remove_interfaces=remove_interfaces_of,
        check_exit_use=check_no_other_vpn,
    )


def _with_netstack(environment: ActorEnvironment) -> ActorEnvironment:
    # Imported late, because few daemons need them.
    from smeg.edges.netstack.backend import NetstackBackend
    from smeg.edges.netstack.underlay import NetstackPort, NetstackUnderlay

    return replace(
        environment,
        open_backend=NetstackBackend,
        underlay=NetstackUnderlay,
        open_relay_port=NetstackPort,
        handshake_interval=WIREGUARD_POLL_SECONDS,
    )


def _open_store(config: Config, runtime: Runtime) -> Store:
    """Retry once if the folder is locked: the previous daemon's delayed clean-up process may have taken the lock since
    `run` waited for it. There is only one such process, so a second failure means that another daemon runs."""
    try:
        return Store(config.state_dir, runtime.entropy)
    except LocalError as error:
        if error.problem.code != "already-running":
            raise
    wait_until_unlocked(config.state_dir, seconds=0.0, clean_up_seconds=SHUTDOWN_TIMEOUT_SECONDS)
    return Store(config.state_dir, runtime.entropy)


def _gossip_actor(config: Config, runtime: Runtime, keys: Keys) -> GossipActor:
    limits = LIMITS.within(raise_open_file_limit())
    if config.proxy is not None:  # Only the proxy's answer tells why an attempt has failed.
        limits = replace(limits, connect_timeout=CONNECT_SECONDS + 1)
    io = system_io(find_proxy(config))
    return GossipActor(runtime, keys, *config.gossip_endpoint, limits, fast_keepalive=config.role == "client", io=io)


def _exit_with_helper() -> None:
    """Exit when the privileged helper does, because it cannot be restarted. The tunnels stay, as after a crash."""
    root_helper.wait_for_exit()
    log("error", "the root helper has exited, so the daemon stops", {})
    os._exit(1)


def _reopen_log_via_helper(output: OutputFiles) -> None:
    for stream, descriptor in enumerate(root_helper.ask_for_descriptors(ReopenLog()), start=1):  # stdout, stderr
        os.dup2(descriptor, stream)
        os.close(descriptor)


def _reopen_log(output: OutputFiles) -> None:
    try:
        root_helper.here_or_in_helper(OutputFiles.reopen, _reopen_log_via_helper)(output)
    except OSError as error:
        log("error", "log not reopened", {"file": error.filename, "problem": error.strerror})
    except LocalError as error:
        log("error", "log not reopened", {"problem": str(error.problem)})


class _MainQueue:
    """The queue on which the main thread waits for signals, and finally for the result of the daemon.

    It uses the self-pipe trick, because Python misses a signal that arrives just before a thread blocks on a queue.
    """

    def __init__(self) -> None:
        self._queue: queue.SimpleQueue[_MainEvent] = queue.SimpleQueue()
        self._read_end, self._write_end = os.pipe()
        os.set_blocking(self._write_end, False)
        signal.set_wakeup_fd(self._write_end, warn_on_full_buffer=False)

    def put(self, event: _MainEvent) -> None:
        self._queue.put(event)
        with suppress(BlockingIOError):
            os.write(self._write_end, b"\0")

    def get(self) -> _MainEvent:
        while self._queue.empty():
            os.read(self._read_end, 1024)
        return self._queue.get()


def _install_signal_handlers(events: _MainQueue) -> None:
    def stop(number: int, frame: object) -> None:
        # A second signal ends the process at once. So does the alarm, if the shutdown takes too long.
        for each in LEFTOVERS_BY_SIGNAL:
            signal.signal(each, signal.SIG_DFL)
        signal.alarm(math.ceil(SHUTDOWN_TIMEOUT_SECONDS))
        notify(STOPPING)
        leftovers = LEFTOVERS_BY_SIGNAL[signal.Signals(number)]
        if leftovers is Leftovers.TUNNELS and not os.path.exists(sys.argv[0]):
            # smeg-node has been uninstalled, so it could not remove the tunnels later.
            leftovers = Leftovers.NOTHING
        events.put(Shutdown(leftovers))

    for number in LEFTOVERS_BY_SIGNAL:
        signal.signal(number, stop)
    signal.signal(signal.SIGHUP, lambda number, frame: events.put(Reload()))


def serve(
    config: Config,
    read: Callable[[], Config],
    clean_up_only: bool,
    separation: Separation = NOT_SEPARATED,
    read_overrides: Callable[[], Config] | None = None,
) -> Problem | None:
    """Run until the Node actor finishes. Returns the fatal problem, if any. `read` reloads the configuration."""
    runtime = ThreadedRuntime()
    events = _MainQueue()
    output = OutputFiles()
    environment = production_environment(config, runtime, read, separation, read_overrides)
    node = Node(runtime, environment, events.put, clean_up_only)
    _install_signal_handlers(events)
    if not clean_up_only:
        log("info", "starting", {"version": __version__, "name": config.name})
    runtime.start(node)
    node.open()
    while isinstance(event := events.get(), (Shutdown, Reload)):
        if isinstance(event, Shutdown):
            log("info", "stopping", {})
        else:
            _reopen_log(output)
        node.address.tell(event)
    if event is None and not clean_up_only:
        log("info", "stopped", {})
    return event


def run(
    config: Config,
    read: Callable[[], Config],
    clean_up: bool,
    separation: Separation = NOT_SEPARATED,
    read_overrides: Callable[[], Config] | None = None,
) -> Problem | None:
    """Wait until an earlier daemon has exited, then `serve`. With `clean_up`, only remove its leftover interfaces."""
    configure_logs(config.log_level, config.log_format)
    if separation.has_helper:
        threading.Thread(target=_exit_with_helper, name="root helper", daemon=True).start()
    if separation.obstacle is not None:
        log("warning", "the daemon keeps running as root", {"reason": separation.obstacle})
    for warning in (*misspelt_variable_warnings(os.environ), *ineffective_keys(config)):
        log("warning", warning, {})
    if clean_up and not any(config.state_dir.glob("meshes/*/*.json")):
        # There is no mesh. If the state folder was removed, `serve` would create a new one.
        return None
    try:
        if not clean_up:
            wait_until_unlocked(config.state_dir, STATE_LOCK_TIMEOUT_SECONDS, SHUTDOWN_TIMEOUT_SECONDS)
        return serve(config, read, clean_up_only=clean_up, separation=separation, read_overrides=read_overrides)
    except LocalError as error:
        return error.problem
