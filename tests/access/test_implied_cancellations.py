"""A token that would undo a `revoke` or an earlier expiry is cancelled, and so are those of a removed admin."""

import pytest

from smeg.errors import LocalError
from tests.access.company import Company

pytestmark = pytest.mark.slow


def with_token_of_deputy(options=""):
    admin, deputy, laptop, newcomer = Company(4).hosts
    admin.world.hire(deputy)
    admin.does("admin", "add", deputy.name)
    token = deputy.does("invite", "--uses", "5", *options.split())
    (token["id"],) = (row["id"] for row in deputy.shows("list-tokens")["tokens"] if row["uses"] == 5)
    laptop.join(token["token"])
    return token, admin, deputy, laptop, newcomer


def assert_refused(host, token):
    with pytest.raises(LocalError, match="cancelled"):
        host.join(token["token"])


@pytest.mark.parametrize(
    ("given", "command"),
    [
        ("--tag dev", "revoke host3 --tag dev"), ("--owner ada", "revoke host3 --owner ada"),
        ("--exit", "revoke host3 --exit"), ("--prefix 192.168.1.0/24", "revoke host3 --prefix 192.168.0.0/16"),
        ("--prefix fd12::/64", "revoke host3 --prefix fd12::/64"),
        ("", "grant host3 --lasts 1d"), ("--lasts 2d", "grant host3 --lasts 1d"),
        ("", "admin remove host2"), ("", "admin remove host2 --undo 1s"),
    ],
)  # fmt: skip
def test_a_token_that_would_give_access_back_is_cancelled_and_its_users_stay(given, command):
    token, admin, _, laptop, newcomer = with_token_of_deputy(given)
    assert admin.does(*command.split())["cancelled_tokens"] == [token["id"]]
    assert_refused(newcomer, token)
    assert admin.ports_for(laptop.view.address) is not None


def test_a_token_that_gives_nothing_back_stays():
    token, admin, _, _, newcomer = with_token_of_deputy(
        "--member --tag guest --owner ada --prefix 192.168.1.0/24 --lasts 1d"
    )
    for command in (
        "grant host3 --tag dev --exit --prefix 192.168.2.0/24 --lasts 9d",
        "revoke host3 --tag dev --exit --prefix 192.168.2.0/24",
        "revoke host3 --tag guest",
        "grant host3 --lasts 2d",
        "extend-owner ada --lasts 1h",
    ):
        admin.does(*command.split())
    newcomer.join(token["token"])


def test_the_token_of_an_earlier_membership_is_cancelled_too():
    token, admin, _, laptop, _ = with_token_of_deputy("--tag dev")
    laptop.leave()
    admin.world.hire(laptop, "--tag", "dev")
    assert f"cancelled the token {token['id']}" in admin.cli("revoke", "host3", "--tag", "dev").output


def test_a_forgotten_user_of_the_token_can_still_return():
    token, admin, _, _, other = with_token_of_deputy("--tag dev")
    other.join(token["token"])
    address = other.view.address
    other.crash()
    admin.world.run(40)
    admin.does("forget", other.name)
    admin.does("revoke", "host3", "--tag", "dev")
    other.start()
    assert admin.world.run(60, lambda: admin.ports_for(address) == {1})


def test_a_token_with_more_users_than_a_list_holds_is_cancelled(monkeypatch):
    monkeypatch.setattr("actors.mesh.admin.implied_cancellations.MAX_LIST_ENTRIES", 0)
    token, admin, _, laptop, newcomer = with_token_of_deputy("--tag dev")
    admin.does("revoke", "host3", "--tag", "dev")
    assert_refused(newcomer, token)
    assert admin.ports_for(laptop.view.address) == set()


def test_an_admin_that_removes_itself_cancels_its_tokens():
    token, _, deputy, _, newcomer = with_token_of_deputy()
    unused = deputy.do("invite")
    assert deputy.does("admin", "remove", deputy.name)["cancelled_tokens"] == sorted([token["id"], unused["id"]])
    assert_refused(newcomer, token)


def test_an_undo_brings_an_evicted_member_back_but_not_the_token_of_that_admin():
    token, admin, deputy, laptop, other = with_token_of_deputy()
    other.join(token["token"])
    address = laptop.view.address
    laptop.crash()
    admin.world.run(10)
    deputy.does("evict", laptop.name)
    admin.does("admin", "remove", deputy.name, "--undo", "5s")
    assert admin.does("list-tokens")["tokens"] == []
    laptop.start()
    assert admin.world.run(60, lambda: admin.ports_for(address) is not None)
