"""Tests the admin's lists, the ACL's names, routes and the warnings of an undo, which the model leaves out."""

from ipaddress import IPv6Network

import pytest

from smeg.documents.addresses import overlay_prefix
from smeg.errors import LocalError
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from tests.access.company import Company
from tests.mesh.added_devices import KEY

pytestmark = pytest.mark.slow


def with_deputy():
    world = Company(3)
    admin, deputy, _ = world.hosts
    world.hire(deputy)
    admin.does("admin", "add", deputy.name)
    return world, *world.hosts


def absent(host, *options):
    return {row["name"]: row["state"] for row in host.does("members", *options or ["--all"])["absent"]}


@pytest.mark.also_quick
def test_another_admins_token_is_listed_and_ends_with_its_owner():
    _, admin, deputy, laptop = with_deputy()
    hers, other = deputy.do("invite", owner="ada", tags=["dev"], lasts=3600), admin.do("invite")
    admin.world.run(3)
    (line,) = (line for line in admin.cli("list-tokens").stdout.splitlines() if hers["id"] in line)
    assert line.split()[-2:] == ["ada", "dev"]
    assert [row["ends"] for row in admin.does("list-tokens")["other_tokens"]] == [hers["ends"]]
    ended = admin.does("evict-owner", "ada")
    assert ended["cancelled_tokens"] == [hers["id"]]
    assert other["id"] in ended["warnings"][0]["message"]
    assert deputy.does("list-tokens")["tokens"] == []
    with pytest.raises(LocalError, match="cancelled"):
        laptop.ask("join-mesh", token=hers["token"])


def test_what_could_return_is_listed_after_a_restart_until_it_is_evicted():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer, "--owner", "bob")
    phone, tablet = peer.add_device("phone"), admin.add_device("tablet")
    for address in (phone, tablet):
        admin.does("grant", address, "--owner", "ada")
    admin.does("device", "remove", "tablet")
    backup = peer.leave()
    admin.restart()
    assert absent(admin) == {"host2": "left", "phone": "unserved", "tablet": "removed"}
    assert absent(admin, "--owner", "user--bob") == {"host2": "left"}
    assert "phone.host2" in admin.cli("members", "--owner", "ada").stdout
    admin.does("evict-owner", "ada")
    peer.restore(backup)
    assert (absent(admin), admin.ports_for(phone), admin.ports_for(peer.view.address)) == ({}, None, {3})


def test_a_backup_of_the_former_owner_is_void_once_the_machine_has_joined_again():
    world = Company(2)
    admin, laptop = world.hosts
    hers = world.hire(laptop, "--owner", "ada")
    backup = laptop.leave()
    world.hire(laptop, "--owner", "bob")
    world.network.blocked = {(admin.name, laptop.name), (laptop.name, admin.name)}  # It learns of nothing newer.
    laptop.restore(backup)
    world.network.blocked = set()
    assert not world.run(60, lambda: admin.ports_for(hers) is not None)
    assert [each["evicted"] for each in admin.does("evict-owner", "bob")["evictions"]] == ["host2"]


@pytest.mark.parametrize("options", [["--ephemeral"], ["--uses", "2"]])
def test_an_ephemeral_token_or_one_with_uses_left_admits_a_machine_again(options):
    admin, laptop = Company(2).hosts
    token = admin.does("invite", *options)["token"]
    laptop.join(token)
    laptop.leave()
    laptop.join(token)
    assert admin.ports_for(laptop.view.address) == set()


@pytest.mark.parametrize("has_left", [False, True])
def test_rules_may_name_an_absent_member_and_its_device(has_left):
    world = Company(2)
    admin, laptop = world.hosts
    address, phone = world.hire(laptop), laptop.add_device("phone")
    admin.does("grant", phone, "--owner", "ada")
    backup = laptop.leave() if has_left else admin.does("grant", "host2", "--lasts", "1s")
    rules = "allow: [{from: [host2, phone], ports: 3}]\ntests: [{from: phone, to: host1, port: 3, reach: yes}]"
    assert "apply when it is back" in admin.cli("rules", "check", "-", input=rules).output
    admin.do("rules-apply", text=rules)
    laptop.restore(backup) if has_left else admin.does("grant", "host2", "--lasts", "1h")
    assert world.run(60, lambda: admin.ports_for(address) == admin.ports_for(phone) == {3})


def test_a_machine_that_has_left_shadows_no_namesake_in_the_rules():
    world = Company(3)
    admin, old, new = world.hosts
    world.hire(old)
    old.leave()
    new.reset(old.name)
    address = world.hire(new)
    admin.do("rules-apply", text="allow: [{from: host2, ports: 3}]")
    assert world.run(10, lambda: admin.ports_for(address) == {3})


def test_a_new_invitation_says_that_it_extends_nothing():
    world = Company(2)
    admin, laptop = world.hosts
    world.hire(laptop, "--lasts", "30s")
    token = admin.does("invite", "--lasts", "30d")["token"]
    for status in (0, 1):
        done = laptop.cli("join-mesh", "-", input=token)
        assert (done.exit_code, "does not extend" in done.stderr, "--lasts" in done.stderr) == (status, True, True)
        world.run(30)


