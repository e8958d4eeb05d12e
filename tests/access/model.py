"""Says who may reach what after ordinary commands, and what an admin's lists show. It imports nothing of smegmesh.

The rules are those of the manual. That leaves one thing open: what an absent machine keeps when its token, its admin or
the peer that admitted it is removed. Such access is *in doubt*. It may end, but it must end if the lists omit it.
Times are in Unix seconds.
"""

from copy import copy
from dataclasses import dataclass, field
from math import inf

PORTS = {"tag:dev": 1, "user:ada": 2, "user:bob": 3}
SAME_PERSON = "--person1"
"""With this suffix, a name means the same person after `evict-owner`. `test_namesakes_model.py` has new people."""
"""The first ACL opens one port of every member to each of these."""
ALL_PORTS = range(1, 9)
"""The ports that are compared."""
GUEST = "tag:guest"


@dataclass(eq=False, repr=False, kw_only=True)
class Access:
    id: str = ""
    name: str = ""
    tags: frozenset[str] = frozenset()
    """As an ACL names them, so also its owners."""
    ends: float = inf
    state: str = "in"
    """A node may be `forgotten`, `left` or `lapsed`, and a device `disabled` or `removed`. Only `gone` is final."""

    def __repr__(self):
        return f"<{type(self).__name__} {self.name} {self.id[:4]}..{self.id[-4:]} {self.state} {sorted(self.tags)}>"

    @property
    def owners(self):
        return {tag for tag in self.tags if tag.startswith("user:")}

    @property
    def is_temporary(self):
        return self.ends != inf

    @property
    def is_guest(self):
        return GUEST in self.tags


@dataclass(eq=False, repr=False, kw_only=True)
class Token(Access):
    issuer: str
    """The id of an admin."""
    uses: int = 1
    is_for_clients: bool = False
    users: list[str] = field(default_factory=list)


@dataclass(eq=False)
class Certificate:
    relies_on: set[tuple[str, str]]
    """Each `token`, `admin` and `peer` in its chain, with the id."""
    is_in_doubt: bool = False


@dataclass(eq=False, repr=False, kw_only=True)
class Node(Access):
    """One membership of a machine. The next one has the same id."""

    address: str = ""
    token: Token | None = None
    admitted_by: str = ""
    certificates: list[Certificate] = field(default_factory=lambda: [Certificate(set())])
    """It uses the last one."""
    has_device_list: bool = False
    """Whether the members hold one, even an empty one."""
    restores: int = 0

    @property
    def is_client(self):
        return self.token is not None and self.token.is_for_clients


@dataclass(eq=False, repr=False, kw_only=True)
class Device(Access):
    peer: Node

    @property
    def address(self):
        return self.id

    @property
    def is_temporary(self):
        return self.ends != inf or self.peer.is_temporary

    @property
    def is_guest(self):
        return GUEST in self.tags or self.peer.is_guest


@dataclass
class Backup:
    node: Node
    address: str
    certificate: Certificate
    devices: dict[Device, str]
    """The state of each."""
    disk: object
    restores: int
    """How often the node had been restored before."""

    def __repr__(self):
        return f"<Backup with {list(self.devices)}>"


def reach_text(item):
    """An item of a reach as `--reach` takes it."""
    destination, port = item
    return f"{destination}:{port}" if port else destination


def changed(one, command, option, value, now):
    """A copy of a machine after `grant` or `revoke`."""
    new = copy(one)
    if option == "--lasts":
        new.ends = inf if value == "never" else now + 60 * int(value.removesuffix("m"))
    elif option == "--owner":
        new.tags = (one.tags - one.owners) | {f"user:{value.removesuffix(SAME_PERSON)}"}
    elif command == "grant":
        new.tags = one.tags | {f"tag:{value}"}
    else:
        new.tags = one.tags - {f"tag:{value}"}
    return new


def merge(one, *versions):
    """Apply concurrent changes. A revocation and the earlier expiry win, and two new owners both count."""
    granted = {tag for each in versions for tag in each.tags - one.tags}
    revoked = {tag for each in versions for tag in one.tags - each.tags}
    one.tags = (one.tags | granted) - revoked
    one.ends = min((each.ends for each in versions if each.ends != one.ends), default=one.ends)


