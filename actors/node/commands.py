"""The commands that Node carries out, and how it passes the others on. This is a part of `Node`."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec import Struct

from actors.node.configured_join import ConfiguredJoin
from actors.node.device_support import DeviceSupport
from actors.node.factory import ActorFactory
from actors.node.mesh_entry import MeshProgress
from actors.node.meshes import Meshes
from actors.node.reloading import ReloadHandler
from actors.node.supervision import Supervisor
from actors.runtimes.address import ActorKind
from smeg import messages as m
from smeg.commands import names
from smeg.commands.admins import ROOT_EXPORTED
from smeg.commands.catalogue import find
from smeg.commands.checking import validate_arguments
from smeg.commands.declaration import A, Command
from smeg.commands.devices import ADD_DEVICE, DEVICE_HOST, RENEW_DEVICE, AddDeviceRequest
from smeg.commands.meshes import JOIN_MESH, LEAVE_MESH, NEW_MESH, JoinMeshRequest, NewMeshRequest
from smeg.commands.node import BACKUP, BACKUP_WRITTEN, RELOAD, BackupWrittenRequest
from smeg.commands.rules import RULES_APPLY, ApplyRulesRequest
from smeg.commands.values import InMesh, NoArguments
from smeg.config.accepted_domains import checked_domain, mesh_zones
from smeg.core import Message
from smeg.documents.tokens import read_token
from smeg.edges.device_host import read_peer_host
from smeg.errors import LocalError, Problem
from smeg.replacing import replace

_NO_STORE = Problem("interrupted", "the state folder cannot be used at the moment", "see `smeg-cli status`")
_ACTORS_OF_MESH = {"mesh": ActorKind.MESH, "membership": ActorKind.MEMBERSHIP, "paths": ActorKind.PATHS}


class CommandContext(Struct, frozen=True):
    """A request, with the parts of Node that it may need."""

    request: m.Request
    now: float
    factory: ActorFactory
    supervisor: Supervisor
    meshes: Meshes
    reloading: ReloadHandler
    configured_join: ConfiguredJoin
    devices: DeviceSupport
    defer: Callable[[m.Request], None]
    """Has a request carried out again later."""

    def to_mesh(self, kind: ActorKind = ActorKind.MESH, **more: object) -> list[Message]:
        """Pass the request on to an actor of its mesh, with `more` arguments. Raises `LocalError`."""
        request = replace(self.request, arguments={**self.request.arguments, **more})
        entry = self.meshes.find_running(request.arguments["mesh"])
        return self.supervisor.forward((kind, entry.stored.id), request, entry.interrupted)

    def to_store(self, message: Message) -> list[Message]:
        return self.supervisor.forward((ActorKind.STORE, ""), message, _NO_STORE)


Handler = Callable[[CommandContext, A], list[Message]]
HANDLERS: dict[Command[Any, Any], Handler[Any]] = {}


def handles(command: Command[A, Any]) -> Callable[[Handler[A]], Handler[A]]:
    """Marks the function of a command that Node answers, or has to prepare for another actor. It gets the checked
    arguments, and returns the messages to send, or raises `LocalError`."""

    def register(function: Handler[A]) -> Handler[A]:
        HANDLERS[command] = function
        return function

    return register


def dispatch(task: CommandContext) -> list[Message]:
    """Raises `LocalError`."""
    command = find(task.request.command, task.request.arguments)
    task = replace(task, request=replace(task.request, arguments=validate_arguments(command, task.request.arguments)))
    if command in HANDLERS:
        return HANDLERS[command](task, task.request.arguments)
    if command.actor == "host":
        return task.reloading.switch(task.request, task.now)
    if command.actor in _ACTORS_OF_MESH:
        return task.to_mesh(_ACTORS_OF_MESH[command.actor])
    raise LocalError("unknown-command", f"only the control socket answers {command.name}")


@handles(NEW_MESH)
def _create_mesh(task: CommandContext, arguments: NewMeshRequest) -> list[Message]:
    if task.factory.config.is_client:
        message = "this node is a client, so others could not connect to it to join its mesh"
        raise LocalError("client-founds", message, "create the mesh on a peer, then join it from this node")
    assert task.factory.keys is not None, "requests wait until the state folder is read"
    task.meshes.create(arguments["name"], task.factory.keys, task.request.ticket)
    return []


@handles(JOIN_MESH)
def _join_mesh(task: CommandContext, arguments: JoinMeshRequest) -> list[Message]:
    token = read_token(arguments["token"], arguments.get("given_at", ""))
    entry = task.meshes.get(token.mesh)
    if entry is not None and (entry.is_ending or entry.is_joining_unasked):
        task.defer(task.request)
    elif entry is not None and entry.progress is MeshProgress.HAS_WORKED:
        return task.to_mesh(mesh=token.mesh)
    else:
        task.meshes.join(token, task.request.ticket)
    return []


@handles(LEAVE_MESH)
def _leave_mesh(task: CommandContext, arguments: InMesh) -> list[Message]:
    """The answer is sent after the actors have ended, when the mesh is deleted."""
    entry = task.meshes.find_running(arguments["mesh"])
    entry.add_request(task.request.ticket)
    task.configured_join.leaving(entry.stored.id)
    task.supervisor.tell((ActorKind.MESH, entry.stored.id), task.request)
    return []


@handles(RULES_APPLY)
def _apply_rules(task: CommandContext, arguments: ApplyRulesRequest) -> list[Message]:
    """The rules may name other meshes, which the actors of one mesh do not know."""
    return task.to_mesh(meshes=task.meshes.names())


@handles(DEVICE_HOST)
def _device_host(task: CommandContext, arguments: InMesh) -> list[Message]:
    mesh = task.meshes.find_running(arguments["mesh"]).stored
    host = read_peer_host(task.factory.config, mesh, task.devices.host_for(mesh).forwards_ipv6)
    return [m.Reply(task.request.ticket, host)]


@handles(RENEW_DEVICE)
@handles(ADD_DEVICE)
def _add_device(task: CommandContext, arguments: AddDeviceRequest) -> list[Message]:
    mesh = task.meshes.find_running(arguments["mesh"]).stored
    task.devices.check(mesh, arguments.get("exit", False))
    return task.to_mesh()


def _change_names(task: CommandContext, arguments: InMesh) -> list[Message]:
    config = task.factory.config
    return task.to_mesh(zone=config.dns_zone, mesh_zones=mesh_zones(config, task.meshes.names()))


HANDLERS.update(dict.fromkeys((names.ADD_NAME, names.FORWARD_DOMAIN, names.REMOVE_NAME), _change_names))


@handles(names.ACCEPT_DOMAIN)
def _accept_domain(task: CommandContext, arguments: names.AcceptDomainRequest) -> list[Message]:
    mesh = task.meshes.find_running(arguments["mesh"]).stored.id
    return task.reloading.accept(task.request.ticket, checked_domain(arguments["domain"]), mesh, task.now)


@handles(names.DECLINE_DOMAIN)
def _decline_domain(task: CommandContext, arguments: names.DomainArguments) -> list[Message]:
    return task.reloading.decline(task.request.ticket, checked_domain(arguments["domain"]), task.now)


@handles(RELOAD)
def _reload(task: CommandContext, arguments: NoArguments) -> list[Message]:
    return task.reloading.reload(task.request.ticket, task.now)


@handles(BACKUP)
def _back_up(task: CommandContext, arguments: NoArguments) -> list[Message]:
    return task.to_store(m.TakeBackup(task.request.ticket))


@handles(BACKUP_WRITTEN)
def _note_backup(task: CommandContext, arguments: BackupWrittenRequest) -> list[Message]:
    known = tuple(mesh for mesh in arguments.get("meshes", ()) if mesh in task.meshes)
    return task.to_store(m.NoteBackup(task.request.ticket, known))


@handles(ROOT_EXPORTED)
def _note_export(task: CommandContext, arguments: InMesh) -> list[Message]:
    return task.to_store(m.NoteExport(task.request.ticket, task.meshes.find_running(arguments["mesh"]).stored.id))
