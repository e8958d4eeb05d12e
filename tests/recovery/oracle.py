"""Says what a mesh has to be after a recovery: a snapshot from before the theft, with the changes that may last.

A snapshot has the fields of each *subject*: "mesh", the id of a member, or the address of a device. Nothing here uses
`smeg/crdt/undo/` or the journal.

The limits of a recovery are either allowed here, or avoided by the steps:

- Allowed: the laptop's address and phones are gone (`_without_laptop`), another admin's change keeps what the thief has
  put into a value (`_apply`), and a preview lacks what its member has not heard of (`untrue_preview`).
- Avoided: the thief has no recovery code and no ssh, no member is ephemeral or rotates its key, a rightful peer stays,
  and all members are in touch when the theft begins. He does not pick the IPv4 address of an evicted member.
"""

from collections.abc import Callable
from ipaddress import IPv6Address, IPv6Network
from typing import NamedTuple
from unittest.mock import ANY

from smeg.crdt.document_store import DocumentStore
from smeg.crdt.store_views import inventory_of
from smeg.documents.keys import wireguard_text
from smeg.model.membership.access_state import State
from tests.daemons.simulated import digests


class DeputysChange(NamedTuple):
    subject: str
    field: str | None
    """None for the whole subject, which the change adds or evicts."""
    seen: object
    """The value that the other admin has started from."""
    change: Callable


def snapshot(host):
    facts, rows = host.view.facts, host.shows("members")
    settings = facts.settings
    rules = host.rules()["text"]
    found = {
        "mesh": {
            "rules": rules and rules.partition("\n# version")[0],
            "names": settings.dns_records.by_key,
            "services": dict(settings.service_addresses),
            "reaches": dict(settings.reaches),
            "ipv4": settings.ipv4,
        }
    }
    numbers = {member.address.compressed: facts.numbers.kept.get(key) for key, member in facts.members.items()}
    for row in rows["members"]:
        fields = {name: row[name] for name in ("name", "address", "wireguard", "rights", "ends")}
        found[row["node"]] = fields | {"tags": set(row["tags"]), "host number": numbers[row["address"]] or ANY}
    for row in rows["expired"]:
        found[row["node"]] = {"name": row["name"], "ends": row["ends"], "tags": set(row["tags"]), "expired": True}
    for row in rows["statics"]:
        _, device = facts.devices[IPv6Address(row["address"])]
        fields = {name: row[name] for name in ("name", "address", "wireguard", "disabled", "ends", "first_peer_id")}
        number = row["ipv4"] and row["ipv4"].split(".", 2)[2]
        found[row["address"]] = fields | {"tags": set(row["tags"]), "spare": device.details.spare, "number": number}
    return found


def _runs(host):
    return host.view is not None and host.view.state == "active" and host.view.plan is not None


def _has_access(fields):
    return fields is not None and not fields.get("expired") and not fields.get("disabled")


def _with_devices(subjects, nodes):
    return {*nodes, *(key for key, fields in subjects.items() if fields.get("first_peer_id") in nodes)}


def _without_laptop(run):
    """The laptop's own address and its phones are gone."""
    gone = _with_devices(run.original, {run.laptop.id})
    return {key: dict(fields) for key, fields in run.original.items() if key not in gone}


def _apply(change, subjects):
    """Another admin's change of a value keeps what the thief has put into it. The ACL is replaced as a whole."""
    if change.field is None and (added := change.change(None)) is not None:
        subjects[change.subject] = added
    elif change.field is None:
        for key in _with_devices(subjects, {change.subject}):
            subjects.pop(key, None)
    elif (fields := subjects.get(change.subject)) is not None and change.field in fields:
        value = fields[change.field]
        is_inherited = value is ANY or (change.field != "rules" and change.seen != value)
        fields[change.field] = ANY if is_inherited else change.change(value)


