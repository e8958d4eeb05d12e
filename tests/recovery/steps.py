"""The steps of a theft: what the owner builds beforehand, what the thief runs, and what happens meanwhile.

The oracle needs to know nothing of the thief's commands, because none of them may last.
"""

from unittest.mock import ANY

from tests.access.company import rules_text
from tests.access.sequence import NothingToPickError
from tests.recovery.oracle import DeputysChange, snapshot

TAGS, OWNERS, GUEST = ("dev", "storage", "loot"), ("ada", "bob"), "priya"
DEVICES, NAMES, DOMAINS = ("phone", "tablet", "watch"), ("printer", "bank"), ("corp.example", "lab.example")
DAY = 86_400


def apply_rules(run, admin):
    for _ in range(run.pick([1, 1, 3])):
        text = rules_text({run.pick(["", "tag:dev", "user:ada"]): run.pick(range(20, 80))})
        run.request(admin, "rules-apply", text=text, replace=True, offline=True)


def try_rules(run, admin):
    run.request(admin, "rules-apply", text=rules_text({"": 99}), replace=True, offline=True, trial=run.pick([10, 600]))


def remove_rules(run, admin):
    run.request(admin, "rules-remove", offline=True)


def grant(run, admin):
    options = run.pick([("--tag", run.pick(TAGS)), ("--owner", run.pick(OWNERS))])
    run.attempt(admin, "grant", run.pick_machine(admin), *options)


def permit(run, admin):
    run.attempt(admin, "grant", run.pick_node(admin), *run.pick([["--exit"], ["--prefix", "192.168.7.0/24"]]))


def change_role(run, admin):
    run.attempt(admin, "grant", run.pick_node(admin), "--role", run.pick(["peer", "client"]))


def revoke(run, admin):
    options = run.pick([("--tag", run.pick([*TAGS, "guest"])), ("--exit",), ("--prefix", "192.168.7.0/24")])
    run.attempt(admin, "revoke", run.pick_machine(admin), *options)


def set_expiry(run, admin):
    run.attempt(admin, "grant", run.pick_machine(admin), "--lasts", run.pick(["1s", "1s", "20s", "9d", "never"]))


def extend_guest(run, admin):
    run.attempt(admin, "extend-owner", GUEST, "--lasts", "9d")


def change_reach(run, admin):
    run.attempt(admin, run.pick(["grant", "revoke"]), "--owner", GUEST, "--reach", run.pick(["host2:6", "host3:7"]))


def add_name(run, admin):
    run.attempt(admin, "name", "add", run.pick(NAMES), run.pick_node(admin), "--replace")


def forward_domain(run, admin):
    second = run.maybe("--second", run.pick_node(admin))
    run.attempt(admin, "name", "forward", run.pick(DOMAINS), run.pick_node(admin), *second, "--replace")


def add_service(run, admin):
    providers, ports = [run.pick_node(admin)], [run.pick(["80", "443"])]
    run.request(admin, "add-service-address", name="wiki", providers=providers, ports=ports, replace=True)


def remove_name(run, admin):
    run.attempt(admin, "name", "remove", run.pick([*NAMES, *DOMAINS, "wiki"]))


def change_ipv4(run, admin):
    options = run.pick([("on", "--range", f"172.{run.pick(range(16, 32))}.0.0/16"), ("off",)])
    run.attempt(admin, "ipv4", *options, "--offline")


def add_device(run, admin):
    peer = run.pick(run.peers())
    options = ["--public-key", admin.new_key(), *(("--peer", peer.id) if peer is not admin else ())]
    options += run.maybe("--spare", run.pick(each.id for each in run.peers() if each is not peer), probability=0.4)
    options += run.pick([(), ("--owner", run.pick(OWNERS)), ("--tag", "dev"), ("--lasts", "2d", "--owner", "bob")])
    run.attempt(admin, "device", "add", run.pick(DEVICES), *options)


def renew_device(run, admin):
    run.attempt(admin, "device", "renew", run.pick_device(admin), "--public-key", admin.new_key())


def switch_device(run, admin):
    device = run.pick_device(admin)
    for command in run.pick([["disable"], ["enable"], ["disable", "enable"]]):
        run.attempt(admin, "device", command, device)


