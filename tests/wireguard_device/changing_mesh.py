"""A mesh in which anything may change at random, and one member that plans its interface."""

from collections.abc import Callable
from ipaddress import IPv6Network
from random import Random

from actors.wireguard_device.interface import Interface
from actors.wireguard_device.interface_planner import InterfacePlanner
from smeg import messages as m
from smeg.documents.addresses import host_prefix, overlay_address, overlay_prefix
from smeg.documents.certificates import FormerKey, Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, Secret, x25519_public
from smeg.documents.records import Member, Route
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.model.addressing import ipv4
from smeg.model.devices.device_list import Device
from smeg.model.membership.members import Members
from smeg.model.tracked_map import TrackedMap
from smeg.model.tunnels.interface import Backend, InterfaceSpec, RemovePeer, SetPeer, WgPeer
from smeg.paths.endpoint_search import Search
from smeg.paths.view import View
from smeg.util.replacing import replace
from tests.actors.device_bench import CONFIGURED, HOME, OTHER, members
from tests.helpers.builders import WALL
from tests.paths.agreements import agreed

MESH = HOME.id
FAR_MESH = overlay_prefix("a" * 32)
ENDPOINTS = (
    *(Endpoint(f"192.0.2.{number}", 51820) for number in range(1, 9)),
    *(Endpoint(f"host{number}.example", 51820) for number in range(3)),
    Endpoint("2001:db8::1", 51820),
    Endpoint(str(FAR_MESH[9]), 51820),
    Endpoint(str(overlay_prefix(MESH)[9]), 51820),
)
PHONES = [bytes([number]) * 32 for number in range(1, 4)]
PREFIXES = (
    FAR_MESH,
    IPv6Network("::/0"),
    *(IPv6Network(f"2001:db8:{number}::/48") for number in range(4)),
    *(host_prefix(overlay_address(MESH, key)) for key in PHONES),
)


class Names:
    """A resolver whose answers change."""

    def __init__(self) -> None:
        self.addresses: dict[Endpoint, Endpoint] = {}

    def candidates(self, endpoints: tuple[Endpoint, ...], now: float) -> tuple[Endpoint, ...]:
        found = (self.addresses.get(each) if each.host.endswith("example") else each for each in endpoints)
        return tuple(each for each in found if each is not None)

    def resolve_again(self, endpoints: tuple[Endpoint, ...], now: float) -> None:
        pass

    def may_be_overlay(self, endpoint: Endpoint, now: float) -> bool:
        return False


