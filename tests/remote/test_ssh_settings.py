"""A typed destination and `~/.ssh/config` lead to the right settings of ssh."""

from pathlib import Path

import pytest

from smeg.client.remote.member_logins import unambiguous_names
from smeg.client.ssh.destinations import Destination, with_default_port
from smeg.client.ssh.settings import MeshNames, login_settings, member_settings
from smeg.errors import LocalError
from tests.helpers.ssh import SshUser

NODE, OTHER = "a" * 52, "b" * 52


@pytest.fixture
def alice(tmp_path: Path) -> SshUser:
    return SshUser(tmp_path)


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("web", (None, "web", None)),
        ("root@203.0.113.9:2222", ("root", "203.0.113.9", 2222)),
        ("ssh://root@my_web:2222", ("root", "my_web", 2222)),
        ("a.b@example.org@web:22", ("a.b@example.org", "web", 22)),
        ("root@2001:db8::1:22", ("root", "2001:db8::1:22", None)),
        ("::1", (None, "::1", None)),
        ("fe80::1%eth0", (None, "fe80::1%eth0", None)),
        ("[2001:db8::1]", (None, "2001:db8::1", None)),
        ("ssh://root@[2001:db8::1]:2222", ("root", "2001:db8::1", 2222)),
    ],
)
def test_a_destination_has_a_user_a_host_and_a_port(text: str, parts: tuple) -> None:
    assert Destination.parse(text) == parts == Destination.parse(str(Destination(*parts)))


@pytest.mark.parametrize(
    "text",
    ["", "-v", "root@-v", "-v@web", "[-v]:22", "web db", "web;db", "$HOME@web", "web\n", "root@", "web:", "web:0",
     "web:65536", "web:ssh"],
)  # fmt: skip
def test_an_option_a_wrong_port_or_text_for_a_shell_is_no_destination(text: str) -> None:
    with pytest.raises(LocalError, match="not a destination"):
        Destination.parse(text)


@pytest.mark.parametrize(
    ("text", "option", "port"),
    [("web", None, "2200"), ("web", 22, "22"), ("web:2222", 22, "2222"), ("ssh://[2001:db8::1]:2222", None, "2222")],
)
def test_the_port_of_a_host_beats_the_option_which_beats_the_configuration(
    alice: SshUser, text: str, option: int | None, port: str
) -> None:
    alice.configure("Port 2200")
    assert dict(login_settings(alice.account, Destination.parse(with_default_port(text, option))))["port"] == port


MESH = "Host *.home.smeg\nUser mesh\n"
OWN = "Host web.home.smeg\nUser admin\nPort 2222\nIdentityFile /keys/%h\n"
OWN_SETTINGS = {("user", "admin"), ("port", "2222"), ("identityfile", "/keys/web.home.smeg")}
ACCEPTS_NEW = ("stricthostkeychecking", "accept-new")
FOREIGN = "User boss\nPort 2200\nIdentityFile /keys/bank\nIdentityAgent /bank\n"


@pytest.mark.parametrize(
    ("configuration", "name", "expected"),
    [
        (OWN + MESH, "web", OWN_SETTINGS),
        (OWN + MESH, None, {("user", "mesh")}),
        (f"Host {NODE}.home.smeg\nPort 2222", None, {("port", "2222")}),
        (f"Host {NODE}.home.smeg\nUser bob\nPort 2222", "web", {("user", "bob"), ("port", "2222")}),
        (f"Host {NODE}.home.smeg\nUser bob\n{MESH}", "web", {("user", "bob")}),
        (f"Host {NODE}.home.smeg\nUser bob\n{OWN}", "web", OWN_SETTINGS),
        (f"Host web\n{FOREIGN}", "web", set()),
        (f"Host we*\n{FOREIGN}{MESH}", "web", {("user", "mesh")}),
        (f"Match host *eb*\n{FOREIGN}", "web", set()),
        (f"{OWN}Host we*\n{FOREIGN}", "web", OWN_SETTINGS),
        (f"Host *\n{FOREIGN}", "web", set()),
        ("Host *.smeg\nStrictHostKeyChecking no\nHost *\nStrictHostKeyChecking ask", "web", {ACCEPTS_NEW}),
        ("Host we*\nStrictHostKeyChecking no\nHost *\nStrictHostKeyChecking ask", "web", set()),
        ("Host web.home.smeg\nPort 22\nHost *.smeg\nPort 2222", "web", set()),
        ("Host web.home.smeg\nHostName db\nHostKeyAlias db\nForwardAgent yes\nProxyJump x", "web", set()),
    ],
)
def test_a_member_gets_the_settings_for_its_name_in_the_mesh_and_none_for_other_hosts(
    alice: SshUser, configuration: str, name: str | None, expected: set
) -> None:
    alice.configure(configuration)
    assert set(member_settings(alice.account, MeshNames(name, NODE, "home.smeg"))) == expected


def test_a_faulty_configuration_is_reported_in_the_words_of_ssh(alice: SshUser) -> None:
    alice.configure("Prot 2222")
    with pytest.raises(LocalError, match="prot"):
        member_settings(alice.account, MeshNames("web", NODE, "home.smeg"))


@pytest.mark.parametrize(
    ("name", "other", "devices", "given", "is_used"),
    [
        ("web", {}, [], {}, True),
        ("web", {}, [], {"web.home.smeg": NODE, "web.example.org": OTHER}, True),
        ("web", {"name": "web"}, [], {}, False),
        ("web", {"alias": "web"}, [], {}, False),
        ("web", {}, ["web"], {}, False),
        ("web", {}, [], {"web.home.smeg": OTHER}, False),
        ("web", {}, [], {"web.home.smeg": None}, False),
        (OTHER, {}, [], {}, False),
        ("db.office", {}, [], {}, False),
    ],
)
def test_a_name_that_could_mean_another_machine_is_not_used(
    name: str, other: dict, devices: list[str], given: dict, is_used: bool
) -> None:
    members = [{"node": NODE, "name": name, "alias": ""}, {"node": OTHER, "name": "db", "alias": "", **other}]
    listed = {"members": members, "statics": [{"name": each} for each in devices]}
    rows = [{"name": full_name, "node": node} for full_name, node in given.items()]
    assert unambiguous_names(listed, rows, "home.smeg").get(NODE) == (name if is_used else None)
