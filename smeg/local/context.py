"""The state that all behaviours of this node in one mesh share, and the base class of a behaviour."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from random import Random

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import Entropy, node_key
from smeg.documents.verifier import Verifier
from smeg.errors import Problem
from smeg.local.authority import Authority
from smeg.local.changes import Committer
from smeg.local.directory import MemberDirectory
from smeg.local.lifecycle import Lifecycle
from smeg.local.publisher import Publisher
from smeg.local.setting_signer import SettingSigner
from smeg.local.startup import Keys
from smeg.model.devices.static_clients import StaticClient
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.enforced_rules import SETTING as RULES
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.schedule import Schedule


class MeshContext:
    def __init__(
        self,
        stored: StoredMesh,
        keys: Keys,
        verifier: Verifier,
        random: Random,
        entropy: Entropy,
        wall: Callable[[], int],
    ) -> None:
        self.mesh = stored.id
        self.keys = keys
        self.verifier = verifier
        self.random = random
        self.entropy = entropy
        self.wall = wall
        """Returns seconds since 1970."""
        self.lifecycle = Lifecycle()
        self.directory = MemberDirectory(node_key(keys.identity), stored.id, stored.name)
        self.authority = Authority(stored, verifier, entropy, wall, keys.identity)
        self.settings = SettingSigner(stored.id, self.authority, self.directory, wall)
        self.settings.continue_above(RULES, stored.manifest.rules_version)
        self.committer = Committer(stored)
        self.publisher = Publisher(self.directory, keys.identity, self.committer)
        self.backup_devices: tuple[StaticClient, ...] = ()
        """The devices of other peers for which this node is the spare. `devices/served_devices.py` sets it."""
        self.waiting_requests: deque[m.Request] = deque()
        """The commands that wait for their turn (`smeg/control_protocol.py`)."""

    def has_pending_change(self, now: float) -> bool:
        """Whether the directory is about to show a change of this node that commands have to see."""
        return self.committer.blocks_commands or self.publisher.is_about_to_sign_annexes(now)

    @property
    def facts(self) -> MeshFacts:
        """The facts at this moment, even if the clock has just jumped."""
        return self.directory.facts.at(self.wall())


class Behaviour:
    """Something that this node does without being asked. `behaviours` lists them all."""

    def update(self, message: Message, now: float) -> None:
        """Called for each snapshot from another actor, also before this node is a member. The directory has it
        already."""

    def act(self, schedule: Schedule) -> list[Message]:
        """Do what is due. Returns the messages to send. A `SmegError` becomes a problem (`unasked_work`)."""
        return []

    def problems(self) -> Iterable[Problem]:
        """All problems that this behaviour has now."""
        return ()
