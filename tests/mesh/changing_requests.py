"""Requests for each command that changes one mesh, and a simulated mesh that shows what came of them.

The requests are about the same few members, names and devices, so that they get in each other's way.
"""

from base64 import b64encode
from collections.abc import Callable, Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import Any, NamedTuple

from scenarios.simulated.simulation import Host
from smeg import messages as m
from tests.mesh.admins_world import MESH, AdminsWorld, Member

SETTLING_SECONDS = 2.0


class Request(NamedTuple):
    command: str
    arguments: Mapping[str, Any] | Callable[[RequestWorld], Mapping[str, Any]] = MappingProxyType({})
    needs: tuple[str, ...] = ()
    """The requests that have to come earlier, or this request finds nothing to change."""


def _phone(key: bytes, **more: object) -> dict[str, object]:
    return {"name": "phone", "wireguard": b64encode(key * 32).decode(), **more}


def _rules(source: str, **more: object) -> dict[str, object]:
    return {"text": f"allow: [{{from: {source}, ports: 22}}]\n", **more}


_REACH = {"owner": "priya", "reach": ["host2:22"]}
REQUESTS = {
    "grant-prod": Request("grant", {"node": "host2", "tags": ["prod"]}),
    "grant-test": Request("grant", {"node": "host2", "tags": ["test"]}),
    "revoke-prod": Request("grant", {"node": "host2", "tags": ["prod"], "revoke": True}, ("grant-prod",)),
    "grant-exit": Request("grant", {"node": "host2", "exit": True, "tags": ["exit"]}),
    "grant-prefix": Request("grant", {"node": "host2", "prefixes": ["192.0.2.0/24"]}),
    "admin-add": Request("admin-add", {"node": "host2"}),
    "admin-remove": Request("admin-remove", {"node": "host2"}, ("admin-add",)),
    "evict": Request("evict", {"node": "host2"}),
    "forget": Request("forget", {"node": "host3"}),
    "invite": Request("invite", {"member": True, "tags": ["guest"]}),
    "invite-guest": Request("invite", {"member": True, "tags": ["guest"], "owner": "priya"}),
    "grant-reach": Request("grant-reach", _REACH, ("invite-guest",)),
    "revoke-reach": Request("revoke-reach", _REACH, ("invite-guest", "grant-reach")),
    "end-reach": Request("end-reach", {"owner": "priya"}, ("invite-guest", "grant-reach")),
    "end-owner": Request("end-owner", {"owner": "user--priya"}),
    "setup-bind": Request("setup-bind", {"bindings": {"host2": "a" * 13}}),
    "cancel-token": Request("cancel-token", lambda world: {"token": world.token["id"]}),
    "join-mesh": Request("join-mesh", lambda world: {"token": world.token["token"]}),
    "root-forget": Request("root-forget"),
    "root-use": Request("root-use", lambda world: {"root": world.root_key}, ("root-forget",)),
    "put-alias": Request("put-alias", {"alias": "wiki"}),
    "put-description": Request("put-description", {"description": "in the attic"}),
    "set-service": Request("set-service", {"service": {"name": "http", "port": 80}}),
    "delete-service": Request("delete-service", {"name": "http"}, ("set-service",)),
    "add-static": Request("add-static", _phone(b"s")),
    "add-device": Request("add-device", _phone(b"d", tags=["mobile"])),
    "renew-device": Request("renew-device", _phone(b"r"), ("add-device",)),
    "disable-device": Request("disable-device", {"name": "phone"}, ("add-device",)),
    "enable-device": Request("enable-device", {"name": "phone"}, ("add-device", "disable-device")),
    "delete-static": Request("delete-static", {"name": "phone"}, ("add-device",)),
    "tag-phone": Request("grant", {"node": "phone", "tags": ["prod"]}, ("add-device",)),
    "evict-phone": Request("evict", {"node": "phone"}, ("add-device",)),
    "set-ipv4": Request("set-ipv4", {"range": "172.20.0.0/16"}),
    "keep-ipv4": Request("set-ipv4"),
    "add-name": Request("add-name", {"name": "wiki", "target": "host2"}),
    "add-service": Request("add-service-address", {"name": "wiki", "providers": ["host2"], "ports": ["80"]}),
    "name-phone": Request("add-name", {"name": "phone", "target": "host1"}),
    "forward-domain": Request("forward-domain", {"domain": "office.lan", "target": "host2"}),
    "remove-name": Request("remove-name", {"name": "wiki"}, ("add-name",)),
    "rules-apply": Request("rules-apply", _rules("phone"), ("add-device",)),
    "rules-try": Request("rules-apply", _rules("host2", trial=600)),
    "rules-confirm": Request("rules-confirm", {}, ("rules-try",)),
    "rules-undo": Request("rules-undo", {}, ("rules-try",)),
    "rules-remove": Request("rules-remove", {}, ("add-device", "rules-apply")),
    "rotate-key": Request("rotate-key"),
    "leave-mesh": Request("leave-mesh"),
}