class ChangingMesh:
    """`has_oddities`: whether members may lack `NET_RAW`, or claim the keys of others."""

    def __init__(self, seed: int, role: Role, size: int, has_oddities: bool = False) -> None:
        self.random = Random(seed)
        self._has_oddities = has_oddities
        self._size = size
        self.wall = WALL
        self.members = Members()
        self._liveness = m.LivenessChanged(MESH, leader=None, pruned=frozenset())
        self._paths = m.PathsChanged(MESH)
        self._routes = m.RoutesChanged(MESH, ())
        self.preshared: dict[bytes, Secret] = {}
        secret = Secret(self.random.randbytes(32))
        own = self._with_key(self.newcomer(role), x25519_public(secret))
        self.own = own.key
        self.names = Names()
        view = View(MESH, own.key, Members(), frozenset(), (), 51820, 1420, 25)
        self.planner = InterfacePlanner(view, self.names, lambda: self.wall)
        self.backend = DryRunBackend()
        self.interface = Interface(InterfaceSpec("test", secret, 51820, 1420), self._open, (51820,))
        self.interface.open()
        self.set_member(own.key, own)
        for _ in range(size - 1):
            self.join()

    def _open(self, spec: InterfaceSpec) -> Backend:
        self.backend.open(spec)
        return self.backend

    def changes(self) -> list[Callable[[], None]]:
        usual = [self.join, self._leave, self.die, self._come_back, self._go_down, self._publish, self._agree]
        rare = [self._change_role, self._rekey, self._route, self._number, self._secure, self._serve, self._configure]
        rare += [self._fall_silent, self._use_tcp, self._try_endpoint, self._resolve, self._pass_time, self._meddle]
        return [*usual, *usual, *rare, *([self._become_odd] if self._has_oddities else [])]

    # Members.

    def _anybody(self) -> NodeKey:
        return self.random.choice(self.members.ranks.keys)

    def _other(self) -> NodeKey:
        """Any node but this one, which is seldom no member."""
        key = self._anybody()
        return key if key != self.own else NodeKey(bytes(32))

    def _some_endpoints(self) -> tuple[Endpoint, ...]:
        return tuple(self.random.sample(ENDPOINTS, self.random.randrange(3)))

    def _via(self, key: NodeKey) -> tuple[NodeKey, ...]:
        if self.random.random() < 0.7 or not self.members:
            return self.members.rings.preferred_peers(key)[:1]
        return tuple({self._anybody(): None for _ in range(self.random.randrange(3))})

    def newcomer(self, role: Role) -> Member:
        pattern, key = members(2)[OTHER.key], NodeKey(self.random.randbytes(32))
        is_peer = role is Role.PEER
        record = replace(pattern.record, wireguard=self._some_endpoints() if is_peer else (), relays=True)
        record = replace(record, via=() if is_peer else self._via(key))
        certified = replace(pattern.certified, curve=key, grant=replace(pattern.certified.grant, role=role))
        return self._with_key(Member(key, record, certified, pattern.address), self.random.randbytes(32))

    @staticmethod
    def _with_key(member: Member, wireguard: bytes, former: FormerKey | None = None) -> Member:
        certified = replace(member.certified, wireguard=wireguard, former=former)
        return replace(member, certified=certified, address=overlay_address(MESH, wireguard), acts_as_client=False)

    def set_member(self, key: NodeKey, member: Member | None) -> None:
        self.members = self.members.change({key: member})
        self.planner.handle(m.MembersChanged(MESH, self.members))

    def _set_record(self, key: NodeKey, **fields: object) -> None:
        member = self.members[key]
        self.set_member(key, replace(member, record=replace(member.record, **fields), acts_as_client=False))

    def join(self) -> None:
        member = self.newcomer(self.random.choice((Role.PEER, Role.CLIENT)))
        self.set_member(member.key, member)

    def name_relays(self) -> None:
        """Every client names its best peer, as in a mesh that has settled."""
        rings = self.members.rings
        for key in rings.clients:
            self._set_record(key, via=rings.preferred_peers(key)[:1])

    def _leave(self) -> None:
        if len(self.members) > self._size // 2:
            self.set_member(self._other(), None)

    def _publish(self) -> None:
        key = self._anybody()
        self._set_record(key, wireguard=self._some_endpoints(), via=self._via(key))

    def _change_role(self) -> None:
        key = self._anybody()
        self._set_record(key, client="" if self.members[key].record.client else "configured")

    def _rekey(self) -> None:
        if (member := self.members.get(self._other())) is not None:
            former = FormerKey(member.certified.wireguard, 51819, self.wall + 100)
            self.set_member(member.key, self._with_key(member, self.random.randbytes(32), former))

    def _become_odd(self) -> None:
        """One member becomes odd, or all become ordinary again."""
        member, kind = self.members.get(self._other()), self.random.randrange(6)
        if member is None or kind > 2:
            for key in self.members.decrypting_relays:
                self._set_record(key, relays=True)
            for key, each in self.members.items():
                if key != self.own and self.members.has_key_collisions:
                    self.set_member(key, self._with_key(each, self.random.randbytes(32)))
        elif kind < 2:
            self._set_record(member.key, relays=False)
        else:
            self.set_member(member.key, self._with_key(member, self.members[self._anybody()].certified.wireguard))

    # Liveness.

    def _set_liveness(self, pruned: frozenset[NodeKey], down: frozenset[NodeKey]) -> None:
        self._liveness = replace(self._liveness, pruned=pruned, down=down - pruned)
        self.planner.handle(self._liveness)

    def die(self) -> None:
        self._set_liveness(self._liveness.pruned | {self._other()}, self._liveness.down)

    def _go_down(self) -> None:
        self._set_liveness(self._liveness.pruned, self._liveness.down | {self._other()})

    def _come_back(self) -> None:
        offline = sorted(self._liveness.offline)
        back = self.random.sample(offline, min(len(offline), self.random.choice((1, 1, 5))))
        self._set_liveness(self._liveness.pruned.difference(back), self._liveness.down.difference(back))

    # Paths and endpoints.

    def _agree(self) -> None:
        hops, dialled, key = dict(self._paths.hops), dict(self._paths.dialled), self._other()
        kind = self.random.randrange(5)
        if kind in (0, 1):
            dialled[key] = self._some_endpoints()
        if kind in (1, 2):
            hops[key] = key if kind == 1 else self._other()
        if kind > 2:
            key = self.random.choice([key, *hops, *dialled])
            hops.pop(key, None)
            dialled.pop(key, None)
        self._paths = agreed(MESH, hops, dialled, sorted(self._paths.by_tcp))
        self.planner.handle(self._paths)

    def _fall_silent(self) -> None:
        keys = [self._other(), *self.members.rings.preferred_peers(self.own)]
        silent = dict.fromkeys(self.random.sample(keys, 1), m.Silence(0.0, ()))
        roamed = dict.fromkeys(self.random.sample(keys, 1), Endpoint("198.51.100.9", self.random.randint(1, 2)))
        self.planner.note_poll(m.TunnelsPolled(MESH, silent, roamed_relays=roamed))

    def _use_tcp(self) -> None:
        ports = {self._other(): self.random.randrange(40000, 40003) for _ in range(self.random.randrange(3))}
        self._paths = agreed(MESH, self._paths.hops, self._paths.dialled, ports)
        self.planner.handle(self._paths)
        self.planner.handle(m.TcpTunnels(MESH, ports))

    def _try_endpoint(self) -> None:
        planner, member, endpoint = self.planner, self.members[self._anybody()], self.random.choice(ENDPOINTS[:8])
        kind = self.random.randrange(3)
        if kind == 0:
            search = Search(0.0, 0.0, tried=dict.fromkeys(member.record.wireguard[:1], 0.0))
            planner.endpoints.try_next({member.certified.wireguard: search}, planner.relayed, planner.view, 0.0)
        elif kind == 1:
            planner.endpoints.use(member, endpoint, planner.view)
        else:
            planner.handle(m.MembersFoundAt(MESH, {member.certified.curve: endpoint}))

    def _resolve(self) -> None:
        self.names.addresses = {name: self.random.choice(ENDPOINTS[:8]) for name in self.random.sample(ENDPOINTS, 9)}
        self.planner.choose_endpoints_again(self.interface.planned, 0.0)

    # Everything else.

    def _route(self) -> None:
        def routes() -> tuple[Route, ...]:
            prefixes = self.random.sample(
                (*PREFIXES, host_prefix(self.members[self._anybody()].address)), self.random.randrange(5)
            )
            return tuple(Route(prefix, self._anybody(), prefix == FAR_MESH) for prefix in prefixes)

        exits = (Route(ipv4.ALL_IPV4, self._other()),)[: self.random.randrange(2)]
        self._routes = replace(self._routes, routes=routes(), own_routes=routes(), ipv4=exits)
        self.planner.handle(self._routes)

    def _number(self) -> None:
        address = self.random.choice((None, ipv4.mapped_host(self.random.getrandbits(32))))
        addresses = TrackedMap.of(self._routes.ipv4_addresses).change({self._other(): address})
        self._routes = replace(self._routes, ipv4_addresses=addresses)
        self.planner.handle(self._routes)

    def _secure(self) -> None:
        kept = {key: secret for key, secret in self.preshared.items() if self.random.random() < 0.8}
        self.preshared = {**kept, self.members[self._anybody()].certified.wireguard: Secret(self.random.randbytes(32))}
        self.planner.handle(m.PresharedWanted(MESH, 1, self.preshared, own=self.interface.public_key))

    def _serve(self) -> None:
        keys = [*PHONES, self.members[self._anybody()].certified.wireguard]
        phones = (Device("phone", key, self.wall + 100) for key in self.random.sample(keys, 2))
        self.planner.handle(m.DevicesServed(MESH, tuple(phones)))
        self.planner.handle(m.DialBacksExpected(MESH, tuple(self.random.sample(keys, self.random.randrange(2)))))

    def _configure(self) -> None:
        mtu, keepalive = self.random.choice((1380, 1420)), self.random.choice((15, 25))
        self.planner.handle(replace(CONFIGURED, mtu=mtu, keepalive=keepalive))

    def _pass_time(self) -> None:
        self.wall += 60
        self.planner.drop_expired()

    def _meddle(self) -> None:
        """Another program changes a peer, and the regular check finds that."""
        key = self.members[self._anybody()].certified.wireguard
        self.backend.apply((self.random.choice((RemovePeer(key), SetPeer(WgPeer(key, PREFIXES[2:3])))),))
        self.interface.reload()
