"""Changes a person's machines in the mesh: admits, tags, extends, shortens and removes them.

Machines are found by their owner's tag, and addressed by their ids. Nothing here gives a subnet, an exit, the role of a
peer or the rights of an admin. All methods raise `SmegError`.
"""

import logging
from collections.abc import Callable, Collection, Iterable
from functools import partial

from smeg.client.accepted_domains import domains_for_newcomers
from smeg.client.device_file_names import SPARE_SUFFIX, file_name
from smeg.client.device_peers import choose_peer
from smeg.client.devices import NewFiles, await_guest_tag, new_device
from smeg.client.inviting import CODE_SECONDS, create_token
from smeg.client.people import has_departed
from smeg.client.rules_wait import await_guests_left_out
from smeg.commands.admins import ADMIN_LIST, DEVICE_KEPT_OUT, GRANT
from smeg.commands.declaration import Ask
from smeg.commands.devices import DeviceOptions
from smeg.commands.invitations import CANCEL_TOKEN, LIST_TOKENS, MEMBER_NEEDED, InviteRequest, NewToken
from smeg.commands.members import EVICT, MEMBERS
from smeg.commands.meshes import LIST_MESHES
from smeg.commands.owners import OWNED_MACHINES, OwnedMachine
from smeg.commands.rules import RULES
from smeg.errors import LocalError, SmegError, suppress_codes
from smeg.model.settings import owners
from smeg.model.settings.owners import GUEST
from smeg.sso.device_pool import KEPT_DAYS, DevicePool
from smeg.sso.people import Person
from smeg.sso.policy import DAY, Policy

_PEER_UNFIT = (
    "too-many-static", "remote-devices-off", "peer-offline", "static-needs-peer", "key-changing",
    "peer-unanswered", "device-needs-exit", "bad-spare", "bad-argument",
)  # fmt: skip
_log = logging.getLogger(__name__)


def unmet_conditions(ask: Ask, mesh: str) -> list[LocalError]:
    """Why this node must not admit people to a mesh."""
    found = []
    for row in ask(LIST_MESHES({}))["meshes"]:
        name = row["name"]
        admins = ask(ADMIN_LIST({"mesh": row["id"]}))
        if admins["root"]:
            message = f"this node has the root key of {name}, which a compromised service could use"
            hint = f"move it away with `smeg-cli recovery-code {name}`"
            found.append(LocalError("has-root-key", message, hint))
        if row["id"] == mesh and not any(admin["self"] for admin in admins["admins"]):
            hint = f"run `smeg-cli admin add {name} NODE` on another member, with the recovery code"
            found.append(LocalError("not-an-admin", f"this node is not an admin of {name}", hint))
    if ask(RULES({"mesh": mesh}))["text"] is None:
        message = "the mesh has no access rules, so everybody who signs in would reach everything"
        found.append(LocalError("no-rules", message, "write some with `smeg-cli rules edit`"))
    return found


