"""Collects all verbs of the script language from `host_actions.py`, `network_actions.py` and `mesh_actions.py`.

Each verb is one class, `PowerOff` for `power-off`. Its docstring is its description in the JSON schema, and its fields
are its keys. The value of the first field can be written without a key: `kill: leader`.

To add a verb:

1. Add its class to one of these modules, and here to `Action` and `__all__`. It overrides attributes of `verb.py`.
   `Loss` is an example of a temporary fault.
2. Implement it in `simulated/actions.py` and `real/actions.py`, or for a `Command` in `runner/mesh_commands.py`.
3. Add an example to `docs/internals/scenarios.md`, and a script to `library/`.
4. Run `python -m tests.scenarios.schema >docs/scenario.schema.json`.
"""

from scenarios.script.host_actions import (
    Advertise,
    Clock,
    CopyState,
    CorruptState,
    DiskFull,
    DropOffloaded,
    Kill,
    NatRebind,
    Pause,
    PowerOff,
    Restart,
    Resume,
    Roam,
    Start,
    Stop,
    Throttle,
    Withdraw,
)
from scenarios.script.mesh_actions import Evict, Invite, Join, Leave, MakeAdmin, Recover, Rules, Serve
from scenarios.script.network_actions import (
    Block,
    Delay,
    Duplicate,
    Flap,
    Heal,
    Isolate,
    Loss,
    Partition,
    Reorder,
    Traffic,
)
from scenarios.script.values import classes_by_keyword

__all__ = [
    "Action", "Advertise", "Block", "Clock", "CopyState", "CorruptState", "Delay", "DiskFull", "DropOffloaded",
    "Duplicate", "Evict", "Flap", "Heal", "Invite", "Isolate", "Join", "Kill", "Leave", "Loss", "MakeAdmin",
    "NatRebind", "Partition", "Pause", "PowerOff", "Recover", "Reorder", "Restart", "Resume", "Roam", "Rules", "Serve",
    "Start", "Stop", "Throttle", "Traffic", "Withdraw",
]  # fmt: skip

Action = (
    Start | Stop | Kill | PowerOff | Pause | Resume | Restart | Partition | Heal | Isolate | Block | Loss | Delay
    | Duplicate | Reorder | Flap | Roam | NatRebind | Clock | DiskFull | CorruptState | CopyState | Join | Leave
    | Invite | Evict | MakeAdmin | Recover | Rules | Advertise | Withdraw | Traffic | Throttle | DropOffloaded | Serve
)  # fmt: skip
VERBS: dict[str, type[Action]] = classes_by_keyword(Action)
WORDS = {kind: word for word, kind in VERBS.items()}
