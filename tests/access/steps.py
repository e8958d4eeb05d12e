"""The steps of a sequence. Each runs commands in the simulated company, and tells the model what they mean."""

from math import inf

import pytest

from smeg.errors import LocalError
from tests.access.model import SAME_PERSON, Device, Token, changed, merge
from tests.access.sequence import NothingToPickError

NAMES, DEVICE_NAMES, OWNERS = ("ubuntu", "laptop"), ("phone", "phone", "phone", "tablet", "laptop"), ("ada", "bob")
VISITORS = ("priya", "quinn")
"""The people who are invited as guests."""
NEW_OWNERS = [("grant", "--owner", each + SAME_PERSON) for each in OWNERS]
CHANGES = [
    *NEW_OWNERS, ("grant", "--tag", "dev"), ("revoke", "--tag", "dev"),
    ("grant", "--lasts", "2m"), ("grant", "--lasts", "4m"), ("grant", "--lasts", "never"),
]  # fmt: skip


def invite(run):
    admin, owner = run.pick(run.admins()), run.pick([*OWNERS, *OWNERS, None])
    tags, uses, role = run.pick([[], ["dev"]]), run.pick([1, 3]), run.pick(["peer", "peer", "peer", "client"])
    lasts = run.pick([{}, {}, {}, {"lasts": 180}])
    if run.model.inherited_expiry(f"user:{owner}") is not None or (owner and lasts and run.model.rules is None):
        raise NothingToPickError  # See `guest_steps.py`.
    answer = admin.do("invite", owner=owner and owner + SAME_PERSON, tags=tags, uses=uses, role=role, **lasts)
    token = Token(id=answer["id"], ends=answer.get("ends", inf), issuer=admin.id, uses=uses)
    token.tags = frozenset([f"tag:{each}" for each in tags] + ([f"user:{owner}"] if owner else []))
    token.is_for_clients = role == "client"
    run.model.tokens.append(token)
    run.token_texts[token] = answer["token"]
    run.world.run(2)
    return token


def hire(run):
    use_token(run, run.pick(run.outsiders()), invite(run))


def join(run):
    """A token with uses left would give one of its users the same membership back."""
    host = run.pick(run.outsiders())
    recent = run.model.tokens[-4:]
    use_token(run, host, run.pick(each for each in recent if host.id not in each.users or each.state == "gone"))


def use_token(run, host, token):
    peer, text = run.pick(run.peers()), run.token_texts[token]
    run.offline.discard(host)
    host.reset(run.pick(NAMES))
    if not run.model.admits(token, host.id):
        with pytest.raises(LocalError, match=r"refused|expired|admin"):
            host.join(text, via=peer)
        return
    host.join(text, via=peer)
    run.model.join(token, run.node(peer), id=host.id, name=host.configured_name, address=host.view.address)
    run.backups[host] = []
    _back_up(run, host)


def cancel_token(run):
    token = run.pick(each for each in run.model.tokens if run.model.is_valid(each) and each.tags)
    run.pick(run.admins()).does("cancel-token", token.id)
    run.model.cancel(token)


def back_up(run):
    _back_up(run, run.pick(run.employees()))


def _back_up(run, host):
    run.backups[host].append(run.model.back_up(run.node(host), host.disk.copy()))


def leave(run):
    host = run.pick(run.employees())
    _back_up(run, host)
    host.leave()
    run.model.leave(run.node(host))


def restore(run):
    """A machine that has left or was removed tries one of its backups."""
    host = run.pick(host for host in run.outsiders() if run.backups[host])
    node = run.node(host)
    backup = run.pick(each for each in run.backups[host] if each.address == node.address)
    _restore(run, host, backup.disk)
    if node.state == "gone":
        return
    shown = run.founder.shows("members")
    is_back = node.id in (row["node"] for row in (*shown["members"], *shown["expired"]))
    run.model.now = run.founder.runtime.wall()
    if is_back or run.model.must_return(backup):
        run.model.restore(backup)
    else:
        host.reset(node.name)


def roll_back(run):
    """A member is restored from an older backup. If that has a replaced key, `status` names the remedy."""
    host = run.pick(run.employees())
    node = run.node(host)
    backup = run.pick(each for each in run.backups[host] if not each.certificate.is_in_doubt)
    has_old_key = backup.address != node.address
    if has_old_key and (backup.devices or run.model.devices_of(node)):
        raise NothingToPickError  # A peer with devices cannot rotate its key.
    _restore(run, host, backup.disk)
    run.model.restore(backup)
    if has_old_key:
        assert "rotate-key" in host.cli("status").output
        _rotate_key(run, host)