def test_a_bridge_carries_nothing_while_its_access_has_expired():
    world = Company(3, routes=RoutePolicy(general=MeshPolicy(bridge=True)))
    admin, bridge, far = world.hosts
    world.hire(bridge)
    far.ask("new-mesh", name="work")
    bridge.ask("join-mesh", token=far.ask("invite", mesh="work")["token"])

    def is_routed():
        prefix = overlay_prefix(admin.view.id)
        return any(route.prefix.subnet_of(prefix) for route in far.dashboard.find("work").chosen_routes)

    assert world.run(30, is_routed)
    admin.does("grant", bridge.name, "--lasts", "3s")
    assert world.run(10, lambda: not is_routed())
    admin.does("grant", bridge.name, "--lasts", "1h")
    assert world.run(90, lambda: is_routed() and admin.view.chosen_routes)


def test_peers_and_clients_block_the_expired_device_of_an_unsupported_peer():
    world = Company(3)
    admin, old, client = world.hosts
    old.kill()
    old.start(protocol=12)
    world.run(1)
    world.hire(old)
    world.hire(client, "--role", "client")
    phone = IPv6Network(old.add_device("phone"))

    def accepts(host):
        """WireGuard accepts a source only from the peer with the longest matching prefix."""
        allowed = ((prefix, key) for key, peer in host.view.plan.peers.items() for prefix in peer.allowed_ips)
        _, key = max(((prefix.prefixlen, key) for prefix, key in allowed if phone.subnet_of(prefix)), default=(0, b""))
        return key in (member.certified.wireguard for member in host.view.table.values())

    for lasts, is_accepted in (("1s", False), ("1h", True)):
        admin.does("grant", "phone", "--lasts", lasts)
        assert [accepts(admin), accepts(client)] == [is_accepted] * 2


@pytest.mark.parametrize(
    ("command", "warning"),
    [
        (["evict", "host3"], "the eviction of host3"), (["revoke", "host3", "--tag", "dev"], "the tag dev"),
        (["grant", "host3", "--lasts", "1s"], "permanent access"), (["evict-owner", "bob"], "works again"),
        (["revoke", "host3", "--exit"], "revoked permissions"), (["admin", "remove", "host3"], "the admin host3"),
    ],
)  # fmt: skip
def test_an_undo_names_the_access_that_it_brings_back(command, warning):
    world, admin, deputy, laptop = with_deputy()
    admin.does("invite", "--owner", "bob")
    world.hire(laptop, "--tag", "dev", "--exit")
    if command[0] == "admin":
        admin.does("admin", "add", "host3")
    deputy.does(*command)
    answer = admin.does("admin", "remove", deputy.name, "--undo", "4s")
    assert ([warning in each["message"] for each in answer["warnings"]], answer["kept_out"]) == ([True], [])


def test_an_undo_names_each_evicted_user_of_one_token():
    world = Company(4)
    admin, deputy, *users = world.hosts
    world.hire(deputy)
    admin.does("admin", "add", deputy.name)
    token = admin.does("invite", "--uses", "2")["token"]
    for user in users:
        user.join(token)
    for user in users:
        deputy.does("evict", user.name)
    warnings = admin.does("admin", "remove", deputy.name, "--undo", "6s")["warnings"]
    undone = [each["message"].split()[3] for each in warnings if each["message"].startswith("the eviction of")]
    assert undone == [user.name for user in users]


def test_an_undo_never_leaves_a_mesh_open_because_its_rules_are_lost():
    world, stolen, admin, laptop = with_deputy()
    address = world.hire(laptop)
    world.run(30)
    for port in (1, 2):
        stolen.apply(port)
    world.run(2)
    admin.disk.lose_journal()
    assert "rules are lost" in admin.does("admin", "remove", stolen.name, "--undo", "10s")["warnings"][0]["message"]
    assert admin.ports_for(address) == {2}


def test_an_undo_returns_a_machine_to_its_owner_and_names_the_thiefs_device():
    world, admin, stolen, laptop = with_deputy()
    world.hire(laptop, "--owner", "ada")
    for options in (["--tag", "dev"], ["--owner", "eve"], ["--tag", "loot"]):
        stolen.does("grant", "host3", *options)
    admin.do("add-device", name="backdoor", wireguard=KEY, remote=True)  # As a peer runs an admin's request.
    admin.disk.lose_journal()
    answer = admin.does("admin", "remove", stolen.name, "--undo", "6s")
    assert "backdoor" in answer["warnings"][0]["message"]
    assert [row["tags"] for row in admin.does("members", "--owner", "ada")["expired"]] == [["user--ada"]]


def test_why_and_a_second_join_say_that_access_has_expired():
    admin, laptop = Company(2).hosts
    laptop.join(token := admin.does("invite", "--tag", "dev")["token"])
    admin.add_device("phone")
    for name in ("phone", "host2"):
        admin.does("grant", name, "--tag", "dev", "--lasts", "1s")
        assert f"the access of {name} has expired" in admin.cli("why", name, "host1", "--port", "1").output
    laptop.leave()
    with pytest.raises(LocalError, match="has expired"):
        laptop.join(token)


def test_evictions_name_the_rules_and_the_devices_that_they_affect():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    for name in ("phone", "tablet"):
        peer.add_device(name)
    admin.do("rules-apply", text="allow: [{from: phone}]")
    assert admin.does("evict", "phone")["warnings"][0]["message"].startswith("the access rules refer to phone,")
    assert admin.does("evict", "host2")["warnings"][-1]["message"].endswith("access: tablet")


def test_an_admin_that_has_left_loses_its_role_with_its_owner():
    admin, laptop = Company(2).hosts
    laptop.join(admin.does("invite", "--owner", "ada", "--uses", "2")["token"])
    admin.does("admin", "add", laptop.name)
    laptop.leave()
    admin.does("evict-owner", "ada")
    assert [row["name"] for row in admin.does("admin", "list")["admins"]] == [admin.name]
