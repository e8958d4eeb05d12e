"""All messages between actors, as immutable values.

A message that describes a state is a complete snapshot with a version. So a lost or repeated one does no harm, and the
newest counts. `mesh` is always a mesh id. Times are monotonic seconds, sizes are bytes. `actors/wiring.py` has the
table of which actors get which messages. This module collects them, so that `m.Tick` finds any of them.
"""

# ruff: noqa: F403
from smeg.messages.configuration import *
from smeg.messages.device import *
from smeg.messages.gossip import *
from smeg.messages.life import *
from smeg.messages.liveness import *
from smeg.messages.membership import *
from smeg.messages.paths import *
from smeg.messages.people import *
from smeg.messages.routing import *
from smeg.messages.store import *
