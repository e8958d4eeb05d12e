"""A daemon with `tokenFile` or `SMEG_TOKEN` makes itself a member, and says why as long as it is none."""

import json
from collections.abc import Iterator

import pytest

from scenarios.real.hosts import World
from smeg.errors import LocalError
from tests.helpers.nodes import Node, make_world, wait_for, wait_for_value

TOKEN_FILE = "/run/home/token"


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        yield made


@pytest.fixture
def admin(world: World) -> Node:
    node = Node(world.host("admin"), "dry-run")
    node.start()
    node.call("new-mesh", name="fleet")
    return node


def invite(admin: Node) -> str:
    return str(admin.call("invite", mesh="fleet", uses=5)["token"])


def said(node: Node) -> str:
    return " | ".join(f"{each['code']}: {each['message']}" for each in node.call("status")["problems"])


def meshes(node: Node) -> list[str]:
    return [row["name"] for row in node.call("list-meshes")["meshes"] if row["state"] == "active"]


def await_member(node: Node) -> None:
    wait_for_value("it is a healthy member", lambda: (meshes(node), said(node)), (["fleet"], ""), 30)


def restart(node: Node) -> None:
    node.stop()
    node.start()


def test_a_token_file_may_come_late_and_in_pieces_and_may_go_afterwards(world: World, admin: Node) -> None:
    node = Node(world.host("web"), "dry-run", tokenFile=TOKEN_FILE, logLevel="debug")
    file, token = node.host.folder / "token", invite(admin)
    node.start()
    wait_for("it names the file", lambda: f"{TOKEN_FILE} yet: cannot read it" in said(node), 5)
    assert node.call("status")["healthy"] is False
    file.write_text(token[:200])
    wait_for("it says what is wrong", lambda: "cut short" in said(node), 5)
    file.write_text(f"# for the web servers\r\n{json.dumps({'token': token})}\r\n", encoding="utf-16")
    await_member(node)
    file.unlink()
    restart(node)
    await_member(node)
    assert token[-40:] not in node.log()


@pytest.mark.long
def test_it_keeps_trying_until_a_member_answers(world: World, admin: Node) -> None:
    node = Node(world.host("web"), "dry-run")
    token = invite(admin)
    admin.stop()
    node.start("env", f"SMEG_TOKEN={token}", "SMEG_NAME=web-7")
    wait_for("it says why", lambda: "with SMEG_TOKEN yet: no member of fleet answered" in said(node), 30)
    assert "no member of fleet answered" in node.log()
    admin.start()
    await_member(node)
    wait_for("the variable wins over the file", lambda: "web-7" in admin.members("fleet"), 5)


@pytest.mark.long
@pytest.mark.parametrize("how", ["leave-mesh", "evict"])
def test_a_node_that_has_left_or_was_evicted_stays_out_until_a_command_joins_it(
    world: World, admin: Node, how: str
) -> None:
    node = Node(world.host("web"), "dry-run", tokenFile=TOKEN_FILE)
    file = node.host.folder / "token"
    file.write_text(invite(admin))
    node.start()
    await_member(node)
    if how == "evict":
        wait_for("the admin knows it", lambda: "web" in admin.members("fleet"), 5)
        admin.call("evict", mesh="fleet", node="web")
    else:
        node.call("leave-mesh", mesh="fleet")
    wait_for("it stays out", lambda: "stays-out" in node.problems(), 10)

    # Neither another mesh, a restart nor a token that would work makes it forget that.
    node.call("new-mesh", name="other")
    file.write_text(invite(admin))
    restart(node)
    # `evicted` is shown too if the mesh was still being removed when the other one was created.
    wait_for_value("it stays out", lambda: (meshes(node), "stays-out" in node.problems()), (["other"], True), 10)
    node.call("join-mesh", token=file.read_text())
    wait_for_value("it is back", node.problems, [], 10)
    assert not list((node.host.folder / "state").glob("stays-out.*"))


