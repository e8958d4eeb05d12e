"""Joins a mesh automatically, with the invitation token in `tokenFile` or `SMEG_TOKEN`.

While this node is not in that mesh, it tries to join as `smeg-cli join-mesh` does, and `status` shows the last failure.
It retries forever with backoff, because the file, the network and the other members may all appear later.

After `leave-mesh` or an eviction, a marker on disk prevents rejoining until the user joins by command. If the
membership ends in any other way, the node rejoins.
"""

from actors.node.factory import ActorFactory
from actors.node.mesh_entry import MeshEntry, MeshProgress
from actors.node.meshes import Meshes
from actors.root_helper.protected_files import read_configured_token
from actors.runtime.interface import Runtime
from smeg.config.configuration import Config
from smeg.config.variables import TOKEN_VARIABLE
from smeg.documents.pasted_tokens import without_comments
from smeg.documents.tokens import Token, read_token
from smeg.errors import LocalError, Problem
from smeg.problems.members import AUTO_JOIN_DISABLED, NOT_JOINED
from smeg.util.backoff import Backoff
from smeg.util.schedule import Schedule
from smeg.util.text_decoding import decode

READ_INTERVAL_SECONDS = 1.0
MEMBER_READ_INTERVAL_SECONDS = 60.0
"""A member polls the file too, because it may get the token of another mesh."""
MAX_UNANSWERED_WAIT_SECONDS = 10.0
"""About the longest wait after an attempt that nobody has answered."""
LONGEST_WAIT_SECONDS = 120.0
"""The longest wait after any other failure, such as a refusal. A changed token is tried at once."""


