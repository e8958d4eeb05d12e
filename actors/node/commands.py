"""Dispatches the commands that the Control actor cannot answer itself: the Node actor executes or forwards them."""

from collections.abc import Callable
from typing import Any

from msgspec import Struct

from actors.node.accepted_domains import accept_domain, decline_domain
from actors.node.alert_support import AlertSupport
from actors.node.bridges import switch_bridge
from actors.node.configured_join import ConfiguredJoin
from actors.node.device_support import DeviceSupport
from actors.node.dormant_meshes import DormantMeshes
from actors.node.duplicate_identity import DuplicateIdentityHandler
from actors.node.factory import ActorFactory
from actors.node.mailbox import ForwardedRequest, Outbox
from actors.node.mesh_entry import MeshProgress
from actors.node.meshes import Meshes
from actors.node.reloading import ReloadHandler
from actors.node.supervision import Supervisor
from actors.runtime.address import ActorKind
from smeg import messages as m
from smeg.commands import names
from smeg.commands.admins import ROOT_EXPORTED
from smeg.commands.alerts import NOTIFY_ADD, NOTIFY_LIST, NOTIFY_OFF, AddWebhookRequest
from smeg.commands.bridges import BRIDGE, BridgeRequest
from smeg.commands.catalogue import find
from smeg.commands.checking import validate_arguments
from smeg.commands.declaration import Command, Fields
from smeg.commands.devices import ADD_DEVICE, DEVICE_HOST, RENEW_DEVICE, AddDeviceRequest, PeerHostRequest
from smeg.commands.meshes import (
    DORMANT_MESHES,
    JOIN_MESH,
    LEAVE_MESH,
    NEW_MESH,
    REMOVAL_LOSSES,
    DormantMesh,
    DormantMeshList,
    JoinMeshRequest,
    LeaveRequest,
    Losses,
    LossesRequest,
    NewMeshRequest,
)
from smeg.commands.node import BACKUP, BACKUP_WRITTEN, RELOAD, BackupWrittenRequest
from smeg.commands.recovery import RECOVER, RecoverRequest
from smeg.commands.rules import RULES_APPLY, ApplyRulesRequest
from smeg.commands.setup import SETUP_PLAN
from smeg.commands.values import InAnyMesh, InMesh, NoArguments
from smeg.config.accepted_domains import mesh_zones, parse_domain
from smeg.documents.tokens import read_token
from smeg.edges.device_host import read_peer_host, without_lan
from smeg.errors import LocalError, Problem
from smeg.util.replacing import replace

_NO_STORE = Problem("interrupted", "the state folder cannot be used at the moment", "see `smeg-cli status`")
_ACTORS_OF_MESH = {"mesh": ActorKind.MESH, "membership": ActorKind.MEMBERSHIP, "paths": ActorKind.PATHS}


class CommandContext(Struct, frozen=True):
    request: m.Request
    now: float
    factory: ActorFactory
    supervisor: Supervisor
    meshes: Meshes
    reloading: ReloadHandler
    configured_join: ConfiguredJoin
    """Joins a mesh automatically, with the token in `tokenFile` or `SMEG_TOKEN`."""
    devices: DeviceSupport
    duplicates: DuplicateIdentityHandler
    dormant: DormantMeshes
    defer: Callable[[m.Request], None]  # Queues a request, to be dispatched again later.

    @property
    def alerts(self) -> AlertSupport:
        return AlertSupport(self.factory, self.supervisor)

    def to_mesh(self, kind: ActorKind = ActorKind.MESH, **extra_arguments: object) -> list[Outbox]:
        """Forward the request to an actor of its mesh. Raises `LocalError`."""
        if self.request.arguments.get("reach"):  # It may name other meshes, which the actors of one mesh do not know.
            extra_arguments["meshes"] = self.meshes.names()
        request = replace(self.request, arguments={**self.request.arguments, **extra_arguments})
        entry = self.meshes.find_running(request.arguments["mesh"])
        return self.supervisor.forward((kind, entry.stored.id), request, entry.interrupted)

    def to_store(self, message: ForwardedRequest) -> list[Outbox]:
        return self.supervisor.forward((ActorKind.STORE, ""), message, _NO_STORE)


type Handler[A: Fields] = Callable[[CommandContext, A], list[Outbox]]
HANDLERS: dict[Command[Any, Any], Handler[Any]] = {}