@pytest.mark.long
def test_programs_that_the_daemon_starts_do_not_get_the_token(world: World, admin: Node) -> None:
    node = Node(world.host("web"), world.wireguard(), postUp="/bin/sh -c 'env > /run/home/hook'")
    folder = node.host.folder
    (folder / "bin").mkdir()
    (folder / "bin/nft").write_text('#!/bin/sh\nenv >> /run/home/child\nexec /usr/sbin/nft "$@"\n')
    (folder / "bin/nft").chmod(0o755)
    node.start("sh", "-c", 'SMEG_TOKEN=$0 PATH=/run/home/bin:$PATH exec "$@"', token := invite(admin))
    wait_for("it is a member", lambda: meshes(node) == ["fleet"], 30)
    wait_for("both have run", lambda: (folder / "hook").exists() and (folder / "child").exists(), 10)
    assert token not in (folder / "hook").read_text() + (folder / "child").read_text() + node.log()


@pytest.mark.long
def test_alias_and_services_follow_the_file_and_commands_leave_them_alone(world: World, admin: Node) -> None:
    node = Node(world.host("web"), "dry-run", tokenFile=TOKEN_FILE, alias="shop", services="http:80")
    (node.host.folder / "token").write_text(invite(admin))

    def card() -> object:
        row = admin.members("fleet").get("web", {})
        return row.get("alias"), [(each["name"], each["port"]) for each in row.get("services", [])]

    node.start()
    wait_for_value("the admin sees them", card, ("shop", [("http", 80)]), 10)
    for words in (("put-alias", "mall"), ("delete-service", "http"), ("set-service", "http", "--port", "81")):
        with pytest.raises(LocalError, match="in the configuration of smeg-node"):
            node.ask_in_process(*words)
    assert node.ask_in_process("put-alias", "shop")["changed"] is False
    node.ask_in_process("set-service", "ssh", "--port", "22")

    node.reconfigure(meshes={"fleet": {"alias": "admin", "services": {"name": "http", "port": 8080, "text": "a=b"}}})
    wait_for_value("it takes nobody's name", card, ("", [("http", 8080), ("ssh", 22)]), 10)
    assert node.problems() == ["alias-taken"]
    node.reconfigure(meshes=None, alias=None, services=None)
    wait_for_value("only what the command has set stays", card, ("", [("ssh", 22)]), 10)
    await_member(node)


@pytest.mark.long
def test_files_alone_set_up_an_exit_by_its_name_and_a_shared_network(world: World, admin: Node) -> None:
    token = admin.call("invite", mesh="fleet", uses=3, exit=True, prefixes=["198.51.100.0/24"])["token"]
    paris, rome = (Node(world.host(name), "dry-run", exitOffer=True) for name in ("paris", "rome"))
    user = Node(world.host("user"), "dry-run", exitUse="paris", share="198.51.100.0/24")
    for node in (user, paris, rome):
        node.start("env", f"SMEG_TOKEN={token}")

    def used() -> dict[str, bool]:
        return {row["name"]: row["used"] for row in user.call("exits")["exits"]}

    wait_for_value("it uses that exit only", used, {"paris": True, "rome": False}, 20)
    wait_for("it shares", lambda: [row["site"] for row in admin.call("shares")["shares"]] == ["user"], 10)
    with pytest.raises(LocalError, match="set by exitUse"):
        user.ask_in_process("exit", "use", "rome")
    user.ask_in_process("exit", "off")
    restart(user)
    wait_for_value("it stays off", used, {"paris": False, "rome": False}, 20)
    assert "exit-turned-off" in [note["code"] for note in user.call("status")["notes"]]
    user.reconfigure(exitUse="rome", share=None)
    wait_for_value("it follows the file", used, {"paris": False, "rome": True}, 20)
    wait_for("it shares no more", lambda: not admin.call("shares")["shares"], 10)
    user.reconfigure(exitUse="paris")
    wait_for_value("that `exit off` is forgotten", used, {"paris": True, "rome": False}, 20)
