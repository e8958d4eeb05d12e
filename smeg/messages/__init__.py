"""Declares all messages between actors, as immutable values.

`mesh` is always a mesh id. Times are monotonic seconds, sizes are bytes.

A new message needs a `@final` class in one of the modules below, and a place in the mailboxes of its sender and its
receivers (`actors/runtime/mailbox.py`). This module re-exports all classes, so that callers can write `m.Tick`.
"""

# ruff: noqa: F403, F405
from smeg.messages.configuration import *
from smeg.messages.control import *
from smeg.messages.gossip import *
from smeg.messages.host import *
from smeg.messages.interface import *
from smeg.messages.lifecycle import *
from smeg.messages.liveness import *
from smeg.messages.load import *
from smeg.messages.membership import *
from smeg.messages.paths import *
from smeg.messages.relay_choice import *
from smeg.messages.relaying import *
from smeg.messages.routing import *
from smeg.messages.store import *

ZoneUpdate = DomainsAccepted | FactsChanged | LivenessChanged | MeshStarted | MeshStopped | RoutesChanged
"""The messages from which an actor keeps its copy of the meshes' DNS zone."""