class Leases:
    """Manages people's machines in one mesh through the daemon. A *lease* is the time until a machine's access ends."""

    def __init__(self, ask: Ask, mesh: str, wall: Callable[[], float]) -> None:
        self.mesh = mesh
        self._ask = ask
        self._wall = wall

    def unmet_conditions(self) -> list[LocalError]:
        return unmet_conditions(self._ask, self.mesh)

    def machines(self, person: Person) -> list[OwnedMachine]:
        return self._ask(OWNED_MACHINES({"mesh": self.mesh, "owner": person.id}))["machines"]

    def leased(self, person: Person) -> list[OwnedMachine]:
        """Her machines, and those that have left with a running lease. A backup could bring these back."""
        rows = self._ask(OWNED_MACHINES({"mesh": self.mesh, "owner": person.id, "departed": True}))["machines"]
        running = (row for row in rows if row["ends"] is None or row["ends"] > self._wall())
        return list({row["id"]: row for row in (*self.machines(person), *running)}.values())

    def by_owner(self) -> dict[str, list[OwnedMachine]]:
        """Everybody's `leased` machines, from one request."""
        found: dict[str, list[OwnedMachine]] = {}
        for row in self._ask(OWNED_MACHINES({"mesh": self.mesh, "departed": True}))["machines"]:
            if not has_departed(row) or row["ends"] is None or row["ends"] > self._wall():
                found.setdefault(row["owner_id"], []).append(row)
        return found

    def owner_names(self) -> dict[str, str]:
        rows = self._ask(OWNED_MACHINES({"mesh": self.mesh, "departed": True}))["machines"]
        return {row["owner_id"]: row["owner"] for row in rows}

    def is_member(self, node: str) -> bool:
        listed = self._ask(MEMBERS({"mesh": self.mesh}))
        return any(row["node"] == node for row in (*listed["members"], *listed["expired"]))

    def unused_tokens(self, person: Person) -> tuple[str, ...]:
        rows = self._ask(LIST_TOKENS({"mesh": self.mesh}))["tokens"] if person.join_tokens else []
        return tuple(row["id"] for row in rows if row["id"] in person.join_tokens and row["state"] == "valid")

    def domains(self, person: Person, policy: Policy) -> list[str]:
        """The domains for the command with which a person adds a machine. A guest gets none."""
        is_guest = GUEST in policy.tags_for(person.claims)
        return [] if is_guest else domains_for_newcomers(self._ask, self.mesh)

    def invite(self, person: Person, policy: Policy) -> NewToken:
        self._check_may_add(person, policy)
        tags = _first_tags(person, policy)
        request = InviteRequest(
            mesh=self.mesh, role="client", tags=tags, lasts=policy.lease, uses=1, expires=CODE_SECONDS
        )
        if policy.guest_members:
            request["member"] = True
        try:
            return create_token(self._ask, request)
        except LocalError as error:
            if error.problem.code != MEMBER_NEEDED:
                raise
            # The daemon's words are for admins.
            hint = "get a WireGuard file on the sign-on page, or ask an admin for `guestMembers: true` in the policy"
            raise LocalError(MEMBER_NEEDED, "you are a guest, and guests do not join as members", hint) from error

    def add_device(self, person: Person, policy: Policy, label: str) -> NewFiles:
        """The file is returned only after the device has its lease."""
        self._check_may_add(person, policy)
        name = f"{person.name}-{label}"
        tags = _first_tags(person, policy)
        listed = self._ask(MEMBERS({"mesh": self.mesh}))
        if any(row["name"] == name for row in listed["statics"]):
            raise LocalError("name-taken", f"there is a device called {name}", "remove it, or choose another name")

        files = self._place_device(name, tags, policy)
        # The apps name a tunnel after its file.
        files["file_name"] = file_name(listed["mesh"]["name"])
        if "spare_configuration" in files:
            files["spare_file_name"] = file_name(listed["mesh"]["name"], SPARE_SUFFIX)
        return files

    def _place_device(self, name: str, tags: list[str], policy: Policy) -> NewFiles:
        pool = self.device_pool(policy)
        reason = "no suitable one is online"
        for peer in pool.primaries():
            plain: DeviceOptions = {**pool.options, "name": name, "peer": peer}
            spares = pool.spares_for(peer)
            attempts: list[DeviceOptions] = [{**plain, "failover": each} for each in spares if each and policy.failover]
            attempts += ({**plain, "spare": each} for each in spares)
            for options in attempts:
                try:
                    return self._add_with_lease(options, tags, policy.lease)
                except LocalError as error:
                    if error.problem.code not in _PEER_UNFIT:
                        raise
                    reason = error.problem.message
                    _log.warning("a peer has not taken %s: %a", name, reason)
                    is_failover_refused = "failover" in options and error.problem.code == "bad-argument"
                    if error.problem.code != "bad-spare" and not is_failover_refused:
                        break  # Try the next peer.
        raise LocalError("no-peer", f"no peer can take the device: {reason}", "ask an admin to run `smeg-sso status`")

    def _add_with_lease(self, options: DeviceOptions, tags: list[str], lease: int) -> NewFiles:
        with new_device(self._ask, options, None, later_tags=tags) as files:
            self._ask(GRANT({"mesh": self.mesh, "node": files["address"], "tags": tags, "lasts": lease}))
            if GUEST in tags:
                peer = choose_peer(self._ask, {"mesh": self.mesh, "peer": options.get("peer")})
                await_guest_tag(peer, self.mesh, files["name"])
                await_guests_left_out(self._ask, self.mesh)
            return files

    def device_pool(self, policy: Policy) -> DevicePool:
        return DevicePool(self._ask, self.mesh, policy)

    def remove_stale_devices(self, person: Person) -> list[str]:
        """Remove a refused person's devices that expired long ago. Returns their names."""
        oldest = self._wall() - KEPT_DAYS * DAY
        devices = [row for row in self.machines(person) if row["device"]]
        stale = [row for row in devices if row["ends"] and row["ends"] < oldest]
        for row in stale:
            self._ask(EVICT({"mesh": self.mesh, "node": row["id"], "reason": "expired, and its peer needs the room"}))
        return [row["name"] for row in stale]

    def _check_may_add(self, person: Person, policy: Policy) -> None:
        if unmet := self.unmet_conditions():
            raise LocalError(unmet[0].problem.code, unmet[0].problem.message, "ask an admin to run `smeg-sso status`")
        # In this order, a machine that joins meanwhile is not missed.
        if len(self.unused_tokens(person)) + len(self.machines(person)) >= policy.machines:
            hint = "remove one on the sign-on page; a join that has failed counts for ten minutes"
            raise LocalError("too-many-machines", f"you may have at most {policy.machines} machines", hint)

    def remove(self, person: Person, machine: str) -> None:
        if all(row["id"] != machine for row in self.machines(person)):
            raise LocalError("not-yours", "this is not one of your machines", "reload the page")
        self._ask(EVICT({"mesh": self.mesh, "node": machine, "reason": "removed by its owner"}))

    def extend(self, person: Person, policy: Policy) -> None:
        """Update the tags, and extend the leases that are due."""

        def extend(machine: OwnedMachine) -> None:
            self._retag(machine, policy.tags_for(person.claims))
            if self._is_due(machine, policy):
                self._set_end(machine, policy.lease)
            self._change_tags(machine, {owners.NEEDS_SIGN_IN}.intersection(machine["tags"]), revoke=True)

        _try_all(partial(extend, machine) for machine in self.machines(person))

    def _is_due(self, machine: OwnedMachine, policy: Policy) -> bool:
        return machine["ends"] is not None and machine["ends"] <= self._wall() + policy.renewal_threshold

    def are_current(self, machines: Iterable[OwnedMachine], tags: frozenset[str], policy: Policy) -> bool:
        """Whether `extend` would change none of these machines."""

        def is_current(machine: OwnedMachine) -> bool:
            has_tags = _from_policy(machine) <= tags <= set(machine["tags"])
            return has_tags and owners.NEEDS_SIGN_IN not in machine["tags"] and not self._is_due(machine, policy)

        return all(has_departed(each) or is_current(each) for each in machines)

    def restrict_tags(self, person: Person, policy: Policy) -> None:
        tags = policy.tags_for(person.claims)
        _try_all(partial(self._retag, each, tags.intersection(each["tags"])) for each in self.leased(person))

    def ask_to_sign_in(self, person: Person) -> None:
        _try_all(partial(self._change_tags, each, [owners.NEEDS_SIGN_IN]) for each in self.machines(person))

    def shorten(self, person: Person, policy: Policy, seconds: int) -> None:
        """Cancel the unused tokens, and end all leases within so many seconds. No lease gets longer."""

        def shorten(machine: OwnedMachine) -> None:
            if machine["ends"] is None or machine["ends"] > self._wall() + seconds:
                self._set_end(machine, seconds)
            self._retag(machine, policy.tags_for(person.claims).intersection(machine["tags"]))
            self._change_tags(machine, {owners.NEEDS_SIGN_IN}.difference(machine["tags"]))

        for token in self.unused_tokens(person):
            self._ask(CANCEL_TOKEN({"mesh": self.mesh, "token": token}))
        _try_all(partial(shorten, machine) for machine in self.leased(person))

    def _retag(self, machine: OwnedMachine, wanted: frozenset[str]) -> None:
        """A tag without its marker is from an admin, and stays."""
        self._change_tags(machine, _with_markers(_from_policy(machine) - wanted), revoke=True)
        self._change_tags(machine, _with_markers(wanted.difference(machine["tags"])))

    def _change_tags(self, machine: OwnedMachine, tags: Collection[str], revoke: bool = False) -> None:
        if tags:
            self._ask(GRANT({"mesh": self.mesh, "node": machine["id"], "tags": list(tags), "revoke": revoke}))

    def _set_end(self, machine: OwnedMachine, seconds: int) -> None:
        with suppress_codes(DEVICE_KEPT_OUT):  # Only an admin lets it in again, and its owner can still sign in.
            self._ask(GRANT({"mesh": self.mesh, "node": machine["id"], "lasts": seconds, "by_owner": True}))


def _from_policy(machine: OwnedMachine) -> set[str]:
    """The tags that the policy has given. Each has a *marker*: a second tag with the prefix `FROM_GROUP`."""
    return {tag.removeprefix(owners.FROM_GROUP) for tag in machine["tags"] if tag.startswith(owners.FROM_GROUP)}


def _first_tags(person: Person, policy: Policy) -> list[str]:
    return [person.id, owners.NAME + person.name, *_with_markers(policy.tags_for(person.claims))]


def _with_markers(tags: Iterable[str]) -> list[str]:
    return [each for tag in tags for each in (tag, owners.FROM_GROUP + tag)]


def _try_all(steps: Iterable[Callable[[], None]]) -> None:
    """Raises the first error, but only after all steps, so that one machine cannot shield the others."""
    errors = []
    for step in steps:
        try:
            step()
        except SmegError as error:
            errors.append(error)
    if errors:
        raise errors[0]
