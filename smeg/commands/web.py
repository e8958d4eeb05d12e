"""Defines the responses of the REST operations behind `smeg-cli web`, which smeg-api handles without the daemon.

A one-time link signs in one browser to the web UI. The released JSON and schema names call that session a sign-in.
"""

from typing import TypedDict

from smeg.commands.values import Changed, MeshName

API_PORT = 51880


class WebLink(Changed):
    mesh: MeshName
    link: str
    """A secret, which signs in one browser."""
    seconds: int
    """How long the link works."""
    closed_for: list[str]
    """The members and devices for which the access rules block the web UI's port."""
    unchecked: int
    """The number of members and devices for which the rules were not checked, because the mesh is large."""


class SignInRow(TypedDict):
    id: str
    name: str
    """The name of the member or device. While the daemon does not answer, it may be a former name."""
    address: str
    """The only address from which the sign-in works."""
    created: int
    """When the browser signed in, in seconds since 1970."""
    expires: int
    """When the sign-in expires, in seconds since 1970."""


class WebState(TypedDict):
    pages: list[str]
    """The URLs at which the web UI is served in meshes now."""
    sign_ins: list[SignInRow]


class NewSignIn(Changed):
    token: str
    """A secret for the header `Authorization: Bearer`."""
    expires: int
    """When the token expires, in seconds since 1970."""


class EndedSignIns(Changed):  # The response to turning the web UI off, or to signing out.
    ended: list[SignInRow]


class RemovedSignIns(EndedSignIns):  # The response to revoking the sign-ins of one member or device.
    unchecked: list[SignInRow]
    """The remaining sign-ins whose machines the daemon could not name. They may belong to the same machine."""
