"""The command line shows the ends of access, and the tokens that end with their admin."""

import pytest

from tests.cli.questions import at_terminal
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

pytestmark = pytest.mark.slow


@pytest.fixture
def daemons(tmp_path):
    with daemon_factory() as make:
        made = [make(tmp_path / name) for name in ("admin", "other", "guest")]
        for daemon in made:
            daemon.start()
        form_mesh("home", *made[:2])
        yield made


def says(daemon, typed):
    return at_terminal(daemon, typed, b"")[1]


def test_the_end_of_a_member_is_shown_before_and_after_it(daemons):
    admin, other, _ = daemons
    assert "the access ends on" in says(admin, "invite --lasts 2h")
    assert "ACCESS ENDS" in says(admin, "list-tokens")
    end = says(admin, "grant other --lasts 30d").rpartition("ends on ")[2]
    assert f"access ends on {end}: other" in says(admin, "members")
    assert end in says(admin, "show other")
    admin.ask("grant", mesh="home", node="other", lasts=1)
    wait_for("it is told", lambda: "ask an admin (admin)" in says(other, "status"), 20)
    assert "access expired on" in says(admin, "members")
    assert "grant home other --lasts" in says(admin, "show other")
    assert "is permanent" in says(admin, "grant other --lasts never")
    assert "no expiry" in says(admin, "history")


@pytest.mark.parametrize("typed", ["admin remove other", "evict other"])
def test_a_partly_used_token_of_a_removed_admin_is_cancelled(daemons, typed):
    admin, other, guest = daemons
    admin.ask("admin-add", mesh="home", node="other")
    wait_for("it is an admin", lambda: len(other.ask("admin-list", mesh="home")["admins"]) == 2, 20)
    token = other.ask("invite", mesh="home", uses=2)
    guest.ask("join-mesh", token=token["token"])
    wait_for("the guest is known", lambda: "guest" in admin.members("home"), 20)
    assert f"cancelled the token {token['id']}" in says(admin, typed)
    states = {row["id"]: row["state"] for row in admin.ask("list-tokens", mesh="home")["tokens"]}
    assert states[token["id"]] == "cancelled"
    assert "guest" in admin.members("home")