def _restore(run, host, disk):
    run.offline.discard(host)
    host.configured_name = run.node(host).name
    if run.pick(["connected", "restarts alone"]) == "connected":
        host.restore(disk)
        return
    run.world.cut_off(host)
    host.restore(disk)
    host.restart()
    run.world.cut_off()
    run.world.run(45)


def rename(run):
    host = run.pick(run.employees())
    host.configured_name = run.node(host).name = run.pick(NAMES)
    host.restart()


def rotate_key(run):
    _rotate_key(run, run.pick(host for host in run.employees() if not run.model.devices_of(run.node(host))))


def _rotate_key(run, host):
    former = {run.node(host).address, host.view.address}
    host.do("rotate-key", overlap=1)
    assert run.world.run(30, lambda: host.view.address not in former)
    run.model.rotate_key(run.node(host), host.view.address)
    run.world.run(10)


def permit_exit(run):
    """Unlike a tag, a permission needs a new certificate."""
    admin, host = run.pick(run.admins()), run.pick(run.employees())
    if admin.does("grant", host.id, "--exit")["changed"]:
        run.model.certify(run.node(host), [admin.id])
    run.world.run(5)


def grant(run):
    admin, (text, one) = run.pick(run.admins()), run.pick_target()
    command, option, value = run.pick(CHANGES)
    is_expiry = option == "--lasts" and value != "never"
    if one is None or (is_expiry and one.id in run.model.admins):
        admin.refuses(command, text, option, value)
        return
    run.model.cancel_undoing(one, command, option, value, admin.runtime.wall())
    merge(one, changed(one, command, option, value, admin.runtime.wall()))
    admin.does(command, text, option, value)


def partition(run):
    """Two admins that cannot reach each other change or evict the same machine."""
    deputy = run.pick(run.deputies())
    one = run.pick(each for each in run.targets() if run.model.is_valid(each) and each.id not in run.model.admins)
    companions = [host for host in run.others if run.random.random() < 0.4]
    run.world.cut_off(deputy, *companions)
    versions, is_evicted = [], False
    for admin, change in zip((run.founder, deputy), _pick_concurrent_changes(run), strict=True):
        if change == "evict":
            admin.does("evict", one.id)
            is_evicted = True
        else:
            command, option, value = change
            run.model.cancel_undoing(one, *change, admin.runtime.wall())
            versions.append(changed(one, *change, admin.runtime.wall()))
            admin.does(command, one.id, option, value)
    run.world.run(run.pick([2, 25]))
    run.world.cut_off()
    run.world.run(45)
    merge(one, *versions)
    if is_evicted:
        run.model.evict(one)


def _pick_concurrent_changes(run):
    if run.pick(["two owners", "any", "any"]) == "two owners":
        return NEW_OWNERS
    return [run.pick([*CHANGES, "evict"]) for _ in range(2)]


def add_device(run):
    host, name, owner = run.pick(run.peers()), run.pick(DEVICE_NAMES), run.pick([*OWNERS, *OWNERS, None])
    if run.model.is_taken(name, run.node(host)):
        with pytest.raises(LocalError, match=name):
            host.add_device(name)
        return
    device = Device(id=host.add_device(name), name=name, peer=run.node(host))
    run.model.add_device(device)
    if owner:
        run.founder.does("grant", device.id, "--owner", owner + SAME_PERSON)
        device.tags = frozenset([f"user:{owner}"])


def _pick_device(run, devices):
    """A host that may manage one of these devices, the text for it, and what that means there."""
    device = run.pick(devices)
    host = run.pick(host for host in run.active() if host in run.admins() or run.node(host) is device.peer)
    if run.pick(["by name", "by name", "by address"]) == "by address":
        return host, device.address, device
    return host, device.name, run.model.find_device(device.name, run.node(host))


def remove_device(run):
    """Its peer only takes it off the list. Another admin bans its key."""
    named = (each for each in run.model.devices if run.model.listing(each) in ("shown", "unserved"))
    host, text, device = _pick_device(run, named)
    if device is None:
        host.refuses("device", "remove", text)
        return
    host.does("device", "remove", text)
    device.state = "removed" if device.peer is run.node(host) else "gone"


def switch_device(run):
    host, text, device = _pick_device(run, run.served_devices())
    if device is None:
        host.refuses("device", run.pick(["disable", "enable"]), text)
    elif device.state == "in":
        host.does("device", "disable", text)
        device.state = "disabled"
    else:
        host.does("device", "enable", text)
        device.state = "in"