def handles[A: Fields](command: Command[A, Any]) -> Callable[[Handler[A]], Handler[Any]]:
    """Register a handler. It gets validated arguments, and returns the messages to send or raises `LocalError`."""

    def register(handler: Handler[A]) -> Handler[A]:
        HANDLERS[command] = handler
        return handler

    return register


def dispatch(context: CommandContext) -> list[Outbox]:
    """Validate the arguments, and run the command's handler or forward the request. Raises `LocalError`."""
    command = find(context.request.command, context.request.arguments)
    arguments = validate_arguments(command, context.request.arguments)
    context = replace(context, request=replace(context.request, arguments=arguments))
    if command in HANDLERS:
        return HANDLERS[command](context, arguments)
    if command.actor == "host":  # Commands such as `exit use` and `share` override the configuration file.
        return context.reloading.apply_override(context.request, context.now)
    if command.actor in _ACTORS_OF_MESH:
        return context.to_mesh(_ACTORS_OF_MESH[command.actor])
    raise LocalError("unknown-command", f"only the control socket answers {command.name}")


@handles(NEW_MESH)
def _create_mesh(context: CommandContext, arguments: NewMeshRequest) -> list[Outbox]:
    if context.factory.config.is_client:
        message = "this node is a client, so others could not connect to it to join its mesh"
        raise LocalError("client-founds", message, "create the mesh on a peer, then join it from this node")
    assert context.factory.keys is not None, "requests wait until the state folder is read"
    context.meshes.create(arguments["name"], context.factory.keys, context.request.request_id)
    return []


@handles(JOIN_MESH)
def _join_mesh(context: CommandContext, arguments: JoinMeshRequest) -> list[Outbox]:
    if problem := context.duplicates.foreign_state():
        raise LocalError(problem.code, problem.message, problem.hint)
    token = read_token(arguments["token"], arguments.get("given_at", ""))
    entry = context.meshes.get(token.mesh)
    if entry is not None and (entry.is_ending or entry.is_configured_join):
        context.defer(context.request)  # Until the mesh has stopped, or the automatic join has ended.
    elif entry is not None and entry.progress is MeshProgress.STARTED:
        return context.to_mesh(mesh=token.mesh)  # Already joined, so the running Mesh actor decides on the token.
    elif entry is None and not context.dormant.make_way(token.mesh, context.now):
        context.defer(context.request)
    else:
        context.meshes.join(token, context.request.request_id)
        if dormant := context.meshes.dormant.get(token.mesh):
            return [m.RejoinBegun(token.mesh, dormant.dormancy)]
    return []


@handles(DORMANT_MESHES)
def _list_dormant_meshes(context: CommandContext, arguments: NoArguments) -> list[Outbox]:
    rows = [DormantMesh(name=each.name, id=each.mesh, until=each.dormancy.until) for each in context.dormant.listed()]
    return [m.Reply(context.request.request_id, DormantMeshList(meshes=rows))]


@handles(REMOVAL_LOSSES)
def _list_losses(context: CommandContext, arguments: LossesRequest) -> list[Outbox]:
    is_about_leaving = not arguments.get("node")
    if is_about_leaving and context.dormant.find(arguments["mesh"]) is not None:
        return [m.Reply(context.request.request_id, Losses(losses=[], stale=[]))]
    return context.to_mesh()


@handles(LEAVE_MESH)
def _leave_mesh(context: CommandContext, arguments: LeaveRequest) -> list[Outbox]:
    """The reply is sent later, when the mesh's actors have stopped and its state is deleted."""
    if dormant := context.dormant.find(arguments["mesh"]):
        context.dormant.leave(dormant, context.request.request_id)
        return []
    entry = context.meshes.find_running(arguments["mesh"])
    entry.add_request(context.request.request_id)
    context.configured_join.on_leave_requested(entry.stored.id)
    context.supervisor.tell((ActorKind.MESH, entry.stored.id), context.request)
    return []


@handles(RECOVER)
def _recover(context: CommandContext, arguments: RecoverRequest) -> list[Outbox]:
    if dormant := context.dormant.find(arguments["mesh"]):
        return context.dormant.forward(dormant, context.request)
    return context.to_mesh()


@handles(RULES_APPLY)
def _apply_rules(context: CommandContext, arguments: ApplyRulesRequest) -> list[Outbox]:
    """Access rules may name other meshes, which the actors of one mesh do not know."""
    return context.to_mesh(meshes=context.meshes.names())


