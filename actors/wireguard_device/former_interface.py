"""Keeps a second interface with this node's former WireGuard key and address alive during a key rotation.

The new key takes over the mesh's interface, so this one is new, and has to start a handshake with each member. It
mirrors the peers of the interface with the present key, and is removed when the former key expires. `former_keys.py`
has the other side: how members reach this interface.
"""

from collections.abc import Callable, Mapping
from contextlib import closing
from ipaddress import IPv6Interface
from math import inf

from actors.wireguard_device.interface import RETRY_AFTER, Interface, OpenBackend
from actors.wireguard_device.underlay import Underlay
from smeg.documents.addresses import is_address_of, overlay_address, overlay_prefix
from smeg.errors import LocalError, Problem
from smeg.model.membership.key_rotation import PreviousKey
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import InterfaceSpec, InterfaceState, WgPeer, has_session
from smeg.paths.view import View
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

KEEP_TUNNELS_FOR = 10.0
"""Seconds for which the former interface keeps its earlier peers, because the restarted actors agree on paths again."""
BATCH_SIZE = 32
BATCH_INTERVAL = 0.25
"""Seconds between two batches of handshakes."""
RESTART_PAUSES = (0.5, 1.0, 2.0)
"""Seconds before each restart of the unanswered handshakes. WireGuard itself would wait 5 s. A member may not answer
until it knows of the rotation: it expects a preshared key, or its NAT has no mapping for the new port."""
_NOTHING_TO_REMOVE = ("interface-taken", "port-in-use", "no-backend")
"""After these errors of `open`, this node has no interface of that name."""