def renew_device(run):
    """Only an admin can move tags or an expiry to the new key."""
    host, text, device = _pick_device(run, run.served_devices())
    if device is None or (host not in run.admins() and (device.tags or device.ends != inf)):
        host.refuses("device", "renew", text, "--public-key", host.new_key())
    else:
        run.model.renew(device, host.renew_device(text))


def evict(run):
    text, one = run.pick_target()
    if one is None:
        run.founder.refuses("evict", text)
    else:
        _evict(run, text, one)


def evict_admin(run):
    one = run.pick(each for each in run.targets() if each.id in run.model.admins)
    _evict(run, one.id, one)


def _evict(run, text, one):
    run.founder.does("evict", text)
    run.model.evict(one)


def evict_owner(run):
    owner = run.pick(owner for owner in (*OWNERS, *VISITORS) if run.model.owned_by(f"user:{owner}"))
    run.founder.does("evict-owner", owner + SAME_PERSON)
    run.model.evict_owner(owner)


def forget(run):
    offline = (run.node(host) for host in run.others if host in run.offline)
    node = run.pick(each for each in offline if run.model.is_valid(each) and each.id not in run.model.admins)
    run.founder.does("forget", node.id)
    node.state = "forgotten"


def add_admin(run):
    host = run.pick(host for host in run.employees() if host not in run.admins() and run.node(host).ends == inf)
    run.founder.does("admin", "add", host.id)
    run.model.admins[host.id] = set()


def remove_admin(run):
    node = run.pick(each for each in run.targets() if each.id in run.model.admins)
    run.founder.does("admin", "remove", node.id)
    run.model.remove_admin(node)


def undo_grants(run):
    """Afterwards the machine is as before the theft. Or it is out and listed, and the admin decides anew."""
    stolen = run.pick(run.deputies())
    one = run.pick(each for each in run.targets() if run.model.is_valid(each) and each.id not in run.model.admins)
    since = _steal(run)
    for number in range(run.pick([1, 2])):
        stolen.does("grant", one.id, "--lasts", f"{number + 1}d", "--tag", f"loot{number}")
    if _undo(run, stolen, since):
        assert run.founder.ports_for(one.address) is None
        run.founder.does("grant", one.id, "--tag", "dev", "--owner", "ada" + SAME_PERSON)
        one.ends, one.tags = 0, frozenset(["tag:dev", "user:ada"])


def undo_device_theft(run):
    """The thief enables or renews the device of another peer. The undo keeps out that one, and no other."""
    stolen = run.pick(run.deputies())
    device = run.pick(each for each in run.served_devices() if each.peer is not run.node(stolen))
    since = _steal(run)
    if device.state == "disabled":
        stolen.does("device", "enable", device.address)
    else:
        former, device = device, run.model.renew(device, stolen.renew_device(device.address))
        former.tags = device.tags  # The undo gives them back.
    assert _undo(run, stolen, since) == [device.id]
    assert run.founder.ports_for(device.address) is None
    _evict(run, device.id, device)


def _steal(run):
    """Returns a time after all that the admin has rightly done."""
    run.world.run(3)
    return run.founder.runtime.wall() - 2


def _undo(run, stolen, since):
    """Returns the ids of the machines that are kept out."""
    answer = run.founder.does("admin", "remove", stolen.id, "--undo", f"{run.founder.runtime.wall() - since}s")
    run.model.remove_admin(run.node(stolen))
    return [each["id"] for each in answer["kept_out"]]


def switch_off(run):
    host = run.pick(run.employees())
    run.offline.add(host)
    host.crash()
    run.world.run(40)


def switch_on(run):
    host = run.pick(host for host in run.others if host in run.offline)
    run.offline.remove(host)
    host.start()
    run.world.run(15)
    if run.state(host) == "forgotten":
        run.node(host).state = "in"


def wait(run):
    run.world.run(70)


OPENING = (hire, hire, hire, add_admin, add_device, add_device)
"""Most steps need something to remove."""
WEIGHTS = {
    invite: 3, hire: 6, join: 4, add_admin: 5, add_device: 5, grant: 4, permit_exit: 2, partition: 3,
    rename: 1, rotate_key: 1, renew_device: 2, switch_device: 2, wait: 1,
    back_up: 1, restore: 5, roll_back: 3, switch_off: 2, switch_on: 2,
    leave: 4, forget: 6, cancel_token: 1, remove_device: 3, evict: 3, evict_admin: 2, evict_owner: 3, remove_admin: 2,
    undo_grants: 1, undo_device_theft: 2,
}  # fmt: skip
