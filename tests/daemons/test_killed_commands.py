"""A daemon is killed with `kill -9` while it carries out an admin's command. If it has acknowledged the command, the
result is still there after the next start, on this node and on the others.

Usually there is one kill for each command. This makes at least 200 kills:

    SMEG_KILLS=200 pytest tests/daemons/test_killed_commands.py
"""

import os
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial
from itertools import count
from math import ceil
from pathlib import Path
from random import Random
from typing import Any

import pytest

from smeg.errors import LocalError
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh
from tests.helpers.nodes import PATIENCE, all_at_once, wait_for

pytestmark = pytest.mark.slow

MESH = "paris"
COMMANDS = 7
ROUNDS = ceil(int(os.environ.get("SMEG_KILLS", "7")) / COMMANDS)
LONGEST = 0.1 * PATIENCE
"""Seconds from a command to the kill, at most. Most commands are answered sooner."""
DIED = ("daemon-not-running", "daemon-stopped")
"""The error codes of a command whose daemon was killed."""
Answer = dict[str, Any] | None


class Pair:
    """An admin whose daemon is killed, and a member."""

    def __init__(self, make: Callable[..., Daemon], folder: Path) -> None:
        self.admin, self.peer = (make(folder / name) for name in ("admin", "peer"))
        all_at_once(daemon.start for daemon in (self.admin, self.peer))
        form_mesh(MESH, self.admin, self.peer)
        self._chance = Random(200)
        self.numbers = count(1)

    def killed(self, command: str, **arguments: object) -> Answer:
        """Give the admin's daemon a command, kill it soon, and start it again. Returns the answer, or None if there was
        none."""
        with ThreadPoolExecutor(1) as pool:
            asked = pool.submit(partial(self.admin.ask, command, mesh=MESH, **arguments))
            wait([asked], self._chance.uniform(0.0, LONGEST))
            self.admin.kill9()
            failed = asked.exception()
        # With any other error the command would have been refused.
        assert failed is None or (isinstance(failed, LocalError) and failed.problem.code in DIED), failed
        self.admin.start()
        wait_for("the mesh works", lambda: self.admin.meshes()[MESH]["state"] == "active", 30)
        # The daemon may answer before it has loaded the members.
        wait_for("it knows itself", lambda: "admin" in admins(self), 30)
        return asked.result() if failed is None else None

    def ask(self, command: str, **arguments: object) -> dict[str, Any]:
        return self.admin.ask(command, mesh=MESH, **arguments)


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    with daemon_factory() as make:
        yield Pair(make, tmp_path_factory.mktemp("k"))


def grant(pair: Pair) -> None:
    prefix = f"2001:db8:{next(pair.numbers):x}::/48"
    if pair.killed("grant", node="peer", prefixes=[prefix]):
        assert pair.ask("grant", node="peer", prefixes=[prefix]).get("already")


def revoke(pair: Pair) -> None:
    prefix = f"2001:db8:{next(pair.numbers):x}::/48"
    pair.ask("grant", node="peer", prefixes=[prefix])
    if pair.killed("grant", node="peer", prefixes=[prefix], revoke=True):
        assert pair.ask("grant", node="peer", prefixes=[prefix], revoke=True).get("already")


def admins(pair: Pair) -> set[str]:
    return {row["name"] for row in pair.ask("admin-list")["admins"]}


def appoint(pair: Pair) -> None:
    pair.ask("admin-add", node="peer")
    assert "peer" in admins(pair)


def admin_add(pair: Pair) -> None:
    if pair.killed("admin-add", node="peer"):
        wait_for("both are admins", lambda: admins(pair) == {"admin", "peer"}, 30)
    appoint(pair)
    pair.ask("admin-remove", node="peer")


def admin_remove(pair: Pair) -> None:
    appoint(pair)
    if pair.killed("admin-remove", node="peer"):
        wait_for("one is an admin", lambda: admins(pair) == {"admin"}, 30)
    elif "peer" in admins(pair):
        pair.ask("admin-remove", node="peer")


def tokens(pair: Pair) -> set[str]:
    return {row["id"] for row in pair.ask("list-tokens")["tokens"]}


def cancel_token(pair: Pair) -> None:
    before = tokens(pair)
    token = pair.ask("invite")["token"]
    (made,) = tokens(pair) - before
    answer = pair.killed("cancel-token", token=made)
    state = next(row["state"] for row in pair.ask("list-tokens")["tokens"] if row["id"] == made)
    assert state == "cancelled" if answer else state in ("cancelled", "valid")
    assert token


def evict(pair: Pair) -> None:
    if pair.killed("evict", node="peer"):
        assert "peer" not in pair.admin.members(MESH)
    elif "peer" in pair.admin.members(MESH):
        pair.ask("evict", node="peer")
    wait_for("the evicted one knows", lambda: MESH not in pair.peer.meshes(), 60)
    pair.peer.ask("join-mesh", token=pair.admin.invite(MESH))
    wait_for("it is a member again", lambda: "peer" in pair.admin.members(MESH), 30)


def rotate_key_again(pair: Pair) -> dict[str, Any]:
    """The new daemon may complete the killed daemon's rotation. That restarts the mesh once, and ends its commands."""
    try:
        return pair.ask("rotate-key", overlap=0)
    except LocalError as error:
        if error.problem.code != "interrupted":
            raise
    wait_for("the mesh works", lambda: pair.admin.meshes()[MESH]["state"] == "active", 30)
    return pair.ask("rotate-key", overlap=0)


def rotate_key(pair: Pair) -> None:
    answer = pair.killed("rotate-key", overlap=0) or rotate_key_again(pair)
    for daemon in (pair.admin, pair.peer):
        wait_for("the key is another", lambda: daemon.members(MESH)["admin"]["address"] == answer["address"], 30)  # noqa: B023


@pytest.mark.timeout((60 + 30 * ROUNDS) * max(1.0, PATIENCE))
@pytest.mark.parametrize(
    "command",
    [
        evict,
        *(
            pytest.param(each, marks=pytest.mark.long)
            for each in (grant, rotate_key, revoke, admin_add, admin_remove, cancel_token)
        ),
    ],
)
def test_an_acknowledged_command_survives_the_kill(pair: Pair, command: Callable[[Pair], None]) -> None:
    for _ in range(ROUNDS):
        command(pair)