class FormerInterface:
    """`previous_key` is the former key, and `spec` describes the present interface. `wall` gives seconds since 1970."""

    def __init__(
        self,
        mesh: str,
        previous_key: PreviousKey | None,
        spec: InterfaceSpec,
        open_backend: OpenBackend,
        underlay: Underlay,
        wall: Callable[[], int],
    ) -> None:
        self._mesh = mesh
        self._underlay = underlay
        self._wall = wall
        self.name = previous_key.interface if previous_key is not None else ""
        self._expires_at_unix = previous_key.until if previous_key is not None else 0
        self._interface: Interface | None = None
        """None without a former key, and after `close`."""
        self._to_remove: Interface | None = None
        """The interface that `close` could not remove. `check` tries again."""
        self.problems: tuple[Problem, ...] = ()
        if previous_key is not None:
            spec = replace(spec, name=previous_key.interface, private_key=previous_key.secret, replaced_key=None)
            self._interface = Interface(spec, open_backend, (previous_key.port,))
        self._present_state: InterfaceState | None = None
        self._members = Members()
        self._keep_tunnels_until = 0.0
        self._keepalive = 0
        self._is_filtered = False
        self._taken_peers: Mapping[bytes, WgPeer] = {}
        """The peers that the former key had on the mesh's interface, with the endpoints that WireGuard had learned."""
        self._apply_at = inf
        """The next time to apply the state again: after `KEEP_TUNNELS_FOR`, or to retry."""
        self._to_handshake: list[bytes] = []
        """The new peers. After a reboot of this host they would otherwise use their stale session for 15 s."""
        self._handshake_at = 0.0
        self._restart_pauses = iter(RESTART_PAUSES)
        self._restart_at = inf

    def take_tunnels(self, present: Interface, state: InterfaceState) -> InterfaceState:
        """Take the peers of `present` if they are still those of the former key, as its address shows. `state` is what
        `present` has. Returns what it has afterwards. Raises `LocalError`."""
        former = self._interface
        if former is None or not any(is_address_of(each.ip, former.public_key) for each in state.addresses):
            return state
        self._taken_peers = dict(state.peers)
        emptied = replace(state, peers={})
        present.apply(emptied)
        return emptied

    def mirror(self, present: InterfaceState, view: View, now: float, is_filtered: bool = True) -> None:
        """Follow the desired state of the present interface. `is_filtered`: whether the access rules cover this one."""
        if view.own not in view.rekeyed:
            self.close()  # The members do not use the former key any more.
        if self._interface is None:
            return
        if self._present_state is None:
            self._keep_tunnels_until = now + KEEP_TUNNELS_FOR
            self._apply_at = self._keep_tunnels_until
        self._present_state = present
        self._members = view.members
        self._keepalive = view.keepalive
        self._is_filtered = is_filtered
        self._apply(now)

    def act(self, schedule: Schedule) -> None:
        if schedule.is_due(self._apply_at):
            self._apply_at = self._keep_tunnels_until if schedule.now < self._keep_tunnels_until else inf
            self._apply(schedule.now)
        if self._to_handshake and self._interface is not None and schedule.is_due(self._handshake_at):
            keys = self._to_handshake[:BATCH_SIZE]
            self._to_handshake = self._to_handshake[BATCH_SIZE:]
            self._interface.send_keepalives({key: None for key in keys if self._interface.can_dial(key)})
            self._handshake_at = schedule.now + BATCH_INTERVAL
            self._restart_at = inf if self._to_handshake else schedule.now + next(self._restart_pauses, inf)
        if self._interface is not None and schedule.is_due(self._restart_at):
            self._restart_at = schedule.now + next(self._restart_pauses, inf)
            _restart_unanswered(self._interface)

    def check(self, now: float) -> None:
        """Remove the interface if the former key has expired, and restore it if another process has changed it."""
        interface = self._interface
        if self._expires_at_unix <= self._wall() or self._to_remove is not None:
            self.close()
        elif interface is not None and interface.is_open and not interface.reload():
            self._apply(now)

    def close(self) -> None:
        """Remove the interface, even if only the previous daemon has opened it."""
        self._to_remove = self._interface or self._to_remove
        self._interface = None
        interface = self._to_remove
        if interface is None:
            return
        self._apply_at = inf
        try:
            if not interface.is_open:
                interface.open()
            # Remove the kernel's relay rules for this port, which predate the rotation. This raises no `LocalError`.
            with closing(self._underlay.open_port(interface.ports[0])) as port:
                port.flush_flows()
            interface.close()
        except LocalError as error:
            if error.problem.code not in _NOTHING_TO_REMOVE:
                self._note_failure(error.problem, "cannot be removed")
                return
        self._to_remove = None
        self.problems = ()

    def detach(self) -> None:
        """Close the sockets to the interface, but leave it on the host while its key is valid."""
        if self._interface is not None and self._interface.is_open and self._expires_at_unix <= self._wall():
            self.close()  # The next rotation needs its name and port.
        interface = self._interface or self._to_remove
        if interface is not None:
            interface.detach()

    def _note_failure(self, problem: Problem, what: str) -> None:
        message = f"{self.name}, the interface with this node's former key, {what}: {problem.message}"
        self.problems = (Problem(problem.code, message, problem.hint),)

    def _apply(self, now: float) -> None:
        if self._expires_at_unix <= self._wall():
            self.close()
        interface = self._interface
        present = self._present_state
        if interface is None or present is None:
            return
        try:
            backend = interface.backend or interface.open()[0]  # Open it on first use.
            # Only the present interface has routes to single members, which carry their path MTUs.
            backend.limit_packet_sizes({})
            wanted = state_for_other_key(present, self._mesh, interface.public_key, interface.ports[0])
            peers = {key: self._kept_alive(peer) for key, peer in self._peers(interface, present, now).items()}
            _, added = interface.apply(replace(wanted, peers=peers))
            self._to_handshake += added
            self.problems = ()
        except LocalError as error:
            self._note_failure(error.problem, "cannot be set up")
            self._apply_at = min(self._apply_at, now + RETRY_AFTER)

    def _peers(self, interface: Interface, present: InterfaceState, now: float) -> Mapping[bytes, WgPeer]:
        """For `KEEP_TUNNELS_FOR`, the earlier peers that are still members. After that, those of `present`."""
        # An interface that has tunnels is covered by the table of the daemon that gave it the first one.
        if not self._is_filtered and not any(peer.allowed_ips for peer in interface.peers.values()):
            return {}
        earlier = interface.peers or self._taken_peers
        if now >= self._keep_tunnels_until or not earlier:
            return present.peers
        keys = {member.certified.wireguard for member in self._members.values()} | present.peers.keys()
        # Preshared keys are agreed on for the present key only.
        return {key: replace(peer, preshared=None) for key, peer in earlier.items() if key in keys}

    def _kept_alive(self, peer: WgPeer) -> WgPeer:
        """A firewall or NAT may admit packets to this interface's port only as replies."""
        return replace(peer, keepalive=peer.keepalive or self._keepalive) if peer.allowed_ips else peer


def _restart_unanswered(interface: Interface) -> None:
    tunnels = interface.read_stats()
    unanswered = {key: each.endpoint for key, each in tunnels.items() if each.endpoint and not has_session(each)}
    interface.send_keepalives(unanswered, restart=True)


def state_for_other_key(main: InterfaceState, mesh: str, key: bytes, port: int) -> InterfaceState:
    """The interface for a public key of this node that is not in its record: the former one, or the next one."""
    overlay = overlay_prefix(mesh)
    return replace(
        main,
        public_key=key,
        listen_port=port,
        addresses=(IPv6Interface((overlay_address(mesh, key), 128)),),
        routes=(),
        unmarked_routes=(),  # Only `main` has the routes to shared subnets and exit nodes.
        own_routes=(overlay,),  # For packets from this interface's own address.
    )