@handles(DEVICE_HOST)
def _describe_host_for_device(context: CommandContext, arguments: PeerHostRequest) -> list[Outbox]:
    """Reply with this host's addresses and DNS setup, for the WireGuard file of a device."""
    mesh = context.meshes.find_running(arguments["mesh"]).stored
    services = context.devices.services(mesh)
    host = read_peer_host(context.factory.config, services.forwards_ipv6, context.devices.offers_exit(mesh))
    if "device" in arguments and services.ready is not None:
        host["is_ready"] = any(str(each.network_address) == arguments["device"] for each in services.ready)
    return [m.Reply(context.request.request_id, without_lan(host) if arguments.get("remote") else host)]


@handles(RENEW_DEVICE)
@handles(ADD_DEVICE)
def _add_device(context: CommandContext, arguments: AddDeviceRequest) -> list[Outbox]:
    mesh = context.meshes.find_running(arguments["mesh"]).stored
    context.devices.check_new_device(mesh, arguments.get("exit", False), arguments.get("remote", False))
    return context.to_mesh()


@handles(names.ADD_NAME)
@handles(names.ADD_SERVICE_ADDRESS)
@handles(names.CHECK_NAME)
@handles(names.FORWARD_DOMAIN)
@handles(names.REMOVE_NAME)
@handles(SETUP_PLAN)
def _change_dns_records(context: CommandContext, arguments: InMesh) -> list[Outbox]:
    config = context.factory.config
    zones = tuple(mesh_zones(config, context.meshes.names()))
    request = replace(context.request, dns_zone=config.dns_zone, mesh_zones=zones)
    return replace(context, request=request).to_mesh()


@handles(names.ACCEPT_DOMAIN)
def _accept_domain(context: CommandContext, arguments: names.AcceptDomainRequest) -> list[Outbox]:
    mesh = context.meshes.find_running(arguments["mesh"]).stored.id
    domain = parse_domain(arguments["domain"])
    return accept_domain(context.reloading, context.request.request_id, domain, mesh, context.now)


@handles(names.DECLINE_DOMAIN)
def _decline_domain(context: CommandContext, arguments: names.DomainArguments) -> list[Outbox]:
    return decline_domain(context.reloading, context.request.request_id, parse_domain(arguments["domain"]), context.now)


@handles(BRIDGE)
def _switch_bridge(context: CommandContext, arguments: BridgeRequest) -> list[Outbox]:
    return switch_bridge(context.reloading, context.request.request_id, arguments, context.now)


@handles(NOTIFY_ADD)
def _add_webhook(context: CommandContext, arguments: AddWebhookRequest) -> list[Outbox]:
    mesh = context.meshes.find_running(arguments["mesh"]).stored.id
    context.alerts.start()
    return context.alerts.forward(context.request, [mesh])


@handles(NOTIFY_OFF)
def _remove_webhook(context: CommandContext, arguments: InMesh) -> list[Outbox]:
    mesh = context.meshes.find_running(arguments["mesh"]).stored.id
    if not context.alerts.is_needed:
        return [m.Reply(context.request.request_id, {"changed": False})]
    return context.alerts.forward(context.request, [mesh])


@handles(NOTIFY_LIST)
def _list_webhooks(context: CommandContext, arguments: InAnyMesh) -> list[Outbox]:
    if name := arguments.get("mesh"):
        entries = [context.meshes.find_running(name)]
    else:
        entries = [entry for entry in context.meshes.values() if entry.is_member]
    if not context.alerts.is_needed:
        return [m.Reply(context.request.request_id, {"webhooks": []})]
    entries.sort(key=lambda entry: entry.stored.name)
    return context.alerts.forward(context.request, [entry.stored.id for entry in entries])


@handles(RELOAD)
def _reload(context: CommandContext, arguments: NoArguments) -> list[Outbox]:
    return context.reloading.reload(context.request.request_id, context.now)


@handles(BACKUP)
def _back_up(context: CommandContext, arguments: NoArguments) -> list[Outbox]:
    return context.to_store(m.TakeBackup(context.request.request_id, context.factory.config.runtime_dir))


@handles(BACKUP_WRITTEN)
def _note_backup(context: CommandContext, arguments: BackupWrittenRequest) -> list[Outbox]:
    known = tuple(mesh for mesh in arguments.get("meshes", ()) if mesh in context.meshes)
    return context.to_store(m.NoteBackup(context.request.request_id, known))


@handles(ROOT_EXPORTED)
def _note_root_key_export(context: CommandContext, arguments: InMesh) -> list[Outbox]:
    mesh = context.meshes.find_running(arguments["mesh"]).stored.id
    return context.to_store(m.NoteExport(context.request.request_id, mesh))
