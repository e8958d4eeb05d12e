"""Upgrades one member over ssh, at its mesh address, with automatic rollback.

The new version is first copied to the member or built there (`delivery.py`). Then the installer starts a rollback
timer, and switches over. This machine confirms the upgrade once the member has responded for some seconds, and neither
daemon has a new problem. Otherwise the timer restores the previous version, so a member that was cut off recovers by
itself. Problems that the previous version did not check for (`overlooked`) do not count as new.
"""

import time
from collections.abc import Callable, Collection
from contextlib import closing
from dataclasses import dataclass
from typing import Literal, NamedTuple

from smeg.client.polling import poll_for
from smeg.client.remote.builds import Builds, release_advice
from smeg.client.remote.delivery import BuildStager
from smeg.client.remote.machine import AskPassword, MachineInfo, Progress, RemoteMachine, RemoteStatus
from smeg.client.remote.members import why_unreachable
from smeg.client.remote.own_node import LocalNode
from smeg.client.ssh.connection import Connection
from smeg.commands.members import MemberRow
from smeg.commands.node import STATUS
from smeg.edges.system.installation import Manifest
from smeg.errors import LocalError, Problem, SmegError
from smeg.problems.members import UNSUPPORTED_VERSION

AUTO_ROLLBACK_NOTE = "a member whose upgrade is not confirmed rolls back automatically within two minutes"
_STABLE_SECONDS = 5.0
"""How long the new version has to work. The other members detect an unresponsive daemon within this time."""
_CHECK_SECONDS = 45.0
"""The deadline for the new version to become stable. This leaves time to confirm before the rollback timer fires."""
_POLL_SECONDS = 1.0
_SSH_PORT = 22


class Outcome(NamedTuple):
    state: Literal["upgraded", "planned", "current", "skipped", "unreachable", "failed", "untouched"]
    """`planned`: it can be upgraded. `current`: it is up to date. `untouched`: the rollout has stopped before it."""
    detail: str


def skip_reason(member: MemberRow) -> str | None:
    if member["self"]:
        return "it is this machine"
    if member["ephemeral"]:
        return "it is ephemeral"
    # All states are unknown just after this daemon has restarted, but the tunnels work.
    if member["state"] not in ("alive", "unknown"):
        return "it is offline" if member["state"] == "pruned" else f"its state is {member['state']}"
    return None


def plan(info: MachineInfo, builds: Builds) -> Outcome:
    """The plan for the upgrade of one machine. Raises `LocalError` if the upgrade must be refused."""
    old = info.manifest
    if old is None:
        by_package = info.installed == "package"
        reason = "was installed by a package manager" if by_package else "was not installed by smegmesh's installer"
        return Outcome("skipped", f"it {reason}")
    if info.is_pending:
        hint = f"try again later: {AUTO_ROLLBACK_NOTE}"
        raise LocalError("upgrade-pending", "an earlier upgrade is not confirmed", hint)

    build = builds.for_architecture(info.processor, info.release_blockers)  # Blockers rule out a self-contained build.
    new = build.manifest
    if old.source == new.source:  # The hashes of their sources.
        return Outcome("current", f"it has {old.full_version}")
    if old.order > new.order:
        return Outcome("skipped", f"its version {old.full_version} is newer than {new.full_version}")
    if not info.has_systemd:
        return Outcome("skipped", "it has no systemd, so it could not roll back automatically")
    if old.state_format != new.state_format:
        message = f"{new.full_version} has a different state format than {old.full_version}, so it could not roll back"
        raise LocalError("other-state-format", message, "make a backup on that machine, and run the installer there")
    if build.is_sources and old.self_contained and not builds.only_sources:
        message = "its installation has its own Python, and this machine has no such build for it"
        advice = release_advice(info.processor, info.release_blockers)
        hint = f"give --from-source to build smegmesh there; {advice}"
        raise LocalError("package-needed", message, hint)
    info.check_installable()

    method = ", built from the sources" if build.is_sources else ""
    return Outcome("planned", f"from {old.full_version} to {new.full_version}{method}")


