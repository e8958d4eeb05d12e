"""A simulated mesh in which one member signs whatever a test wants, and an example of each annex."""

import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Address, IPv6Network
from itertools import count
from typing import Any

import orjson

from actors.acl.actor import RulesActor
from actors.control.reports.queries import QUERIES, Query
from actors.mesh import published_codes
from actors.mesh.admin import certificate_renewal
from actors.mesh.identity import restore_annex
from actors.node.environment import ActorEnvironment, OptionalActor
from actors.runtime.address import ActorKind
from actors.runtime.virtual import WALL_START
from scenarios.simulated.gossip import SimulatedGossip
from scenarios.simulated.machine import Machine
from scenarios.simulated.population import populate
from scenarios.simulated.simulation import Host, World
from scenarios.simulated.transport import SimulatedTransport
from smeg import messages as m
from smeg.acl.in_memory import DryRunRulesTable
from smeg.commands.checking import validate_arguments
from smeg.commands.protocol import encode_reply
from smeg.dns.zone import Zone
from smeg.documents.addresses import node_id
from smeg.documents.annexes import seal_annex
from smeg.documents.certificates import read_certificate
from smeg.documents.exchange_proofs import prove_keys
from smeg.documents.keys import x25519_public
from smeg.documents.signed_settings import seal_setting
from smeg.documents.signing import parse
from smeg.errors import LocalError
from smeg.model.addressing import ipv4, seniority
from smeg.model.devices import details as device_details
from smeg.model.devices import device_list, device_log, device_states, state_segments
from smeg.model.devices import evictions as device_evictions
from smeg.model.devices import handshake_reports as device_sightings
from smeg.model.devices.files import FileInputs
from smeg.model.membership import key_rotation, published_ports
from smeg.model.process_usage import ProcessUsage
from smeg.model.routes import advertisement_labels, exit_chains, lan_addresses, shares, withheld_offers
from smeg.model.routes.advertised_routes import AdvertisedRoute, Advertisement, Hop
from smeg.model.settings import enforced_rules
from smeg.model.settings.service_addresses import encode_proposed
from smeg.util.replacing import replace
from smeg.wire.payloads import PayloadKind, pack
from tests.helpers.builders import secret
from tests.helpers.eviction_annexes import signed_body
from tests.helpers.odd_values import ODD_VALUES, variants

MESH = "demo"
RULES = "allow: [{from: all, ports: 22}]"
_ARGUMENTS = {"mesh": MESH, "text": RULES, "destination": "phone", "source": "host1", "port": "22"}
"""Enough for most commands that show something."""
_OWN_ARGUMENTS = {
    "setup-access": {"port": 22, "services": encode_proposed(()), "rules": "replace"},
    "rules-check": {"port": 22},
    "rules-preview": {"port": 22, "change": "remove"},
    "judge-connections": {"rows": [], "incomplete": ["192.168.1.5"]},
    "guest-destinations": {"wireguard": "", "tags": ["user--ada"], "destinations": ["all"]},
    "guest-routes": {"owners": [], "destinations": ["host1"]},
}


def odd_bodies(example: bytes) -> Iterator[bytes]:
    """Variants of the valid body of an annex or the value of a setting."""
    yield from (example[:-1], example + b"\0", example * 2, b"\xff" * len(example), b"\xff\xfe" + example)
    if example.startswith((b"[", b"{")):
        yield from (body for body in variants(orjson.loads(example)) if len(body) < 5600)
    else:
        yield from (value for value in ODD_VALUES if len(value) < 5600)
        for at in range(min(len(example), 80)):
            yield example[:at] + b"\xff" + example[at + 1 :]


class _DeafTransport(SimulatedTransport):
    """Its node learns of no documents. Otherwise the node would withdraw what a test has signed in its name."""

    def arrive(self, curve: bytes, mesh: str, channel: m.Channel, payload: bytes) -> None:
        if channel is not m.Channel.MEMBERSHIP:
            super().arrive(curve, mesh, channel, payload)


class _Host(Host):
    """A host that also enforces rules and knows the members' names."""

    def __init__(self, world: World, number: int) -> None:
        super().__init__(world, number)
        self.zone = Zone(())

    def _environment(self, settings: Mapping[str, Any]) -> ActorEnvironment:
        rules = OptionalActor(lambda keys: RulesActor(self.runtime, self.key, DryRunRulesTable))
        return replace(super()._environment(settings), optional={ActorKind.RULES: rules})

    def _gossip(self, keys: Any) -> SimulatedGossip:
        kind = _DeafTransport if self.number == 1 else SimulatedTransport
        machine = Machine(self.world.network, self.station, lambda: (self.address,))
        self.gossip = SimulatedGossip(self.runtime, keys, machine, kind)
        return self.gossip

    def on_message(self, message: object) -> None:
        super().on_message(message)
        if isinstance(message, m.ZoneUpdate | m.Ipv4Routed):
            self.zone.update(message)