def remove_device(run, admin):
    run.attempt(admin, "device", "remove", run.pick_device(admin))


def invite(run, admin, *options):
    answer = run.attempt(admin, "invite", "--uses", run.pick(["1", "3"]), *options)
    if answer is not None and admin is run.laptop:
        run.tokens.append(answer["token"])
    return answer


def cancel_token(run, admin):
    answer = run.attempt(admin, "list-tokens") or {}
    run.attempt(admin, "cancel-token", run.pick(row["id"] for rows in answer.values() for row in rows))


def evict(run, admin):
    run.attempt(admin, "evict", run.pick_node(admin), "--yes", *run.maybe("--with-admitted"))


def evict_owner(run, admin):
    run.attempt(admin, "evict-owner", run.pick([*OWNERS, GUEST]), "--yes")


def remove_everybody(run, admin):
    command, *options = run.pick([("evict", "--yes"), ("evict", "--yes"), ("grant", "--lasts", "1s")])
    nodes = [row["node"][:12] for row in run.listed(admin, "members")]
    for node in run.random.sample(nodes, len(nodes)):
        run.attempt(admin, command, node, *options)


def forget(run, admin):
    host = run.pick(host for host in run.members if host in run.off)
    run.run(20)
    run.attempt(admin, "forget", host.id[:12])


def remove_admin(run, admin):
    target = run.pick(filter(None, [run.deputy, run.deputy, admin]))
    undo = run.pick([(), ("--undo", "1d"), ("--undo", f"{round(run.runtime.time - run.built_at)}s")])
    if run.attempt(admin, "admin", "remove", target.id[:12], *undo) and undo:
        run.undone_admins.add(target)


def rename(run, admin):
    """The simulator has no configuration file for `smeg-cli rename`."""
    admin.configured_name = run.pick(["host2", "host3", "printer"])
    run.note(f"{admin.name} is renamed to {admin.configured_name}")
    _restart(run, admin)


def leave(run, admin):
    run.request(admin, "leave-mesh")


def set_clock(run, admin):
    error = run.pick([-40 * DAY, -400, 400, 200 * DAY])
    run.note(f"the thief's clocks are off by {error} s")
    for host in (admin, *run.accomplices):
        host.runtime.wall_error = error
    _restart(run, admin)


def bring_accomplice(run, admin):
    host = run.pick(host for host in run.accomplices if host.view is None)
    if run.happens(0.6):
        invite(run, admin, *run.maybe("--tag", "dev"), *run.maybe("--exit"))
    run.try_token(host, run.pick(run.tokens[-2:]), via=run.pick(run.peers()))


def rotate_accomplices_key(run, admin):
    """While the laptop is off, another admin's daemon signs the new certificate."""
    host = run.pick(host for host in run.accomplices if host.view is not None)
    _restart(run, admin, after=lambda: (run.run(12), run.request(host, "rotate-key", overlap=1), run.run(5)))


def _restart(run, host, after=lambda: None):
    if host not in run.off:
        run.switch_off(host)
    after()
    run.switch_on(host)


THIEF = {
    apply_rules: 3, try_rules: 1, remove_rules: 1, grant: 3, permit: 3, change_role: 2, revoke: 2, set_expiry: 4,
    extend_guest: 1, change_reach: 1, add_name: 1, forward_domain: 1, add_service: 1, remove_name: 2, change_ipv4: 1,
    add_device: 3, renew_device: 3, switch_device: 3, remove_device: 3, cancel_token: 1, evict: 4, evict_owner: 2,
    remove_everybody: 1.5, forget: 3, remove_admin: 3, rename: 0.5, leave: 0.2, set_clock: 1.5,
    bring_accomplice: 5, rotate_accomplices_key: 4,
}  # fmt: skip
OWNER = {
    apply_rules: 1, grant: 3, permit: 1, add_name: 1, forward_domain: 1, add_service: 1, change_ipv4: 1, invite: 2,
    add_device: 5, renew_device: 1, switch_device: 2, remove_device: 0.5,
}  # fmt: skip


