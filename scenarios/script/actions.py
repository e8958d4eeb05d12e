"""The verbs of a script: everything that can be done to hosts and to the network between them.

Each verb is one class, `PowerOff` for `power-off`. Its docstring is its description in the schema for editors, and its
fields are the fields of the verb. The value of the first field can be written alone: `kill: leader`.

To add a verb:

1. Add its class here, to `Action`, and to the groups below `Action` that it belongs to.
2. Carry it out in `simulated/actions.py` and `real/actions.py`, or in `playing/mesh_commands.py` if it is a command to
   a daemon. If it changes which hosts run or reach each other, tell `playing/truth.py`.
3. Add its row to `docs/scenarios.md`, a script to `library/`, and an entry to `FAULTS` in `searching/drawn_faults.py`.
4. Run `python -m tests.scenarios.schema >docs/scenario.schema.json`.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

from scenarios.script.selectors import EVERYONE, Selection
from scenarios.script.values import FIRST, Count, Factor, Mesh, Offset, Seconds, Share, Sides, by_word

Hosts = Annotated[Selection, "which hosts"]
Every = Annotated[Seconds, "the time between one host and the next; 0 is all at once"]
Lasts = Annotated[Seconds, "how long it lasts; 0 is until another event ends it"]
LastsAlone = Annotated[Seconds, "how long it lasts; 0 is to the end of the run"]
FOREVER = Seconds(0.0)
AT_ONCE = Seconds(0.0)
AWAY, AN_HOUR, BETWEEN_PACKETS = Seconds(1.0), Seconds(3600.0), Seconds(0.5)
FLAP_DOWN, FLAP_UP = Seconds(2.0), Seconds(5.0)
FOUNDER = Selection(())
NO_JUMP, NO_DRIFT = Offset(0.0), Factor(1.0)


@dataclass(frozen=True, slots=True)
class OfHosts:
    """The fields of verbs that only name their hosts."""

    hosts: Hosts
    every: Every = AT_ONCE


class Start(OfHosts):
    """Starts the daemon with the disk that it had. A host that is off is switched on first."""


class Stop(OfHosts):
    """Stops the daemon as a service manager does: it removes its interfaces. A paused daemon does so when it is
    resumed."""


class Kill(OfHosts):
    """Kills the daemon like `kill -9`. Its host stays up, resets connections and refuses new ones. Its tunnels stay."""


class PowerOff(OfHosts):
    """The host loses power without warning. Its disk stays."""


@dataclass(frozen=True, slots=True)
class Pause:
    """Stops the daemon like SIGSTOP. Messages to it wait."""

    hosts: Hosts
    lasts: Lasts = FOREVER
    every: Every = AT_ONCE


class Resume(OfHosts):
    """Lets a paused daemon go on, like SIGCONT."""


@dataclass(frozen=True, slots=True)
class Restart:
    """Stops the daemon as `stop` does, then starts it again."""

    hosts: Hosts
    every: Every = AT_ONCE
    away: Annotated[Seconds, "how long it is down in between"] = AWAY


@dataclass(frozen=True, slots=True)
class Partition:
    """Hosts on different sides cannot reach each other. Hosts on no side can reach only each other."""

    sides: Annotated[Sides, "two or more lists of hosts"]


@dataclass(frozen=True, slots=True)
class Heal:
    """Ends `partition`, `isolate` and `block`."""

    hosts: Annotated[Selection, "which hosts; only everyone is possible"] = EVERYONE


@dataclass(frozen=True, slots=True)
class Isolate:
    """Cuts one direction: nothing that these hosts send arrives, but they receive everything; or the opposite."""

    hosts: Hosts
    receiving: Annotated[bool, "yes for the opposite: they receive nothing, but what they send arrives"] = False


@dataclass(frozen=True, slots=True)
class Block:
    """Blocks everything between these hosts and others, or only UDP, which WireGuard uses. `heal` ends it."""

    hosts: Hosts
    to: Annotated[Selection, "on the other side"] = EVERYONE
    only_udp: Annotated[bool, "whether all else gets through"] = False


@dataclass(frozen=True, slots=True)
class Loss:
    """Loses this share of all messages. 0 % ends it."""

    share: Annotated[Share, "of the messages"]
    hosts: Annotated[Selection, "whose links, both ways"] = EVERYONE
    lasts: Lasts = FOREVER


@dataclass(frozen=True, slots=True)
class Delay:
    """Delays each message. 0 ends it."""

    by: Annotated[Seconds, "how much, in each direction"]
    hosts: Annotated[Selection, "whose links, both ways"] = EVERYONE
    lasts: Lasts = FOREVER


@dataclass(frozen=True, slots=True)
class Duplicate:
    """Delivers this share of all messages twice. 0 % ends it."""

    share: Annotated[Share, "of the messages"]
    lasts: Lasts = FOREVER


@dataclass(frozen=True, slots=True)
class Reorder:
    """Makes this share of all messages up to twenty times as slow, so that later ones overtake them. 0 % ends it."""

    share: Annotated[Share, "of the messages"]
    lasts: Lasts = FOREVER


@dataclass(frozen=True, slots=True)
class Flap:
    """Takes the link down and up again and again."""

    hosts: Hosts
    lasts: Annotated[Seconds, "how long this goes on; afterwards the link is up"]
    down: Annotated[Seconds, "how long it is down each time"] = FLAP_DOWN
    up: Annotated[Seconds, "how long it is up each time"] = FLAP_UP


class Roam(OfHosts):
    """Gives the host another address. Its connections are lost. A peer announces its new address at once."""


class NatRebind(OfHosts):
    """The NATs of these hosts (in groups with `nat: yes`) forget all mappings. Nothing reaches a host until it has sent
    something."""


@dataclass(frozen=True, slots=True)
class Clock:
    """Makes the clocks of the host wrong: the wall clock jumps, and the monotonic clock runs at another speed."""

    hosts: Hosts
    jump: Annotated[Offset, "by how much the wall clock jumps"] = NO_JUMP
    drift: Annotated[Factor, "how many seconds the monotonic clock counts in a second"] = NO_DRIFT


@dataclass(frozen=True, slots=True)
class DiskFull:
    """The disk refuses every write."""

    hosts: Hosts
    lasts: LastsAlone = FOREVER


@dataclass(frozen=True, slots=True)
class CorruptState:
    """Makes the database on the disk unreadable. The keys stay. The daemon notices at its next start."""

    hosts: Hosts


@dataclass(frozen=True, slots=True)
class CopyState:
    """Gives these hosts, whose daemons are down, a copy of another host's state directory and configuration, like a
    cloned virtual machine: the same keys, name and meshes at another address."""

    hosts: Hosts
    of: Annotated[Selection, "the host to copy from"]


@dataclass(frozen=True, slots=True)
class Join:
    """These hosts join a mesh. Its founder invites them with one token that has as many uses."""

    hosts: Hosts
    mesh: Mesh = FIRST
    every: Every = AT_ONCE


@dataclass(frozen=True, slots=True)
class Leave:
    """These hosts leave a mesh."""

    hosts: Hosts
    mesh: Mesh = FIRST
    every: Every = AT_ONCE


@dataclass(frozen=True, slots=True)
class Invite:
    """The founder makes a token. Later `join`s of this mesh use it."""

    uses: Annotated[Count, "how many hosts can use it"]
    mesh: Mesh = FIRST
    expires: Annotated[Seconds, "after this time it is refused"] = AN_HOUR


@dataclass(frozen=True, slots=True)
class Evict:
    """The founder, who is an admin, evicts these hosts."""

    hosts: Hosts
    mesh: Mesh = FIRST


@dataclass(frozen=True, slots=True)
class MakeAdmin:
    """The founder makes these hosts admins."""

    hosts: Hosts
    mesh: Mesh = FIRST


@dataclass(frozen=True, slots=True)
class Rules:
    """An admin gives a mesh rules that allow everything, or nothing."""

    allow: Annotated[bool, "whether they allow everything"]
    mesh: Mesh = FIRST
    hosts: Annotated[Selection, "the admin; by default the founder"] = FOUNDER


@dataclass(frozen=True, slots=True)
class Advertise:
    """The probe of these hosts succeeds again, so they advertise what is behind them (`advertises` of their group)."""

    hosts: Hosts


@dataclass(frozen=True, slots=True)
class Withdraw:
    """The probe of these hosts fails, so they withdraw what is behind them."""

    hosts: Hosts


@dataclass(frozen=True, slots=True)
class Traffic:
    """Sends packets from these hosts to others at regular intervals, for the check `outage`."""

    hosts: Annotated[Selection, "who sends"]
    to: Annotated[Selection, "to whom; if there are many pairs, 100 are drawn"]
    lasts: LastsAlone = FOREVER
    each: Annotated[Seconds, "time between two packets"] = BETWEEN_PACKETS


Action = (
    Start | Stop | Kill | PowerOff | Pause | Resume | Restart | Partition | Heal | Isolate | Block | Loss | Delay
    | Duplicate | Reorder | Flap | Roam | NatRebind | Clock | DiskFull | CorruptState | CopyState | Join | Leave
    | Invite | Evict | MakeAdmin | Rules | Advertise | Withdraw | Traffic
)  # fmt: skip
VERBS: dict[str, type[Action]] = by_word(Action)
WORDS = {kind: word for word, kind in VERBS.items()}
GONE = (Stop, Kill, PowerOff, Pause)
BACK = (Start, Resume, Restart)
"""Actions after which hosts are gone, or back."""
CHANGES_NO_MEMBER = (
    Loss, Delay, Duplicate, Reorder, Roam, NatRebind, DiskFull, CorruptState, CopyState, Invite, Advertise, Withdraw,
    Traffic, MakeAdmin, Rules,
)  # fmt: skip
"""Actions after which no host is gone, back, new or no longer a member. So `known-by-all` has nothing to check."""
ONE_AT_A_TIME = (Pause, Loss, Delay, Duplicate, Reorder, Flap, DiskFull)
"""Faults that can end by themselves. A host has only one of each kind at a time: the last one."""
LASTING = (Partition, Isolate, Pause, Loss, Delay, Duplicate, Reorder, DiskFull, Traffic)
"""Actions that last until they are undone, unless they have `lasts`."""


def only_ends(action: Action) -> bool:
    """Whether an action is not a fault, but only ends earlier faults of its kind: `loss: 0 %`, `delay: 0`."""
    match action:
        case Loss(share=0.0) | Duplicate(share=0.0) | Reorder(share=0.0) | Delay(by=0.0):
            return True
    return False
