"""A token with `--via` lets a machine join through a peer that did not exist when the token was made."""

import socket
from pathlib import Path

import pytest

from actors.gossip.edges.key_queries import QUERY, open_answer
from smeg.documents.tokens import read_token
from smeg.wire.code_queries import GREETING_BYTES
from tests.helpers.left_out import need
from tests.helpers.loopback import GOSSIP_PORT, Daemon, daemon_factory, fresh_address
from tests.helpers.nodes import GENEROUS, Node, make_world, wait_for

NAME = "mesh.example.org"


def answer_of(daemon: Daemon) -> bytes:
    with socket.create_connection((daemon.address, GOSSIP_PORT), timeout=GENEROUS) as connection:
        connection.sendall(QUERY)
        with connection.makefile("rb") as received:
            return received.read()[GREETING_BYTES:]


def test_any_peer_at_a_place_lets_a_machine_in_and_tells_strangers_nothing(tmp_path: Path) -> None:
    with daemon_factory() as make:
        admin, server, new = daemons = [make(tmp_path / name) for name in ("admin", "server", "new")]
        for daemon in daemons:
            daemon.start()
        admin.does("new-mesh", "home")
        places = ("--via", f"{fresh_address()}:{GOSSIP_PORT}", "--via", f"{server.address}:{GOSSIP_PORT}")
        token, cancelled = (admin.does("invite", "--uses", uses, *places)["token"] for uses in ("5", "6"))
        assert admin.refuses("invite", "--via", "http://example.org").code == "bad-argument"
        admin.ask("cancel-token", mesh="home", token=next(
            row["id"] for row in admin.ask("list-tokens", mesh="home")["tokens"] if row["uses"] == 6
        ))  # fmt: skip
        server.does("new-mesh", "other")
        server.ask("join-mesh", token=admin.invite("home"))
        wait_for("it has all documents", lambda: server.ask("converge", mesh="home")["converged"], 20)
        admin.kill9()

        one, two = answer_of(server), answer_of(server)
        curve = open_answer(one, read_token(token).mesh)
        assert curve is not None
        assert curve not in one
        assert not {one[at : at + 8] for at in range(len(one) - 8)} & {two[at : at + 8] for at in range(len(two) - 8)}
        assert open_answer(one, "a" * 32) is None

        assert new.refuses("join-mesh", "-", input=cancelled).code == "token-revoked"
        new.does("join-mesh", "-", input=token)
        wait_for("it is a member", lambda: "new" in server.members("home"), 20)


@pytest.mark.long
def test_a_name_with_dead_and_foreign_addresses_leads_to_the_peer_that_has_replaced_the_first_without_udp() -> None:
    need("nft")
    with make_world() as world:
        first, second, foreign, new = nodes = [
            Node(world.host(name), "dry-run", gossipPort=4000) for name in ("first", "second", "foreign", "new")
        ]
        shared = first.host.address(4) + 256
        first.host.run(["ip", "address", "add", f"{shared}/16", "dev", "eth0"])
        addresses = [*(shared + step for step in range(1, 25)), foreign.host.address(4), shared]
        new.host.run(["tee", "/run/hosts"], input="".join(f"{address} {NAME}\n" for address in addresses))
        new.host.run(["mount", "--bind", "/run/hosts", "/etc/hosts"])
        rules = "table inet t { chain c { type filter hook output priority 0; meta l4proto udp drop; }; }"
        new.host.run(["nft", "-f", "-"], input=rules)
        for node in nodes:
            node.start()
        foreign.call("new-mesh", name="home")
        first.call("new-mesh", name="home")
        token = first.call("invite", mesh="home", uses=10, via=[NAME])["token"]
        second.call("join-mesh", token=token)
        first.host.run(["ip", "link", "set", "eth0", "down"])
        second.host.run(["ip", "address", "add", f"{shared}/16", "dev", "eth0"])
        new.call("join-mesh", token=token)
        wait_for("it is a member", lambda: second.states("home").get("new") == "alive", 30)
