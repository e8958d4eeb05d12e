"""Defines the script verbs that send a command to a daemon, such as `join` and `evict`.
Each class is one verb, and its docstring appears in the JSON schema (see `actions.py`)."""

from dataclasses import dataclass
from typing import Annotated

from scenarios.script.selectors import EVERYONE, Selection
from scenarios.script.values import AT_ONCE, FIRST_MESH, Count, EventName, Every, Hosts, Mesh, Seconds
from scenarios.script.verb import Category, Command, VisibleChange

AN_HOUR = Seconds(3600.0)
FOUNDER = Selection(())


@dataclass(frozen=True, slots=True)
class Join(Command):
    """These hosts join a mesh. Its founder invites them with one token that has as many uses."""

    hosts: Hosts
    mesh: Mesh = FIRST_MESH
    every: Every = AT_ONCE

    category = Category.REPAIR
    visible_change = VisibleChange.MEMBERSHIP


@dataclass(frozen=True, slots=True)
class Leave(Command):
    """These hosts leave a mesh."""

    hosts: Hosts
    mesh: Mesh = FIRST_MESH
    every: Every = AT_ONCE

    visible_change = VisibleChange.MEMBERSHIP


@dataclass(frozen=True, slots=True)
class Invite(Command):
    """The founder makes a token. Later `join`s of this mesh use it."""

    uses: Annotated[Count, "how many hosts can use it"]
    mesh: Mesh = FIRST_MESH
    expires: Annotated[Seconds, "after this time it is refused"] = AN_HOUR
    ephemeral: Annotated[bool, "whether its users leave at `stop` and `restart`, and are hidden when dead"] = False


@dataclass(frozen=True, slots=True)
class Evict(Command):
    """The founder, who is an admin, evicts these hosts."""

    hosts: Hosts
    mesh: Mesh = FIRST_MESH

    category = Category.FAULT
    visible_change = VisibleChange.MEMBERSHIP


@dataclass(frozen=True, slots=True)
class MakeAdmin(Command):
    """The founder makes these hosts admins."""

    hosts: Hosts
    mesh: Mesh = FIRST_MESH


@dataclass(frozen=True, slots=True)
class Recover(Command):
    """A member evicts the founder with the recovery code, undoes its changes, and readmits all that it has evicted. In
    later events, this member is the founder."""

    hosts: Annotated[Selection, "the member, which may have been evicted"]
    since: Annotated[EventName, "the first event to undo; the changes of the 4 s before it may be undone, too"]
    mesh: Mesh = FIRST_MESH

    category = Category.REPAIR


@dataclass(frozen=True, slots=True)
class Rules(Command):
    """An admin gives a mesh rules that allow everything, or nothing."""

    allow: Annotated[bool, "whether they allow everything"]
    mesh: Mesh = FIRST_MESH
    hosts: Annotated[Selection, "the admin; by default the founder"] = FOUNDER
    only: Annotated[Selection, "the hosts that are allowed everything; the others may only answer"] = EVERYONE

    def mistake(self) -> tuple[str, str] | None:
        if self.only != EVERYONE and not self.allow:
            return "allows nothing, also to the hosts under `only`", "allow: yes"
        return None


@dataclass(frozen=True, slots=True)
class Serve(Command):
    """The founder makes these hosts the providers of the script's one service address, in place of earlier ones."""

    hosts: Hosts
    mesh: Mesh = FIRST_MESH
