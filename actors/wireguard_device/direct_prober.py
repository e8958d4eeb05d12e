"""Runs the hole-punching probes (`PathProbes`) of one interface: chooses whom to probe, and uses the replies.

`planner.view` is a snapshot of the mesh. Its `direct_candidates` has the endpoints to probe (as in ICE), by member.
"""

from collections.abc import Set as AbstractSet

from actors.wireguard_device.interface import Interface
from actors.wireguard_device.interface_planner import InterfacePlanner
from actors.wireguard_device.probing.path_probes import PathProbes
from actors.wireguard_device.probing.udp_tests import UdpTests
from actors.wireguard_device.shared_port import SharedPort
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.util.schedule import Schedule


class DirectProber:
    def __init__(
        self, probes: PathProbes, interface: Interface, planner: InterfacePlanner, port: SharedPort, udp: UdpTests
    ) -> None:
        self._probes = probes
        self._interface = interface
        self._planner = planner
        self._port = port
        self._udp = udp
        self._with_candidates: set[NodeKey] = set()
        """The members with which a direct path was being tried or used at the last change of paths."""

    def awaiting_direct_path(self) -> set[NodeKey]:
        """The relayed members with endpoints to try, a relay that both ends have agreed on, or a failing tunnel."""
        view = self._planner.view
        return {*view.direct_candidates, *view.agreed_hops, *view.silent_peers} & self._planner.relayed.keys()

    def update(self, now: float) -> None:
        """Probe the members that await a direct path, and those on TCP that answer by UDP again."""
        planner = self._planner
        targets: dict[bytes, tuple[Endpoint, ...]] = {}
        # The order decides that of the probes, so it must not depend on the hash seed.
        probed = sorted(self.awaiting_direct_path() | self._udp.answering_by_udp)
        for key, wireguard in planner.wireguard_keys(probed).items():
            targets[wireguard] = planner.endpoints.resolved_candidates(planner.view.members[key], planner.view, now)
        self._probes.set_members(targets, now)

    def act(self, schedule: Schedule) -> None:
        """Send the probes that are due. An answer wakes the actor."""
        if schedule.is_due(self._probes.next_at()):
            for packet, endpoint in self._probes.take_due(schedule.now):
                self._port.send(packet, endpoint)

    def may_prove_direct_path(self, working: AbstractSet[NodeKey]) -> bool:
        """Whether the next poll may show a new direct path to work: by a probe if relayed, otherwise by a handshake."""
        unproven = self._planner.wireguard_keys(self._planner.view.being_probed - working)
        return any(key not in self._planner.relayed or wg in self._probes.answered for key, wg in unproven.items())

    def use_answers(self) -> set[NodeKey]:
        """Use the endpoints at which members have answered a probe. Returns these members."""
        view = self._planner.view
        answered = self._probes.answered
        keys = self._planner.wireguard_keys(self.awaiting_direct_path())
        proven = {key for key, wireguard in keys.items() if wireguard in answered}
        for key in proven:
            self._planner.endpoints.use(view.members[key], answered[keys[key]], view)
        return proven

    def restart_standby_tunnel(self) -> None:
        """When a client starts to try a direct path to its standby relay, restart their tunnel.

        Where relays decrypt, only a handshake proves that path. But the idle tunnel may have lost its session
        unnoticed, and the relay cannot start a new one through the client's NAT.
        """
        planner = self._planner
        planned = self._interface.planned
        new = planner.wireguard_keys(planner.view.direct_candidates.keys() - self._with_candidates).values()
        self._with_candidates = set(planner.view.direct_candidates)
        if planner.view.is_client:
            standby_relays = [key for key in new if key in planned and not planned[key].allowed_ips]
            self._interface.reset_peers(standby_relays)
