"""Implements the REST operation that announces a DNS-SD service of this node."""

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.commands.declaration import Http
from smeg.commands.profile import SET_SERVICE, ChangedProfile, OwnService
from smeg.commands.values import InMesh

router = APIRouter()


class ServiceRequest(InMesh, OwnService):
    """The service's fields at the top level, because `name` is a path parameter."""


@operation(router, Http("PUT /meshes/{mesh}/services/{name}"))
def set_service(daemon: Daemon, arguments: ServiceRequest) -> ChangedProfile:
    """Announce a service of this node. An earlier announcement of it is replaced."""
    protocol = arguments.get("protocol", "tcp")
    text = arguments.get("text", [])
    service = OwnService(name=arguments["name"].lower(), port=arguments["port"], protocol=protocol, text=text)
    return daemon.ask(SET_SERVICE({"mesh": arguments["mesh"], "service": service}))
