"""Pauses this daemon while another with the same keys takes precedence, as the original of a cloned machine does.

`DuplicateDetector` finds that duplicate with challenges ("greetings"), which a few members reflect to every daemon with
these keys. Paused meshes have no interface and publish nothing, and their state stays on disk. After a minute, a daemon
with a configured token and without admin keys moves its state aside and exits.
`actors/program.py` starts it again, and it joins with new keys.
"""

from actors.node.configured_join import ConfiguredJoin
from actors.node.duplicate_detector import DuplicateDetector, Pause
from actors.node.factory import ActorFactory
from actors.node.machine_adoption import MachineAdoption
from actors.node.mailbox import Inbox, Outbox
from actors.node.mesh_entry import MeshPhase
from actors.node.meshes import Meshes
from actors.node.supervision import Supervisor
from actors.runtime.address import ActorKind
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.errors import Problem, RemoteError
from smeg.model.storage.machine import MachineChange
from smeg.problems.members import DUPLICATE_IDENTITY, STATE_FROM_OTHER_MACHINE
from smeg.util.schedule import Schedule

NEW_MEMBER_AFTER = 60.0
"""Seconds for which the duplicate must keep answering before this daemon becomes a new member."""
MOVE_ASIDE_RETRY = 5.0
"""Seconds until `SetStateAside` is repeated."""


class DuplicateIdentityHandler:
    def __init__(
        self,
        runtime: Runtime,
        factory: ActorFactory,
        supervisor: Supervisor,
        meshes: Meshes,
        configured_join: ConfiguredJoin,
        machine_change: MachineChange | None,
    ) -> None:
        assert factory.keys is not None, "the Store has read the keys"
        self._runtime = runtime
        self._factory = factory
        self._supervisor = supervisor
        self._meshes = meshes
        self._configured_join = configured_join
        self._detector = DuplicateDetector(factory.keys, runtime.random("twins"), runtime.now())
        self._adoption = MachineAdoption(machine_change, runtime.now())
        self._has_disconnected = False
        self._move_aside_at = 0.0

    def handle(self, message: Inbox, now: float) -> list[Outbox]:
        match message:
            case m.DuplicateCheckContacts():
                self._detector.set_reflectors(message)
            case m.LinkRestored(mesh):
                self._detector.link_restored(mesh)
            case m.MeshStopped(mesh):
                self._detector.mesh_stopped(mesh)
            case m.Received():
                try:
                    return self._detector.receive(message, now)
                except RemoteError as error:
                    self._runtime.log("debug", "greeting dropped", problem=str(error.problem))
        return []

    def act(self, schedule: Schedule) -> list[Outbox]:
        self._detector.is_on_other_machine = self._adoption.original_host is not None
        out = self._detector.act(schedule)
        pause = self._detector.pause
        out += self._adoption.act(schedule, pause is not None or self._detector.duplicate_has_just_paused)
        is_paused = self._meshes.pause_reason is not None
        if pause is None:
            if is_paused:
                self._runtime.log("info", "the other daemon no longer answers, so this daemon resumes")
                self._meshes.resume()
        elif not is_paused:
            self._runtime.log("warning", "another daemon has the keys of this node, so this daemon pauses")
            self._has_disconnected = False
            out += self._meshes.pause(self._problem(pause), schedule.now)
        elif all(entry.phase is MeshPhase.PAUSED for entry in self._meshes.values()):
            out += self._act_while_paused(pause, schedule)
        return out

    def _act_while_paused(self, pause: Pause, schedule: Schedule) -> list[Outbox]:
        if not self._has_disconnected:
            # Restart Gossip to close its connections, or members would keep sending this node's messages here.
            self._has_disconnected = True
            self._supervisor.retire((ActorKind.GOSSIP, ""), schedule.now)
        has_lasted = pause.answered_at >= pause.since + NEW_MEMBER_AFTER
        if has_lasted and self._may_become_new_member() and schedule.is_due(self._move_aside_at):
            self._move_aside_at = schedule.now + MOVE_ASIDE_RETRY
            return [m.SetStateAside()]
        return []

    def _has_admin_keys(self) -> bool:
        stored = (entry.stored for entry in self._meshes.values())
        return any(each.admin_seed is not None or each.root_seed is not None for each in stored)

    def _may_become_new_member(self) -> bool:
        return self._configured_join.has_unexpired_token() and not self._has_admin_keys()

    def foreign_state(self) -> Problem | None:
        """Set while this daemon has the memberships of another machine. A join would then pass for a new member's."""
        host = self._adoption.original_host
        if host is None or not any(entry.is_member for entry in self._meshes.values()):
            return None
        message = f"this machine has the keys and meshes of {host}, which had another host name and machine id"
        return STATE_FROM_OTHER_MACHINE.problem(message, host=host, folder=self._factory.config.state_dir)

    def problems(self) -> list[Problem]:
        found = []
        if self._detector.pause is not None:
            found.append(self._problem(self._detector.pause))
        elif self._detector.duplicate_has_just_paused:
            found.append(DUPLICATE_IDENTITY.problem("another daemon with the keys of this node has paused"))
        if foreign_state := self.foreign_state():
            found.append(foreign_state)
        return found

    def _problem(self, pause: Pause) -> Problem:
        mesh = self._meshes.names().get(pause.mesh, pause.mesh)
        consequence = "this daemon has stopped its tunnels and publishes nothing"
        message = f"another daemon with the keys of this node answers in {mesh}, so {consequence}"
        if self._may_become_new_member():
            return DUPLICATE_IDENTITY.problem(message, "will_join_as_new")
        return DUPLICATE_IDENTITY.problem(message, "has_admin_keys" if self._has_admin_keys() else "paused")