class Expectation:
    def __init__(self, run):
        self._run = run
        self.subjects = _without_laptop(run)
        self.open = set()
        """The subjects of which nothing is certain."""
        self.changed_by_deputy = _with_devices(self.subjects, {each.subject for each in run.deputys_changes})
        is_deputy_out = run.deputy is not None and run.deputy.id in run.refused | run.demoted
        if is_deputy_out:  # Its changes stay as far as the recovering member knew them.
            self.open = self.changed_by_deputy
        for change in () if is_deputy_out else run.deputys_changes:
            _apply(change, self.subjects)
            if change.field == "disabled":
                self._allow_thiefs_device(change.subject)
        self.kept_out = _with_devices(self.subjects, run.refused)
        """These may be listed, but have no access."""
        self.admins = run.appointed | ({run.deputy.id} if run.deputy and not is_deputy_out else set())
        present = (host for host in run.members if host.id not in self.kept_out | self.open)
        self.hosts = [host for host in present if _has_access(self.subjects.get(host.id))]

    def _allow_thiefs_device(self, address):
        """If the other admin has disabled a key of the thief, the device that had its name does not return."""
        if address not in self.subjects:
            self.open |= {key for key, fields in self.subjects.items() if "first_peer_id" in fields}

    def differences(self):
        """The violations of the invariants 1 to 3, and 6."""
        if idle := [host.name for host in self.hosts if not _runs(host)]:
            return [f"the mesh does not run on {idle}"]
        found = [f"{host.name}: {each}" for host in self.hosts for each in self._seen_by(host)]
        if len(digests(self.hosts)) > 1:
            found.append("the digests differ")
        return found

    def _seen_by(self, host):
        seen = snapshot(host)
        for key in sorted((seen.keys() | self.subjects.keys()) - self.open):
            fields, expected = seen.get(key), self.subjects.get(key)
            if key in self.kept_out:
                if _has_access(fields):
                    yield f"{fields['name']} {key} was not readmitted, but has access"
            elif fields is None or expected is None:
                yield f"{(fields or expected)['name']} {key} is {'missing' if expected else 'still there'}"
            else:
                differing = (name for name in fields | expected if fields.get(name) != expected.get(name))
                for name in differing:
                    yield f"{expected.get('name', key)} has the {name} {fields.get(name)}, not {expected.get(name)}"
        admins = {row["node"] for row in host.shows("admin", "list")["admins"]}
        if admins != self.admins:
            yield f"the admins are {admins}, not {self.admins}"
        yield from self._tunnel_differences(host, seen)

    def _tunnel_differences(self, host, seen):
        listed = {fields["wireguard"] for fields in seen.values() if "wireguard" in fields}
        peers = host.view.plan.peers
        for key in set(map(wireguard_text, peers)) - listed:
            yield f"the unlisted key {key} has a tunnel"
        if not host.view.facts.members.is_peer(host.key):  # A client has tunnels only on demand.
            return
        routed = {network for peer in peers.values() for network in peer.allowed_ips}
        for key, fields in seen.items():
            if key not in ("mesh", host.id) and _has_access(fields) and IPv6Network(fields["address"]) not in routed:
                yield f"{fields['name']} has no tunnel"


def access_known_to(host):
    """By subject, the name that a preview gives it, for all that have access by the documents on this host's disk. A
    forgotten member counts, because it returns by itself."""
    (stored,) = host.disk.load().meshes
    wall = host.runtime.wall()
    store = DocumentStore(stored.id, host.world.verifier)
    store.accept_documents(stored.documents, wall)
    inventory = inventory_of(store, wall)
    nodes = {key: each for key, each in inventory.nodes.items() if each.state in (State.PRESENT, State.FORGOTTEN)}
    found = {each.id: f"{each.name} ({each.id[:12]})" for each in nodes.values()}
    for entry in inventory.devices.values():
        is_served = entry.peer in nodes and nodes[entry.peer].member.may_be_peer and entry.state is not State.REMOVED
        if is_served and not inventory.facts.settings.disabled_past_end(entry.device, wall).details.disabled:
            found[entry.id] = f"{entry.name}.{entry.peer_names[0]}"
    return found


def untrue_preview(run, rescuer, preview, before):
    """Compares a preview with the healed mesh. `before` is the result of `access_known_to`: a member that is cut off
    cannot name what it has not heard of. The recovering member returns unasked, and with it its devices."""
    expectation = Expectation(run)
    seen = snapshot(rescuer)
    after = {key for key, fields in seen.items() if key != "mesh" and _has_access(fields)}
    exempt = {run.laptop.id, *_with_devices(seen, {rescuer.id} - before.keys()), *expectation.changed_by_deputy}
    exempt |= expectation.open

    named = {row["id"] for row in preview["returning"]}
    with_peer = {(row["id"], name) for row in preview["returning"] for name in row["devices"]}
    for key in sorted(after - before.keys() - named - exempt):
        if (seen[key].get("first_peer_id"), seen[key]["name"]) not in with_peer:
            yield f"{seen[key]['name']} has regained access unnamed"
    for key in sorted(before.keys() - after - expectation.kept_out - exempt):
        if before[key] not in preview["removed"]:
            yield f"{before[key]} has lost access unnamed"
    for key in sorted(before.keys() & after - exempt):
        if before[key] in preview["removed"] and list(before.values()).count(before[key]) == 1:
            yield f"{before[key]} was said to lose access"
    for row in preview["returning"]:
        if row["id"] not in _without_laptop(run).keys() | expectation.changed_by_deputy:
            yield f"{row['name']} was offered for readmission, but cannot return"