@dataclass(frozen=True, slots=True)
class Upgrader:
    """Upgrades the members of one mesh, one per call."""

    own: LocalNode
    builds: Builds
    mesh: str  # The id of the mesh.
    log_in: Callable[[MemberRow], Connection]
    ask_password: AskPassword
    dry_run: bool

    def upgrade(self, member: MemberRow, progress: Progress) -> Outcome:
        """Raises `SmegError` for a failure that must stop the rollout to further members."""
        if reason := skip_reason(member):
            return Outcome("skipped", reason)
        try:
            connection = self.log_in(member)
        except LocalError as error:
            userspace = member.get("userspace")
            is_ssh_unpublished = userspace and _SSH_PORT not in userspace["published"]
            if error.problem.code == "ssh-failed" and is_ssh_unpublished:
                reason = f"it uses userspace networking, and does not publish port {_SSH_PORT}; upgrade it there"
                return Outcome("skipped", reason)
            if error.problem.code in ("ssh-denied", "ssh-failed"):
                return Outcome("unreachable", error.problem.message)
            raise
        with closing(connection):
            return self.upgrade_machine(RemoteMachine(connection), member["node"], progress)

    def upgrade_machine(self, machine: RemoteMachine, node: str, progress: Progress) -> Outcome:
        info = machine.info
        outcome = plan(info, self.builds)
        if outcome.state != "planned":
            return outcome
        # A dry run goes on only to check that sources can be built, which needs root and so perhaps a password.
        if self.dry_run and not self.builds.for_architecture(info.processor, info.release_blockers).is_sources:
            return outcome
        stager = self._preflight(machine, node, progress)
        if self.dry_run:
            return outcome
        overlooked = self._switch(machine, node, stager, progress)
        notes = (f"; it reports a problem that its previous version did not check for: {each}" for each in overlooked)
        return Outcome("upgraded", outcome.detail + "".join(notes))

    def _preflight(self, machine: RemoteMachine, node: str, progress: Progress) -> BuildStager:
        """Become root, and check that this is the right node and that the new version can be built and installed."""
        machine.become_root(self.ask_password)
        old = machine.info.manifest
        status = machine.status()
        assert old is not None
        if status.node != node:
            message = f"ssh has reached a different node, {status.node}"
            raise LocalError("other-node", message, "upgrade this member by hand")
        # The wireguard-go of Debian 12 has a small socket buffer. A copy at full speed overflows it, and the member
        # loses packets of all its tunnels. A self-contained installation brings a newer wireguard-go.
        may_overflow = not old.self_contained and any(mesh.backend == "userspace" for mesh in status.meshes)
        return BuildStager(machine, self.builds, progress, paced=may_overflow)

    def _switch(self, machine: RemoteMachine, node: str, stager: BuildStager, progress: Progress) -> list[Problem]:
        """Stage, install, test and confirm the new version. Returns the problems that only the new version detects."""
        old = machine.info.manifest
        assert old is not None
        upload = stager.deliver()
        try:
            # A problem that has appeared during a long build is not a fault of the new version.
            baseline = self._problems(machine.status()).keys()
        except SmegError:
            stager.discard(upload)
            raise

        try:
            progress("installing")
            machine.install(upload, "upgrade", progress)
            progress("testing")
            stable_status = self._await_stable(machine, node, baseline)
            machine.run_installer("confirm")
        except SmegError as error:
            problem = error.problem
            result = AUTO_ROLLBACK_NOTE if problem.code == "ssh-lost" else _roll_back(machine, old)
            raise LocalError(problem.code, f"{problem.message}\n{result}", problem.hint) from None
        return [each for each in stable_status.overlooked if ("remote", each.code) not in baseline]

    def _await_stable(self, machine: RemoteMachine, node: str, baseline: Collection[tuple[str, str]]) -> RemoteStatus:
        """Wait until the member has responded for `_STABLE_SECONDS`, without a problem that is not in `baseline`."""
        last_failure = time.monotonic()
        reason = "its smeg-node keeps restarting"
        for _ in poll_for(_CHECK_SECONDS, _POLL_SECONDS):
            if failure := why_unreachable(self.own, self.mesh, node):
                last_failure = time.monotonic()
                reason = failure
                continue
            try:
                status = machine.status()
            except LocalError as error:
                last_failure = time.monotonic()
                reason = error.problem.message
                continue
            new_problems = [text for key, text in self._problems(status).items() if key not in baseline]
            if new_problems:
                last_failure = time.monotonic()
                reason = "; ".join(new_problems)
                continue

            stable_for = min(status.uptime, time.monotonic() - last_failure)
            if stable_for >= _STABLE_SECONDS:
                return status
        hint = "on that machine, `journalctl -u smeg-node` shows the log"
        raise LocalError("upgrade-failed", f"with the new version, {reason}", hint)

    def _problems(self, status: RemoteStatus) -> dict[tuple[str, str], str]:
        """The problems of both daemons, by machine and code, because messages differ between versions."""
        remote = {("remote", each.code): f"it reports: {each.message}" for each in status.problems}
        # Another member that returns with an unsupported version says nothing about this upgrade.
        local = [each for each in self.own.ask(STATUS({}))["problems"] if each["code"] != UNSUPPORTED_VERSION.code]
        return remote | {("local", each["code"]): f"this machine reports: {each['message']}" for each in local}


def _roll_back(machine: RemoteMachine, old: Manifest) -> str:
    """Restore the previous version without waiting for the timer. Returns a sentence about the result."""
    try:
        if machine.refresh_info().is_pending:
            machine.run_installer("go-back")
        machine.status()  # Raises if the daemon has not come back.
    except LocalError as error:
        return f"its state is not known ({error.problem.message}); {AUTO_ROLLBACK_NOTE}"
    if machine.info.manifest != old:
        return f"it has not rolled back to {old.full_version}"
    return f"it runs its previous version, {old.full_version}"