class ConfiguredJoin:
    def __init__(self, runtime: Runtime, factory: ActorFactory, meshes: Meshes) -> None:
        self._runtime = runtime
        self._factory = factory
        self._meshes = meshes
        self._no_rejoin: set[str] = set()
        """The ids of the meshes that have a marker against rejoining."""
        self._read_at = 0.0
        self._read_from: Config | None = None
        """The configuration at the last read. After a reload, the token is read again at once."""
        self._token: Token | None = None
        self._failure: Problem | None = None
        """The last obstacle to joining, for `status`: an unreadable token, or a failed attempt."""
        self._attempt: MeshEntry | None = None
        self._attempt_at = 0.0
        self._backoff: Backoff | None = None

    @property
    def _source(self) -> str:
        """The name of the token's variable or file, for messages. Empty if none is configured."""
        config = self._factory.config
        return TOKEN_VARIABLE if config.token is not None else config.token_file

    def has_unexpired_token(self) -> bool:
        """Whether a daemon with new keys would have a token to join with."""
        token = self._token
        return token is not None and token.mesh not in self._no_rejoin and self._runtime.wall() < token.invite.deadline

    def load_markers(self) -> None:
        """Call this once the state folder is open. Raises `LocalError`."""
        if (no_rejoin_markers := self._factory.environment.no_rejoin_markers) is not None:
            self._no_rejoin = no_rejoin_markers.read()

    def on_leave_requested(self, mesh: str) -> None:
        """Without a configured token, no marker is set: configuring one later shows that the user wants to rejoin."""
        if self._source:
            self._set_marker(mesh, no_rejoin=True)

    def on_mesh_ended(self, mesh: str, problem: Problem | None) -> None:
        if problem is not None and problem.code == "evicted":
            self._set_marker(mesh, no_rejoin=True)

    def on_mesh_started(self, mesh: str) -> None:
        self._set_marker(mesh, no_rejoin=False)

    def _set_marker(self, mesh: str, no_rejoin: bool) -> None:
        if no_rejoin == (mesh in self._no_rejoin):
            return
        self._no_rejoin = self._no_rejoin | {mesh} if no_rejoin else self._no_rejoin - {mesh}
        try:
            if (no_rejoin_markers := self._factory.environment.no_rejoin_markers) is not None:
                no_rejoin_markers.save(mesh, no_rejoin)
        except LocalError as error:
            self._runtime.log("error", "not saved whether to join again", mesh=mesh, problem=str(error.problem))

    def act(self, schedule: Schedule) -> None:
        """Follow the running attempt, read the token again, and start an attempt if one is due."""
        if not self._source:
            self._token = self._failure = self._read_from = None
            return
        if self._attempt is not None:
            self._check_attempt(self._attempt, schedule.now)
        self._read_if_due(schedule)
        token = self._token
        if token is None or token.mesh in self._meshes or token.mesh in self._no_rejoin:
            return
        if self._attempt is None and schedule.is_due(self._attempt_at):
            try:
                self._attempt = self._meshes.join(token)
            except LocalError as error:
                self._schedule_retry(error.problem, schedule.now)
                schedule.wake_at(self._attempt_at)

    def _check_attempt(self, attempt: MeshEntry, now: float) -> None:
        if attempt.progress is MeshProgress.STARTED:
            self._runtime.log("info", "joined", mesh=attempt.stored.name, by=self._source)
            self._attempt = self._failure = self._backoff = None
        elif self._meshes.get(attempt.stored.id) is not attempt:
            # The attempt has failed, and its mesh is gone. A token that has changed meanwhile is tried at once.
            self._attempt = None
            if attempt.token == self._token:
                self._schedule_retry(attempt.problem or attempt.interrupted, now)

    def _schedule_retry(self, problem: Problem, now: float) -> None:
        if self._backoff is None:
            # The machines of a fleet start at the same moment, and the jitter keeps them from retrying in step.
            random = self._runtime.random("configured-join")
            self._backoff = Backoff(
                random, first=1.0, longest=LONGEST_WAIT_SECONDS, reset_after=10 * LONGEST_WAIT_SECONDS
            )
        wait = self._backoff.failed(now)
        if problem.code == "no-answer":
            # Scale the wait, because a cap would remove its jitter. Waits of up to a second stay as they are.
            scaled_down = wait * MAX_UNANSWERED_WAIT_SECONDS / LONGEST_WAIT_SECONDS
            wait = min(wait, scaled_down + 1.0)
        self._failure = problem
        self._attempt_at = now + wait

    def _read_if_due(self, schedule: Schedule) -> None:
        config = self._factory.config
        interval = READ_INTERVAL_SECONDS if self._needs_join() else MEMBER_READ_INTERVAL_SECONDS
        is_from_file = config.token is None
        was_reloaded = self._read_from is not config
        must_read = was_reloaded or (is_from_file and schedule.is_due(self._read_at + interval))
        if not must_read:
            return
        self._read_from = config
        self._read_at = schedule.now
        try:
            token = _read_token(config)
        except LocalError as error:
            self._token = None
            self._failure = error.problem
        else:
            if token != self._token:
                self._token = token
                self._failure = None
                self._backoff = None
                self._attempt_at = schedule.now
        if is_from_file:
            schedule.wake_at(self._read_at + interval)

    def _needs_join(self) -> bool:
        """Whether this node is not in the mesh of the token or, while the token is unreadable, in no mesh."""
        memberships = [mesh for mesh, entry in self._meshes.items() if entry.is_member]
        is_member = bool(memberships) if self._token is None else self._token.mesh in memberships
        return bool(self._source) and not is_member

    def problems(self) -> list[Problem]:
        if not self._needs_join():
            return []
        token = self._token
        source = self._source
        failure = self._failure
        if token is not None and token.mesh in self._no_rejoin:
            message = f"this node has left {token.name} or was evicted, so it does not join again with {source}"
            return [AUTO_JOIN_DISABLED.problem(message)]
        mesh_name = "a mesh" if token is None else token.name
        message = f"this node has not joined {mesh_name} with {source} yet"
        if failure is None:
            return [NOT_JOINED.problem(message)]
        return [NOT_JOINED.problem(f"{message}: {failure.message}", "failed", advice=failure.hint)]


def _read_token(config: Config) -> Token:
    text = read_configured_token(config.token_file) if config.token is None else decode(config.token.reveal())
    if not text.strip():
        raise LocalError("token-empty", "it is empty", "put a token from `smeg-cli invite` into it")
    if not without_comments(text).strip():
        raise LocalError("token-empty", "it has only comments", "put a token on a line without `#`")
    return read_token(without_comments(text))