def build(run):
    """Set the mesh up as its owner has it before the theft."""
    laptop = run.laptop
    if run.happens(0.5):
        run.deputy = run.nas
        run.note(f"{run.deputy.name} becomes an admin")
        run.add_admin(run.deputy)
    admins = list(filter(None, [laptop, run.deputy]))
    guests = []
    for host in run.others[: run.pick([1, 2])]:
        guest = ("--member", "--owner", GUEST, "--reach", "host2:6", "--lasts", "2d")
        options = run.pick([("--owner", "ada"), ("--role", "client"), ("--role", "client", "--owner", "bob"), guest])
        assert run.try_token(host, invite(run, run.pick(admins), *options)["token"], via=run.pick(run.peers()))
        run.members.append(host)
        guests += [host] if options is guest else []
    run.built_at = run.runtime.time
    for _ in range(7):
        run.take_steps(OWNER, 1, run.pick(admins))
    if len(run.members) == 4 and run.happens(0.4):
        run.attempt(run.pick(admins), "evict", run.members.pop().id[:12], "--yes")
    run.rescuers = [run.pick(host for host in run.members if host not in guests) for _ in range(2)]
    for host in guests:
        if run.happens(0.5):
            run.attempt(laptop, "grant", host.id[:12], "--lasts", "1s")


def restart_member(run):
    _restart(run, run.pick(run.members))


def switch_member(run):
    host = run.pick(run.members)
    run.switch_on(host) if host in run.off else run.switch_off(host)


def partition(run):
    side = [host for host in run.hosts if run.happens(0.3)]
    run.note(f"cut off: {[host.name for host in side]}")
    run.cut_off(*side)


def heal(run):
    run.heal()
    run.run(5)


def wait(run):
    run.run(15)


FAULTS = {restart_member: 3, switch_member: 3, partition: 2, heal: 2, wait: 1}


def _as_deputy(run, subject, field, change, command):
    """The other admin runs `command`, which should turn the value of a field into `change(value)`."""
    if run.deputy in run.off or run.deputy.view is None:
        raise NothingToPickError
    seen = snapshot(run.deputy).get(subject, {}).get(field)
    if command() is not None:
        run.deputys_changes.append(DeputysChange(subject, field, seen, change))


def deputy_applies_rules(run, deputy):
    text = rules_text({"": run.pick(range(100, 200))})
    arguments = {"text": text, "replace": True, "offline": True}
    _as_deputy(run, "mesh", "rules", lambda _: text, lambda: run.request(deputy, "rules-apply", **arguments))


def deputy_grants(run, deputy):
    node = run.pick(run.members).id
    argv = "grant", node[:12], "--tag", "audited"
    _as_deputy(run, node, "tags", lambda tags: tags | {"audited"}, lambda: run.attempt(deputy, *argv))


def deputy_disables(run, deputy):
    device = run.pick_device(deputy)
    _as_deputy(run, device, "disabled", lambda _: True, lambda: run.attempt(deputy, "device", "disable", device))


def deputy_adds_device(run, deputy):
    name = f"own{len(run.deputys_changes)}"
    answer = run.attempt(deputy, "device", "add", name, "--public-key", deputy.new_key())
    if answer is not None and (fields := snapshot(deputy).get(answer["address"])):
        run.deputys_changes.append(DeputysChange(answer["address"], None, None, lambda _: fields | {"number": ANY}))


def deputy_evicts(run, deputy):
    node = run.pick(host for host in run.members if host not in (run.web, deputy, *run.rescuers)).id
    _as_deputy(run, node, None, lambda _: None, lambda: run.attempt(deputy, "evict", node[:12], "--yes"))


def deputy_evicts_laptop(run, deputy):
    run.attempt(deputy, "evict", run.laptop.id[:12], "--yes")


DEPUTY = {
    deputy_applies_rules: 2, deputy_grants: 2, deputy_adds_device: 2, deputy_disables: 1, deputy_evicts: 1,
    deputy_evicts_laptop: 1.5,
}  # fmt: skip


def let_time_pass(run, count):
    """The thief's commands, between faults and the other admin's work."""
    for _ in range(count):
        run.take_steps(THIEF, 1, run.laptop)
        if run.happens(0.3):
            run.take_steps(FAULTS, 1)
        if run.deputy and run.happens(0.25):
            run.take_steps(DEPUTY, 1, run.deputy)
