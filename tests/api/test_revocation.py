"""Which sign-ins `web remove` ends, and that they stay ended. The daemon is canned, and a restart loads the file."""

import resource
import time
from contextlib import contextmanager

import pytest

from smeg.api.sign_ins import SignIns
from smeg.documents.keys import Secret
from smeg.errors import LocalError, Problem
from tests.api.api_service import api_service
from tests.helpers.canned_daemon import canned_daemon

AWAY = Problem("not-ready", "smeg-node is starting")


class Server:
    """A member of `home` and `farm`. The other members are called by their node ids, and the device is `phone`."""

    def __init__(self, folder, daemon):
        self.file = folder / "token.sign-ins"
        self.names = {"a": "laptop", "b": "desk", "phone": "phone"}
        self.sign_ins, self.daemon = self.restarted(), daemon
        daemon.answers.update({"list-meshes": {"meshes": []}, "members": self._members})

    def _members(self, arguments):
        rows = [
            {"node": key, "name": name, "address": f"{key}@{arguments['mesh']}"} for key, name in self.names.items()
        ]
        return {
            "members": [{**row, "state": "alive"} for row in rows if row["node"] != "phone"],
            "statics": [{**row, "disabled": False} for row in rows if row["node"] == "phone"],
        }

    def restarted(self):
        sign_ins = SignIns(self.file, Secret(b"t" * 43), time.time)
        sign_ins.load()
        return sign_ins

    def sign_in(self, machine, mesh="home"):
        return self.sign_ins.redeem(self.sign_ins.new_link(mesh), mesh, f"{machine}@{mesh}", self.names[machine])[1]

    def api(self):
        return api_service(self.daemon.path, self.sign_ins)


@pytest.fixture
def server(tmp_path):
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon:
        yield Server(tmp_path, daemon)


def ids(rows):
    return [row["id"] for row in rows]


@pytest.mark.slow_variations
@pytest.mark.parametrize("name", ["laptop", "ada", "Stolen"])
def test_any_name_of_a_machine_ends_its_sign_ins_in_all_meshes(server, name):
    first, others = server.sign_in("a"), (server.sign_in("b"), server.sign_in("phone"))
    server.names["a"] = "ada"
    second = server.sign_in("a", "farm")
    server.names["a"] = "stolen"
    with server.api() as api:
        assert [row["name"] for row in api.get("/api/v2/web")["sign_ins"]] == ["stolen", "desk", "phone", "stolen"]
        assert ids(api.does("DELETE", f"/api/v2/web/sign-ins/{name}")["ended"]) == [first.id, second.id]
    assert server.restarted().current() == others


def test_an_id_ends_one_sign_in_and_a_removed_machine_can_still_be_named(server):
    first, second, phone = server.sign_in("a"), server.sign_in("a"), server.sign_in("phone")
    with server.api() as api:
        assert ids(api.does("DELETE", f"/api/v2/web/sign-ins/{first.id}")["ended"]) == [first.id]
        del server.names["phone"]
        assert ids(api.does("DELETE", "/api/v2/web/sign-ins/phone")["ended"]) == [phone.id]
    assert server.restarted().current() == (second,)


def test_without_the_daemon_the_answer_says_what_is_not_known(server):
    first, in_farm = server.sign_in("a"), server.sign_in("a", "farm")
    server.names["a"] = "ada"
    second = server.sign_in("a")
    server.daemon.answers["members"] = AWAY
    with server.api() as api:
        status, answer = api.ask("DELETE", "/api/v2/web/sign-ins/stolen")
        assert status == 404
        assert AWAY.message in answer["error"]["message"]
        answer = api.does("DELETE", "/api/v2/web/sign-ins/ada")
    assert (ids(answer["ended"]), ids(answer["unchecked"])) == ([first.id, second.id], [in_farm.id])


@contextmanager
def unwritable(file):
    saved = file.rename(file.with_name("aside"))
    file.mkdir()
    yield
    file.rmdir()
    saved.rename(file)


@pytest.mark.parametrize("path", ["/api/v2/web/sign-ins/laptop", "/api/v2/web"])
def test_a_revocation_that_cannot_be_saved_fails_each_time_and_is_saved_later(server, path):
    server.sign_in("a")
    with server.api() as api, unwritable(server.file):
        assert [api.refuses("DELETE", path) for _ in range(2)] == [(409, "store-failed")] * 2
        assert server.sign_ins.current() == ()
    assert server.restarted().current() == ()


def test_a_revocation_is_saved_although_no_new_file_can_be_made(server):
    lost, kept = server.sign_in("a"), server.sign_in("b")
    # The name of the temporary file is too long.
    server.file = server.file.rename(server.file.with_name("x" * 255))
    server.restarted().end([lost])
    assert server.restarted().current() == (kept,)


def test_if_not_a_byte_can_be_written_a_restart_ends_all_sign_ins(server):
    lost, limits = server.sign_in("a"), resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, limits[1]))
    try:
        with pytest.raises(LocalError):
            server.sign_ins.end([lost])
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    with pytest.raises(LocalError, match="no browser is signed in"):
        server.restarted()
