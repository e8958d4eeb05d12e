"""A host without nftables admits only admins while its mesh has rules or guests, and says so."""

from collections.abc import Iterator

import pytest

from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
NFT = "$(realpath $(command -v nft || echo /usr/sbin/nft))"


@pytest.fixture
def nodes() -> Iterator[tuple[Node, Node, Node]]:
    """An admin, a peer without `nft`, and a client. They have not been started."""
    with make_world() as world:
        admin, bare = (Node(world.host(name), world.wireguard()) for name in ("ada", "bare"))
        bare.host.run(["sh", "-c", f"echo {NFT} >hidden; mount --bind /dev/null $(cat hidden)"])
        yield admin, bare, Node(world.host("laptop"), world.wireguard(), role="client")


def apply_rules(admin: Node) -> None:
    admin.call("rules-apply", mesh=MESH, text="allow: [{from: [ada, non-guests], to: ada}]")


def is_closed(node: Node) -> bool:
    return "rules-closed" in node.problems()


def said(node: Node, *command: str) -> str:
    return " ".join(node.cli(*command, check=False).stdout.split())


def test_the_join_names_the_package_and_the_tunnels_follow_the_rules_and_the_guests(nodes) -> None:
    admin, bare, _ = nodes
    all_at_once([admin.start, bare.start])
    admin.call("new-mesh", name=MESH)
    apply_rules(admin)
    joined = bare.cli("join-mesh", "-", input=admin.call("invite", mesh=MESH)["token"], check=False)
    assert (joined.returncode, "install nftables" in joined.stderr) == (3, True), joined
    assert is_closed(bare)

    admin.call("rules-remove", mesh=MESH)
    wait_for("it answers", lambda: admin.pings(bare.address(MESH)), 30)
    warning = "bare will have no tunnels to non-admins while the mesh has a guest"
    wait_for("invite warns", lambda: warning in admin.cli("invite", "--member", "--tag", "guest").stderr, 10)
    previewed = admin.cli("rules", "diff", "-", input="allow: [{from: ada}]")
    assert "bare cannot enforce rules, so it has no tunnels" in previewed.stderr
    assert warning in admin.cli("grant", "ada", "--tag", "guest").stderr
    wait_for("a guest closes it", lambda: is_closed(bare), 10)

    wait_for("the admin learns it", lambda: f"no tunnels to non-admins in {MESH}" in said(admin, "status"), 10)
    assert "bare has no tunnels to non-admins, because the mesh has guests" in said(admin, "rules", "status")
    assert f"this host has no tunnels to non-admins in {MESH}" in said(bare, "status")


@pytest.mark.long
def test_clients_are_kept_out_and_it_recovers_once_nftables_is_installed(nodes) -> None:
    admin, bare, laptop = nodes
    all_at_once(node.start for node in nodes)
    form_mesh(list(nodes), MESH)
    wait_for("it answers", lambda: laptop.pings(bare.address(MESH)), 30)

    apply_rules(admin)
    wait_for("the rules close it", lambda: is_closed(bare), 10)
    wait_for("the client is out", lambda: not laptop.pings(bare.address(MESH)), 10)
    because = f"has no tunnels to non-admins in {MESH}, because it cannot enforce access rules: nft is not installed"
    wait_for("it knows why", lambda: f"not reached: bare {because}" in said(laptop, "why", "bare"), 10)
    assert f"not reached: this host {because}" in said(bare, "why", "laptop")
    wait_for("the others work", lambda: laptop.pings(admin.address(MESH)), 30)
    up = bare.cli("up", "--no-invite", check=False)
    assert (up.returncode, "install nftables" in up.stderr) == (3, True), up

    bare.host.run(["sh", "-c", "umount $(cat hidden)"])
    wait_for("the rules are loaded", lambda: not is_closed(bare), 60)
    wait_for("allowed packets pass", lambda: bare.pings(admin.address(MESH)), 20)
    assert not admin.pings(bare.address(MESH))