class Model:
    def __init__(self, founder):
        self.nodes = {founder.id: founder}
        """The latest membership of each machine."""
        self.admins = {founder.id: set()}
        """By id, the owners of the earlier memberships in which the machine was an admin, too."""
        self.devices, self.tokens = [], []
        self.former_addresses = set()
        self.rules = PORTS
        """The port that the ACL opens to each source. None is a mesh without rules, and "" an omitted `from`."""
        self.reaches = {}
        """By owner, pairs of a destination and a port. A port of None means all."""
        self.now = 0

    # What follows from the state

    @property
    def machines(self):
        return [*self.nodes.values(), *self.devices]

    def is_valid(self, one):
        is_served = not isinstance(one, Device) or self.is_valid(one.peer)
        return one.state == "in" and self.now < one.ends and is_served

    def ports(self, one, member):
        """The ports of a member that it reaches. None if no member may have a tunnel for it."""
        if not self.is_valid(one):
            return None
        if self.rules is None and not one.is_guest:
            return set(ALL_PORTS)
        sources = one.tags if one.is_guest else {*one.tags, "all", ""}
        ports = {port for source, port in (self.rules or {}).items() if source in sources}
        for destination, port in self.reach(one):
            if destination in ("all", member.name, *member.tags):
                ports.update([port] if port else ALL_PORTS)
        return ports

    def reach(self, one):
        """A person's reach applies only to her guest machines."""
        return {item for owner in one.owners for item in self.reaches.get(owner, ())} if one.is_guest else set()

    def crosses_bridge(self, one, prefix):
        return not one.is_guest or (prefix, None) in self.reach(one)

    def owned_by(self, owner):
        """Her machines and open invitations. Departed machines count only if she has nothing else."""
        machines = [each for each in self.listed() if owner in each.tags]
        present = [each for each in machines if self.listing(each) in ("shown", "forgotten")]
        tokens = [each for each in self.tokens if owner in each.tags and self.is_valid(each)]
        return [*present, *tokens] or machines

    def inherited_expiry(self, owner):
        """The expiry of her next machine. None unless that is a guest. If only her reach says so, it is in the past."""
        owned = self.owned_by(owner)
        if owned and all(each.is_guest for each in owned):
            return max(each.ends for each in owned)
        is_current = any(isinstance(each, Token) or self.listing(each) in ("shown", "forgotten") for each in owned)
        return -inf if self.reaches.get(owner) and not is_current else None

    def has_access(self, owner):
        """Whether she has an unexpired machine or an open invitation."""
        unexpired = (each for each in self.owned_by(owner) if self.now < each.ends)
        return any(isinstance(each, Token) or self.listing(each) in ("shown", "forgotten") for each in unexpired)

    def devices_of(self, peer):
        return [each for each in self.devices if each.peer is peer and each.state in ("in", "disabled")]

    def listing(self, one):
        """`shown` if plain `members` has it, or else its state in `members --all`. None if that omits it, too."""
        if one.state == "gone":
            return None
        if isinstance(one, Node):
            has_expired = one.ends <= self.now
            return "shown" if one.state == "in" or (one.state == "forgotten" and has_expired) else one.state
        # From these two lists, only its tags remember a device.
        if self.nodes[one.peer.id].state == "left":
            return "unserved" if one.tags else None
        if one.state == "removed" or one.peer.state == "lapsed":
            return "removed" if one.tags else None
        return "shown" if self.is_valid(one.peer) else "unserved"

    def listed(self):
        return [each for each in self.machines if self.listing(each)]

    def find(self, name, among):
        """None if the name is unknown or ambiguous. What `members` shows comes first, and what has left last."""
        for listings in (["shown"], ["forgotten"], ["left", "lapsed", "unserved"]):
            if found := [each for each in among if each.name == name and self.listing(each) in listings]:
                return found[0] if len(found) == 1 else None
        return None

    def find_device(self, name, typed_on):
        """An admin can name every device, and another peer only its own."""
        return self.find(name, self.devices if typed_on.id in self.admins else self.devices_of(typed_on))

    def is_taken(self, name, peer):
        """Whether a new device cannot have this name, because a machine that has not departed has it."""
        holders = (each for each in self.machines if each.name == name)
        is_own = any(each.name == name for each in self.devices_of(peer))
        return is_own or any(self.listing(each) in ("shown", "forgotten", "unserved") for each in holders)

    def admits(self, token, machine):
        """No token makes an admin."""
        return self.is_valid(token) and machine not in self.admins

    def must_return(self, backup):
        """Whether this backup is sure to undo a leave. An expired machine has no access in either case."""
        node = backup.node
        predates_a_restore = backup.restores < node.restores
        return self.now < node.ends and not backup.certificate.is_in_doubt and not predates_a_restore

    def back_up(self, node, disk):
        devices = {each: each.state for each in self.devices_of(node)}
        return Backup(node, node.address, node.certificates[-1], devices, disk, node.restores)

    # What commands change

    def join(self, token, peer, **identity):
        """A new membership ends the machine's earlier one."""
        chain = {("token", token.id), ("admin", token.issuer), ("peer", peer.id), *peer.certificates[-1].relies_on}
        node = Node(tags=token.tags, ends=token.ends, token=token, admitted_by=peer.id, **identity)
        node.certificates = [Certificate(chain)]
        if earlier := self.nodes.get(node.id):
            self.end(earlier)
            self.former_addresses.add(earlier.address)
        self.nodes[node.id] = node
        token.users.append(node.id)
        if len(token.users) == token.uses:
            token.state = "gone"

    def leave(self, node):
        self.remove_admin(node)
        node.state, node.has_device_list = "left", False

    def add_device(self, device):
        self.devices.append(device)
        device.peer.has_device_list = True

    def certify(self, node, admins):
        """One of these admins has signed a new certificate."""
        node.certificates.append(Certificate({("admin", each) for each in admins}))

    def rotate_key(self, node, address):
        self.former_addresses.add(node.address)
        node.address = address
        self.certify(node, self.admins)

    def renew(self, device, address):
        """The former key loses its tags, but is not banned."""
        renewed = copy(device)
        renewed.id = address
        self.devices.append(renewed)
        device.state, device.tags = "removed", frozenset()
        return renewed

    def restore(self, backup):
        """The backup's devices count only if the members hold no list. A banned device never returns."""
        node = backup.node
        if not node.has_device_list:
            node.has_device_list = bool(backup.devices)
            for each in self.devices:
                if each.peer is node and each.state != "gone":
                    each.state = backup.devices.get(each, "removed")
        node.state = "in"
        node.restores += 1

    def cancel(self, token):
        token.state = "gone"
        self._cast_doubt(("token", token.id), spared=["in"])

    def cancel_undoing(self, one, command, option, value, now):
        """Before a `grant` or `revoke`: the node's tokens that would undo it end, and all their users stay."""
        ends = changed(one, command, option, value, now).ends
        for token in self.tokens:
            gives_tag = command == "revoke" and f"tag:{value}" in token.tags
            gives_time = ends < min(one.ends, token.ends)
            if one.id in token.users and self.is_valid(token) and (gives_tag or gives_time):
                token.state = "gone"

    def evict(self, one):
        """A node takes with it its token, its role, and the users of that token whom it has admitted."""
        self.end(one)
        if isinstance(one, Device):
            return
        self.cancel(one.token)
        self.remove_admin(one)
        self._cast_doubt(("peer", one.id), spared=["in", "forgotten"])
        for guest in self.nodes.values():
            if guest.admitted_by == one.id and guest.token is one.token and guest.state == "in":
                self.evict(guest)

    def add_reach(self, owner, items):
        """Call this before her new machine is added. Items replace the reach of a person without access."""
        kept = self.reaches.get(owner, set()) if self.has_access(owner) or not items else set()
        self.reaches[owner] = kept | set(items)

    def evict_owner(self, owner):
        self.reaches.pop(f"user:{owner}", None)
        for token in self.tokens:
            if f"user:{owner}" in token.tags and self.is_valid(token):
                self.cancel(token)
        for each in self.listed():
            if f"user:{owner}" in each.tags:
                self.evict(each)

    def remove_admin(self, admin):
        """Its tokens end."""
        if admin.id not in self.admins:
            return
        del self.admins[admin.id]
        self._cast_doubt(("admin", admin.id), spared=["in", "forgotten"])
        for token in self.tokens:
            if token.issuer == admin.id:
                token.state = "gone"

    def settle_doubts(self, node, listing):
        """Learn from `members --all` what an absent node has kept. An admin always stays on that list."""
        if node.state in ("in", "gone"):
            return
        doubts = [each.is_in_doubt for each in node.certificates]
        if listing is None and all(doubts) and node.id not in self.admins:
            self.end(node)
        elif listing == "lapsed" and any(doubts):
            node.state = "lapsed"

    def end(self, one):
        one.state = "gone"
        for device in self.devices_of(one):
            device.state = "removed"

    def _cast_doubt(self, removed, spared):
        """A removal keeps the certificates that nodes in the `spared` states use."""
        for node in self.nodes.values():
            for each in node.certificates:
                is_kept = node.state in spared and each is node.certificates[-1]
                if removed in each.relies_on and not is_kept:
                    each.is_in_doubt = True
