"""Carries out the commands that a user gives to this node in one mesh.

The function of a command is marked as `command_handlers.py` describes. It returns a `Change`, which `committer` writes,
publishes and answers.

Commands take turns. A command begins only when all earlier changes of this node are on disk and in the directory, or
have failed. So its function can read something and sign a new version of it, and needs no guard of its own.

A turn never includes waiting for another machine. `grant` is over when this node offers the new certificate, and
`rotate-key` when it asks for one. `test-ports` is answered later, outside its turn. Only `leave-mesh` may wait
for members, and the commands behind it would be refused anyway.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.commands.catalogue import find
from smeg.commands.meshes import JOIN_MESH, LEAVE_MESH, TEST_PORTS
from smeg.core import Message
from smeg.errors import LocalError
from smeg.local.admin import admins, evicting, invitations, ipv4_setting
from smeg.local.behaviours import Behaviours
from smeg.local.command_handlers import handler_for
from smeg.local.joining import join_again
from smeg.schedule import Schedule

HANDLER_MODULES = (admins, evicting, invitations, ipv4_setting)
"""The modules with such functions that no behaviour imports."""
MAX_WAITING = 256
"""Requests that wait for their turn."""


class CommandQueue:
    """Carries out the requests of users in the order of their arrival."""

    def __init__(self, behaviours: Behaviours) -> None:
        self._behaviours = behaviours
        self._context = behaviours.context
        self._waiting = behaviours.context.waiting_requests

    def add(self, request: m.Request) -> list[Message]:
        if len(self._waiting) >= MAX_WAITING:
            error = LocalError("busy", "too many commands are waiting for the disk", "try again in a moment")
            return [m.Reply(request.ticket, problem=error.problem)]
        self._waiting.append(request)
        return []

    def is_next_due(self, schedule: Schedule) -> bool:
        """Whether it is the turn of a request. A node that is not active refuses requests without delay."""
        context = self._context
        if not self._waiting or (context.lifecycle.active and self._has_to_wait(self._waiting[0], schedule)):
            return False
        # This makes the core act once more after the request.
        return schedule.is_due(schedule.now)

    def _has_to_wait(self, request: m.Request, schedule: Schedule) -> bool:
        if self._context.has_pending_change(schedule.now):
            return True
        return request.command == LEAVE_MESH.name and self._behaviours.leaving.has_to_wait(schedule)

    def run_next(self, now: float) -> list[Message]:
        request = self._waiting.popleft()
        try:
            return self._run(request, now)
        except LocalError as error:
            return [m.Reply(request.ticket, problem=error.problem)]

    def _run(self, request: m.Request, now: float) -> list[Message]:
        lifecycle, committer = self._context.lifecycle, self._context.committer
        if not lifecycle.active:
            raise LocalError("mesh-not-ready", f"{committer.stored.name} is {lifecycle.state.value}", "try again soon")
        command = find(request.command, request.arguments)
        if "documents" in command.requires and self._context.directory.is_catching_up:
            message = f"this node is still receiving the documents of {committer.stored.name}"
            raise LocalError("mesh-not-ready", message, "try again in a few seconds")
        node = self._behaviours
        # These two commands talk to other members, and send their own replies.
        if command is TEST_PORTS:
            return node.role.test_ports(request, now)
        if command is JOIN_MESH:
            return join_again(node.context, node.role, node.alarms, node.contacts, request)
        function = handler_for(command, node.context, node.with_commands)
        committer.commit(function(request.arguments), request.ticket)
        return []
