"""Members of two meshes reach each other through a bridge whose packet filter drops what it forwards. The daemon of the
bridge adds rules that let it through."""

from __future__ import annotations

from tests.nodes import Node, all_at_once, form_mesh, make_world, wait_for

MESHES = ("home", "office")
FIREWALL = """
flush ruleset
table inet filter {
  chain forward {
    type filter hook forward priority 0; policy accept;
    ct state established,related accept
    tcp dport 22 accept
    reject
  }
}
"""
SOON = 12.0
"""seconds. The regular check of the daemon would take longer."""


def test_a_filter_is_opened_after_each_reload_and_no_rule_stays_at_the_end() -> None:
    with make_world() as world:
        backend = world.wireguard()
        peer = Node(world.host("peer"), backend, advertiseRoutes=True)
        x, y = (Node(world.host(name), backend) for name in ("x", "y"))
        all_at_once(node.start for node in (peer, x, y))
        for mesh, node in zip(MESHES, (x, y), strict=True):
            form_mesh([peer, node], mesh)
        address = y.address(MESHES[1])
        wait_for("they ping each other", lambda: x.pings(address), 30)

        def load() -> None:
            peer.host.run(["nft", "-f", "-"], input=FIREWALL)

        def ours() -> list[str]:
            lines = peer.host.run(["nft", "list", "ruleset"]).stdout.splitlines()
            return [line.strip() for line in lines if "smegmesh" in line]

        def problems() -> list[str]:
            return [row["code"] for row in peer.call("status")["problems"]]

        for _ in range(2):
            load()
            wait_for("the daemon lets them through", lambda: x.pings(address), SOON)
        rules = {
            rule
            for mesh in MESHES
            for rule in (
                f'iifname "smeg-*" oifname "smeg-{mesh}" accept comment "smegmesh smeg-{mesh} from members"',
                f'iifname "smeg-{mesh}" oifname "smeg-*" accept comment "smegmesh smeg-{mesh} to members"',
            )
        }
        wait_for("it has a rule for each direction", lambda: {*ours()} == rules and len(ours()) == 4, SOON)
        wait_for("no problem is left", lambda: problems() == [], SOON)

        peer.kill9()
        assert len(ours()) == 4
        peer.start()
        wait_for("they ping each other after a crash", lambda: x.pings(address), 30)
        assert len(ours()) == 4

        with (peer.host.folder / "node.yaml").open("a") as file:
            file.write("packetFilter: leave\n")
        peer.call("reload")
        wait_for("the filter is left alone", lambda: ours() == [], SOON)
        wait_for("the status says what is dropped", lambda: {*problems()} == {"packet-filter"}, SOON)
        assert not x.pings(address)
        text = (peer.host.folder / "node.yaml").read_text()
        (peer.host.folder / "node.yaml").write_text(text.replace("leave", "manage"))
        peer.call("reload")
        wait_for("they ping each other again", lambda: x.pings(address), SOON)

        peer.stop()
        assert ours() == []