class MeshWithLiar(World):
    """The `liar` is the admin, and may advertise anything. The `victim` is an honest peer. The mesh has IPv4 addresses
    and rules. The failure of an actor raises an exception."""

    def __init__(self) -> None:
        super().__init__(1, 2)
        self.runtime.tracing = False
        self.liar, self.victim = self.hosts
        self.mesh = populate(self, self.hosts, name=MESH, trusted=True)
        self.start()
        self.run(12.0)
        (stored,) = self.liar.disk.load().meshes
        self._admin, self.admin_seed = parse(stored.admission[0])[0], stored.admin_seed
        self._counters = count(1000)
        self.examples = self._examples()
        """A valid body for each kind of annex, by label."""
        self.sign_setting(ipv4.SETTING, b"10.20.0.0/16")
        self.sign_rules(orjson.dumps({"text": RULES, "names": {}, "until": 0}))
        for label, body in self.examples.items():
            self.publish(label, b"" if label == device_evictions.LABEL else body)

    def make_host(self, number: int) -> Host:
        return _Host(self, number)

    def send(self, channel: m.Channel, payload: bytes, seconds: float = 0.3) -> None:
        """The victim gets a message from the liar, and has so much time for it."""
        self.victim.gossip.transport.arrive(self.liar.station.curve, self.mesh, channel, payload)
        self.run(seconds)

    def send_documents(self, *documents: bytes) -> None:
        self.send(m.Channel.MEMBERSHIP, pack(PayloadKind.DOCUMENTS, documents))

    def publish(self, label: str, body: bytes) -> None:
        annex = seal_annex(self.mesh, self.liar.key, label, next(self._counters), body, self.liar.identity)
        self.send_documents(annex.raw)
        assert self.victim.dashboard.find(MESH).facts.annexes[self.liar.key][label].body == body

    def sign_setting(self, name: str, value: bytes) -> None:
        version, wall = next(self._counters), self.victim.runtime.wall()
        parts = seal_setting(self.mesh, name, version, value, self._admin, self.admin_seed, wall)
        self.send_documents(*(part.raw for part in parts))

    def sign_rules(self, content: bytes) -> None:
        self.sign_setting(enforced_rules.SETTING, zlib.compress(content))

    def ask_everything(self) -> None:
        """The victim answers each command that shows something, and each name. Only its own errors are tolerated."""
        board, runtime = self.victim.dashboard, self.victim.runtime
        query = Query(board, runtime.now(), runtime.wall())
        for command, answer in QUERIES.items():
            arguments = validate_arguments(command, _ARGUMENTS | _OWN_ARGUMENTS.get(command.name, {}))
            with suppress(LocalError):
                result = answer(query, arguments)
                # The text of the rules is the file of an admin, and is given out unchanged.
                result = {**result, "text": ""} if command.name in ("rules", "rules-brief") else result
                assert b"\\u001b" not in _encoded(result), f"{command.name} shows a control character"
        board.metrics(runtime.now(), {}, ProcessUsage(0, 0.0))
        for name in self.victim.zone.names():
            self.victim.zone.find(name)

    def _examples(self) -> dict[str, bytes]:
        liar, phone, new_key = self.liar, x25519_public(secret("phone")), secret("new key")
        file = FileInputs("demo.smeg", ("192.168.1.0/24",), "192.0.2.1:51820", "192.0.2.2:51820", "fd00::1")
        details = device_details.DeviceDetails(
            phone, "10.20.192.5", WALL_START, True, self.victim.key, bytes(range(32)), bytes(96), file
        )
        share = shares.Share(IPv4Network("192.168.1.0/24"), "oslo", shares.FIRST_MAPPED_OCTET, both_ways=True)
        proof = prove_keys(self.mesh, liar.key, new_key, liar.curve)
        offers = {
            prefix: Advertisement(prefix, (AdvertisedRoute((Hop("", liar.key, 0, 0, name="host1"),)),))
            for prefix in (IPv6Network("::/0"),)
        }
        proofs = {(self.mesh, liar.key): (self._admin.raw,)}
        admin = read_certificate(self._admin)
        event = device_log.DeviceEvent(device_log.DeviceChange.ADDED, WALL_START, "phone", phone, node_id(admin.key))
        device = device_list.Device("phone", phone, device_list.NEVER, details)
        return {
            **state_segments.encode_annexes(device_states.record((), {phone: device}, WALL_START), {}),
            **dict([device_log.append((), event)]),
            **device_list.encode_annexes([device]),
            **advertisement_labels.annex_bodies(self.mesh, offers, proofs, liar.identity),
            device_sightings.LABEL: device_sightings.body(
                {phone: device_sightings.HandshakeReport(1, WALL_START, True)}
            ),
            device_evictions.LABEL: signed_body(self.mesh, admin, self.admin_seed, [bytes(range(32))]),
            enforced_rules.LABEL: orjson.dumps({"version": 0, "problem": "nft is not installed"}),
            exit_chains.LABEL: exit_chains.body(exit_chains.ExitChain((node_id(self.victim.key),), True)),
            ipv4.LABEL: ipv4.encode_number(7),
            key_rotation.LABEL: key_rotation.KeyRequest(x25519_public(new_key), proof, 51820, 60).body(),
            certificate_renewal.LABEL: pack(PayloadKind.DOCUMENTS, [self._admin.raw]),
            f"{published_codes.LABEL_PREFIX}0": published_codes.PendingCode(WALL_START + 600, b"box").body(),
            restore_annex.LABEL: restore_annex.body(WALL_START),
            published_ports.LABEL: published_ports.body([80]),
            seniority.LABEL: seniority.body({seniority.number_claim(7): 60}),
            shares.LABEL: shares.annex_body([share]),
            withheld_offers.LABEL: withheld_offers.body(
                {IPv6Network("2001:db8::/48"): "it has no route"}, {ipv4.mapped(share.network): "it has got no answer"}
            ),
            lan_addresses.LABEL: lan_addresses.body({IPv6Network("2001:db8::/48"): IPv6Address("2001:db8::1")}),
        }


def _encoded(result: Mapping[str, Any]) -> bytes:
    try:
        return encode_reply(result)
    except LocalError as error:
        raise AssertionError(f"the answer cannot be sent: {error}") from error
