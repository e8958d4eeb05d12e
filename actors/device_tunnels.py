"""The tunnels of one interface: whether they answer, which endpoint is tried next, and which members exchange packets.

WireGuard is asked every few seconds, and more often while packets are sent. While none pass, the next packet wakes the
actor. A node that cannot be dialled makes a tunnel with each member with which it exchanges packets. The sooner it does
so, the fewer packets take a detour.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from actors.device_relay import Relay
from actors.device_target import Target, Underlay
from actors.interface import Interface
from smeg import messages as m
from smeg.core import Message
from smeg.device.trials import Trials, has_session
from smeg.device.tunnel_repairs import strayed, uncalled, unknown_to_relays
from smeg.device.udp_tests import UdpTests
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.messages.paths import LOCALHOST
from smeg.model.device import Handshake, WgPeer
from smeg.model.slack import Slack

SOON = 0.4
"""seconds between two looks at WireGuard while a tunnel by agreement is being made."""
MOST_FOLLOWED = 16
"""If more members than this are silent, not every endpoint that is tried is reported."""
GATHER = 0.2
"""seconds from the first packet until the actor looks which members exchange packets. Others may begin as well."""
RESTS = 3
"""The interval between two looks is longer by this factor while no packet passes, because the first one wakes this
actor."""


class Tunnels:
    def __init__(
        self,
        mesh: str,
        name: str,
        own: bytes,
        interval: float,
        interface: Interface,
        target: Target,
        underlay: Underlay,
        watch: Callable[[tuple[int, ...]], None],
        udp: UdpTests,
        slack: Slack[bytes],
        relay: Relay,
        used: Callable[[Iterable[NodeKey], float], None],
    ) -> None:
        """`interval`: seconds between two looks at WireGuard, 0 for a backend without handshakes. `watch` sets the
        descriptors that wake the actor when they can be read. `used` gets the members with which this host exchanges
        packets."""
        self._mesh = mesh
        self._name = name
        self._interval = interval
        self._interface = interface
        self._target = target
        self._underlay = underlay
        self._watch = watch
        self._trials = Trials(own, slack)
        self._udp = udp
        self._relay = relay
        self._used = used
        self._by_tcp: Mapping[NodeKey, Endpoint] = {}
        """The members whose packets took the gossip connection at the last plan."""
        self._open_again: frozenset[NodeKey] = frozenset()
        """Members whose packets take the gossip connection, although their WireGuard answers by UDP again."""
        self._around: set[NodeKey] = set()
        """Members whose packets take a detour."""
        self._told = m.TunnelsSeen(mesh, 0, {})
        self._uses = 0
        self._look_at: float | None = None
        self._watching = False

    def opened(self, now: float) -> None:
        """The interface exists."""
        self._udp.opened(now)
        if self._interval:
            self._look_at = now + self._interval

    def nudged(self, keys: Iterable[bytes], now: float) -> None:
        """These peers were made to start a handshake."""
        known = self._interface.peers
        dialled = {key: known[key].endpoint for key in keys if key in known}
        if any(dialled.values()):
            self._udp.tried(now)
        self._trials.begin(dialled, now)

    def planned(self, peers: Mapping[bytes, WgPeer], now: float) -> list[bytes]:
        """The interface has these peers now. Returns the peers whose packets have moved between UDP and the gossip
        connection. WireGuard has to send them something, so that they learn where to answer."""
        relayed = set(self._target.wireguard_keys(self._target.relayed).values())
        self._trials.keep(peers, relayed)
        if self._udp.is_new(now) or (not self._uses and self._target.is_client()):
            # Members that want a tunnel with a client have to know its addresses. A new peer may have to find clients.
            self._look_by(now + GATHER)
        self._hurry(now)
        self._relay.planned(relayed)
        self._relay.probes.seek(self._target.sought(self._udp.answers_again, now), now)
        before, self._by_tcp = self._by_tcp, self._target.by_tcp
        moved = [key for key in {**before, **self._by_tcp} if before.get(key) != self._by_tcp.get(key)]
        return list(self._target.wireguard_keys(moved).values())

    def leave_relays(self, before: Mapping[NodeKey, NodeKey]) -> list[bytes]:
        """The tunnels of members to which other relays lead from now on are made again, because these do not know the
        present sessions. `before`: member → its relay until now. Returns the peers among them that were in use."""
        relayed, view = self._target.relayed, self._target.view
        if before == relayed:
            return []
        seen = self._interface.handshakes() or {}
        found = unknown_to_relays(view.members, before, relayed, seen)
        used = [key for key in found if has_session(seen.get(key))]
        # WireGuard would wait for up to 5 s if it has just tried a handshake through the relay.
        direct = self._target.wireguard_keys(before.keys() - relayed.keys()).values()
        used += [key for key in direct if key in seen and seen[key].sent and not has_session(seen[key])]
        self._interface.drop((*found, *used))
        self._trials.forget((*found, *direct))
        return used

    def in_use(self) -> list[bytes]:
        """All peers but those that are reached through a relay and have no session."""
        peers = self._interface.planned
        relayed = set(self._target.wireguard_keys(self._target.relayed).values())
        seen = (self._interface.handshakes() or {}) if relayed else {}
        return [key for key in peers if key not in relayed or has_session(seen.get(key))]

    def rerouted(self, now: float) -> None:
        """Paths have changed. The tunnels of members whose packets take the gossip connection from now on are made
        again."""
        by_tcp = self._target.by_tcp
        self._udp.by_tcp(by_tcp, now)
        # The other end may have asked for the detour, although the tunnel seems to work from here. So it is tested.
        before, self._around = self._around, {key for key, hop in self._target.view.detours.items() if key != hop}
        around = (self._around & self._target.read_by_relays) - before - by_tcp.keys()
        self._trials.doubt(self._interface.peers.keys() & self._target.wireguard_keys(around).values(), now)
        self._open_again &= by_tcp.keys()
        keys = self._target.wireguard_keys(by_tcp.keys() - self._by_tcp.keys())
        self._interface.drop(keys.values())
        self._trials.again({wireguard: by_tcp[key] for key, wireguard in keys.items()}, now)

    def _hurry(self, now: float) -> None:
        """Look again soon while a tunnel is being made. Both ends wait for the handshake, which takes only a round
        trip."""
        view = self._target.view
        if (
            view.dialled.keys() - self._told.shaken
            or self._target.by_tcp.keys() & self._told.silent.keys()
            or (self._told.alone and not self._target.by_tcp)
        ):
            self._look_by(now + SOON)

    def _look_by(self, at: float) -> None:
        """Look at this time, if not before."""
        if self._look_at is not None:
            self._look_at = min(self._look_at, at)

    def woken(self, now: float) -> None:
        """Packets have begun to pass, or take other paths, or another actor has asked for a look."""
        self._unwatch()
        self._look_by(now + GATHER)

    def next_look(self) -> float | None:
        if self._look_at is None:
            return None
        parts = self._trials, self._udp, self._relay
        return min(at for at in (self._look_at, *(part.next_look() for part in parts)) if at is not None)

    def look(self, now: float) -> tuple[list[Message], list[bytes]]:
        """Returns the messages to send, and the peers that have to be removed and added again to try another
        endpoint."""
        self._look_at = now + self._interval * (RESTS if self._watching else 1)
        seen = self._interface.handshakes()
        if seen is None:
            return [], []
        self._relay.hear(now)
        self._relay.probe(now)
        addresses = self._underlay.talked(self._name)
        talked = self._target.members_at(addresses)
        self._used(talked | self._target.leading_to(addresses), now)
        answered = self._trials.hear(seen, now, self._target.carriers(talked) if talked else ())
        self._hear_answers(seen, now)
        due = self._trials.due(now)
        anew = self._target.try_next({key: self._trials.open[key] for key in due}, now) if due else []
        view = self._target.view
        for key, packet in self._udp.ask(view, self._trials.silent.keys(), seen, now).items():
            self._test_udp(key, packet, now)
        self._interface.greet(self._udp.reminders(view, self._interface.planned, seen, now))
        self._interface.greet(strayed(view, self._target.relayed, seen, self._interface.planned))
        self._interface.greet(uncalled(view, seen), anew=True)
        self._hurry(now)
        worked = self._target.endpoints.newly_worked(answered, seen, view, now)
        remembered = [m.EndpointsWorked(self._mesh, worked)] if worked else []
        told = m.HandshakesSeen(self._mesh, seen), *self._silences(seen, now), *self._talkers(talked, now), *remembered
        return list(told), anew

    def _test_udp(self, key: NodeKey, packet: bytes, now: float) -> None:
        """The member takes the source of this packet for this node's endpoint. If that is another port than
        WireGuard's, a relay drops this node's packets for a moment. But from WireGuard's port, it would move a tunnel
        from TCP to UDP too early."""
        endpoints = self._target.published(key, now)
        if key in self._target.by_tcp or not self._relay.can_pass_on:
            self._underlay.knock(packet, endpoints)
        else:
            for endpoint in endpoints:
                self._relay.send(packet, endpoint)

    def _hear_answers(self, seen: Mapping[bytes, Handshake], now: float) -> None:
        """Find out which members answer by UDP."""
        target, probes = self._target, self._relay.probes
        ages = [each.age for each in seen.values() if each.age is not None and not _is_here(each.endpoint)]
        if ages:
            self._udp.shaken(now - min(ages))
        answers = [*self._underlay.answers(), *self._relay.answers]
        self._relay.answers.clear()
        for endpoint, packet in answers:
            key = self._udp.hear(packet, now)
            if key is None:
                continue
            target.found(key, endpoint)
            if key in target.by_tcp:
                probes.seek(target.sought(self._udp.answers_again, now), now)
            else:
                for wireguard in target.wireguard_keys([key]).values():
                    self._trials.found(wireguard, endpoint, now)
        self._udp.look(now)
        if self._udp.alone:
            self._trials.tell()
        again = target.wireguard_keys(self._udp.answers_again - self._open_again)
        if self._relay.can_pass_on:
            # Large packets have to get through, too. Members of an older version do not answer them.
            read = target.read_by_relays
            again = {key: wireguard for key, wireguard in again.items() if wireguard in probes.answered or key in read}
        if again:
            self._open_again |= again.keys()
            self._trials.hurry(now)

    def _silences(self, seen: Mapping[bytes, Handshake], now: float) -> list[Message]:
        silent = self._target.silent(self._trials.silent)
        proven = self._target.proven(self._relay.probes.answered)
        shaken = self._target.shaken(seen) | proven & self._target.view.dialled.keys()
        # A tunnel that uses a relay answers. Whether it would without the relay, only the probes show.
        view = self._target.view
        for key in {*view.detours, *view.silent} & self._target.relayed.keys() - proven:
            used = seen.get(view.members[key].standing.wireguard)
            if used is not None and used.endpoint is not None and self._target.serves(key, used.endpoint):
                self._target.found(key, used.endpoint)
                continue
            silent.setdefault(key, self._told.silent.get(key) or m.Silence(now, ()))
        told, again, alone = self._told, self._open_again, self._udp.alone
        before = told.silent.keys(), told.shaken, told.open_again, told.alone
        if (silent.keys(), shaken, again, alone) == before and (
            len(silent) > MOST_FOLLOWED or all(each.tried == told.silent[key].tried for key, each in silent.items())
        ):
            return []
        places = self._underlay.own_places(self._target.view.listen_port) if silent else ()
        self._told = m.TunnelsSeen(self._mesh, told.version + 1, silent, shaken, places, again, alone)
        return [self._told]

    def _talkers(self, members: frozenset[NodeKey], now: float) -> list[Message]:
        """Report the members with which this host exchanges packets. If there are none, let the next packet wake the
        actor."""
        if not members and not self._trials.busy and not self._watching:
            descriptor = self._underlay.talk_descriptor()
            if descriptor is not None:
                self._watch((descriptor,))
                self._watching = True
        if members:
            self._unwatch()
        view = self._target.view
        agrees = self._target.is_client() or view.dialled or view.detours
        if not agrees or (not members and self._uses):
            return []
        self._uses += 1
        return [m.TunnelsUsed(self._mesh, self._uses, members, self._underlay.own_places(view.listen_port))]

    def _unwatch(self) -> None:
        if self._watching:
            self._watch(())
            self._watching = False

    def close(self) -> None:
        self._unwatch()


def _is_here(endpoint: Endpoint | None) -> bool:
    """Whether this is a local endpoint, which stands for a gossip connection."""
    return endpoint is not None and endpoint.host == LOCALHOST