Answer = bool | str
"""Whether a request has changed something, or the code of its error."""


class _Daemon(Member):
    def on_message(self, message: object) -> None:
        """As in the Control actor, the first answer counts. Node sends further answers when a mesh stops."""
        if not (isinstance(message, m.Reply) and message.request_id in self.replies):
            super().on_message(message)


class RequestWorld(AdminsWorld):
    """`host1` is the admin, and gets all requests. `host3` exists only to be forgotten."""

    def __init__(self, seed: int, names: Sequence[str]) -> None:
        """Prepare for these requests. What the first request does is not done beforehand."""
        super().__init__(seed, hosts=3 if "forget" in names else 2, admins=1)
        self.admin, self.member, *dead = self.hosts
        self.token = self.admin.do("invite")
        (stored,) = self.admin.disk.load().meshes
        self.root_key = b64encode(stored.root_seed.reveal()).decode()
        self._tickets = iter(range(1000, 2000))
        for host in dead:
            host.kill()
            assert self.run(120.0, lambda host=host: host.key in self.admin.dashboard.find(MESH).pruned)
        for needed in dict.fromkeys(each for name in names for each in REQUESTS[name].needs if each != names[0]):
            self.send([needed])

    def make_host(self, number: int) -> Member:
        return _Daemon(self, number)

    def send(self, names: Sequence[str]) -> list[Answer]:
        """Send requests at the same moment, and let the mesh settle."""
        tickets = [next(self._tickets) for _ in names]
        for name, request_id in zip(names, tickets, strict=True):
            command, arguments, _ = REQUESTS[name]
            arguments = arguments(self) if callable(arguments) else arguments
            of_mesh = {} if command == "join-mesh" else {"mesh": MESH}
            self.admin.console.tell(m.Request(request_id, command, {**of_mesh, **arguments}))
        assert self.run(30.0, lambda: set(tickets) <= self.admin.replies.keys()), "a request got no answer"
        self.run(SETTLING_SECONDS)
        replies = [self.admin.replies[request_id] for request_id in tickets]
        return [each.problem.code if each.problem else each.result["changed"] for each in replies]

    def state(self) -> dict[str, object]:
        """What users see of the mesh, without the keys and times that differ from run to run."""
        members = (
            host for host in (self.admin, self.member) if any(not each.dormancy for each in host.disk.load().meshes)
        )
        return {host.name: _seen_by(host) for host in members}


def _seen_by(host: Member) -> dict[str, object]:
    view, table, rules = host.dashboard.find(MESH), host.dashboard.members(MESH), host.rules()
    network, admins = view.facts.settings.ipv4, host.do("admin-list")
    return {
        "members": _columns(table["members"], "name", "alias", "description", "services", "rights", "tags"),
        "devices": _columns(table["statics"], "name", "wireguard", "tags", "disabled"),
        "devices on disk": _devices_on_disk(host),
        "names": _columns(host.dashboard.names(view).listed()["names"], "name", "target"),
        "rules": (rules["text"], rules["trial_until"] is not None, rules["gone"]),
        "reaches": rules["reaches"],
        "ipv4": (str(network.network), network.for_all),
        "admins": _columns(admins["admins"], "name"),
        "has the root key": admins["root"],
        "tokens": _columns(host.do("list-tokens")["tokens"], "state", "uses"),
        "conflicts": host.told() | host.told("notes"),
    }


def _devices_on_disk(host: Host) -> list[bytes]:
    return [device.wireguard for mesh in host.disk.load().meshes for device in mesh.devices]


def _columns(rows: Iterable[Mapping[str, object]], *names: str) -> list[str]:
    return sorted(repr([row.get(name) for name in names]) for row in rows)
