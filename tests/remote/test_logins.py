"""Logins at a real sshd. The loopback address of IPv6 stands for the member's address in the mesh."""

from collections.abc import Iterator
from contextlib import closing
from ipaddress import IPv6Address
from pathlib import Path
from unittest.mock import Mock

import pytest

from smeg.client.ssh import logins
from smeg.client.ssh.connection import Connection, first_accepted
from smeg.client.ssh.logins import log_in_to_member, read_login, save_login
from smeg.client.ssh.settings import MeshNames, Setting, as_options, key_file
from smeg.errors import LocalError
from smeg.util.replacing import replace
from tests.helpers.ssh import SshUser, new_key, sshd

pytestmark = pytest.mark.slow

NODE, ADDRESS = "a" * 52, IPv6Address("::1")
NAMES = MeshNames("web", NODE, "home.smeg")


@pytest.fixture
def alice(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SshUser:
    user = SshUser(tmp_path / "home of Jürgen")
    monkeypatch.setattr(logins, "ssh_accounts", lambda: [user.account])
    return user


@pytest.fixture
def key(tmp_path: Path) -> Path:
    return new_key(tmp_path / "key of web 100%")


@pytest.fixture
def port(tmp_path: Path, key: Path) -> Iterator[int]:
    with sshd(tmp_path / "web", key) as port:
        yield port


def saved_file(alice: SshUser) -> Path:
    return alice.home / ".ssh/smegmesh" / NODE


def host_key(folder: Path) -> str:
    return " ".join((folder / "host_key.pub").read_text().split()[:2])


def first_login(alice: SshUser, destination: str, key: Path) -> logins.Login:
    with closing(Connection.open(alice.account, destination, as_options([key_file(str(key))]))) as connection:
        return read_login(connection)


def log_in(alice: SshUser, user: str | None = None, given: tuple = ()) -> tuple[str, str]:
    """The user on the member, and the name in a prompt for a password."""
    with closing(log_in_to_member([alice.account], NODE, ADDRESS, user, given, NAMES)) as connection:
        return connection.run("echo $USER").text.strip(), connection.label


def test_the_user_the_port_the_key_and_the_verified_host_key_are_saved(
    alice: SshUser, key: Path, port: int, tmp_path: Path
) -> None:
    alice.configure(f"Host web\nHostName ::1\nUser bob\nPort {port}")
    save_login(first_login(alice, "web", key), NODE, ADDRESS)
    assert saved_file(alice).read_text().endswith(f"\n{NODE} {host_key(tmp_path / 'web')}\n")
    alice.configure("")
    alice.known_hosts.unlink()
    assert log_in(alice) == ("bob", f"bob@{NODE}")
    assert log_in(alice, "admin") == ("admin", f"admin@{NODE}")


def test_a_key_whose_file_is_named_after_the_host_is_found_again(alice: SshUser, key: Path, port: int) -> None:
    (alice.home / "web").symlink_to(key)
    alice.configure(f'IdentityFile "{alice.home}/%n"\nHost web\nHostName ::1')
    with closing(Connection.open(alice.account, f"bob@web:{port}")) as connection:
        save_login(read_login(connection), NODE, ADDRESS)
    assert f"# identityfile {alice.home}/web\n" in saved_file(alice).read_text()


def test_the_port_that_ssh_has_dialled_is_saved_if_the_port_of_sshd_is_closed_in_the_mesh(
    alice: SshUser, key: Path, port: int, tmp_path: Path
) -> None:
    with sshd(tmp_path / "hidden", key, "127.0.0.1") as hidden:
        login = replace(first_login(alice, f"bob@[::1]:{port}", key), accepted_port=hidden)
        save_login(login, NODE, ADDRESS)
    assert log_in(alice)[0] == "bob"


def test_a_machine_without_the_host_key_of_the_member_gets_no_login(
    alice: SshUser, key: Path, port: int, tmp_path: Path
) -> None:
    with sshd(tmp_path / "clone", key, "127.0.0.1", port):
        clone = first_login(alice, f"bob@127.0.0.1:{port}", key)
    with pytest.raises(LocalError, match="other host keys"):
        save_login(clone, NODE, ADDRESS)
    assert not saved_file(alice).exists()
    save_login(first_login(alice, f"bob@[::1]:{port}", key), NODE, ADDRESS)
    with pytest.raises(LocalError, match="has the login"):
        save_login(clone, NODE, ADDRESS)


def test_a_login_without_saved_settings_works_and_refuses_another_host_key(
    alice: SshUser, key: Path, port: int, tmp_path: Path
) -> None:
    alice.configure(f'Host web\nIdentityFile "{key_file(str(key)).value}"')
    saved_file(alice).parent.mkdir(parents=True)
    head = f"# ssh://bob@web:1 port {port}\n"
    saved_file(alice).write_text(f"{head}{NODE} {host_key(tmp_path / 'web')}\n")
    assert log_in(alice)[0] == "bob"
    assert log_in(alice, "admin")[0] == "admin"
    new_key(tmp_path / "host_key")
    saved_file(alice).write_text(f"{head}{NODE} {host_key(tmp_path)}\n")
    with pytest.raises(LocalError, match="has changed") as caught:
        log_in(alice)
    assert "debug1" not in str(caught.value)


def test_a_member_that_joined_by_code_is_reached_as_under_its_name_but_known_by_its_id(
    alice: SshUser, key: Path, port: int, tmp_path: Path
) -> None:
    own = f'User bob\nPort {port}\nIdentityFile "{key_file(str(key)).value}"\nHostName 127.0.0.1\nHostKeyAlias db'
    sections = f"Host web\nUser admin\nHost web.home.smeg\n{own}"
    alice.configure(f"{sections}\nHost *\nStrictHostKeyChecking ask")
    with pytest.raises(LocalError, match="Host key verification failed"):
        log_in(alice)
    alice.configure(f"{sections}\nStrictHostKeyChecking accept-new\nHost *\nStrictHostKeyChecking ask")
    assert log_in(alice) == ("bob", f"bob@{NODE}")
    assert alice.known_hosts.read_text() == f"{NODE} {host_key(tmp_path / 'web')}\n"


def test_the_options_beat_the_configuration(alice: SshUser, key: Path, port: int) -> None:
    alice.configure("Host web.home.smeg\nUser nobody\nPort 1")
    assert log_in(alice, "admin", (key_file(str(key)), Setting("port", str(port))))[0] == "admin"


def test_a_section_and_a_host_key_for_the_address_still_count(
    alice: SshUser, key: Path, port: int, tmp_path: Path
) -> None:
    alice.configure(f'Host ::1\nUser bob\nPort {port}\nIdentityFile "{key_file(str(key)).value}"')
    alice.known_hosts.write_text(f"[::1]:{port} {host_key(tmp_path / 'web')}\n")
    assert log_in(alice)[0] == "bob"
    new_key(tmp_path / "host_key")
    alice.known_hosts.write_text(f"[::1]:{port} {host_key(tmp_path)}\n")
    with pytest.raises(LocalError, match="has changed"):
        log_in(alice)


def test_an_sshd_that_allows_one_session_is_named_and_two_are_enough(alice: SshUser, key: Path, tmp_path: Path) -> None:
    def run_commands(sessions: int) -> list[str]:
        alice.known_hosts.unlink(missing_ok=True)
        with (
            sshd(tmp_path / str(sessions), key, settings=f"MaxSessions {sessions}") as port,
            closing(
                Connection.open(alice.account, f"admin@[::1]:{port}", as_options([key_file(str(key))]))
            ) as connection,
        ):
            return [connection.run("echo $USER").text for _ in range(10)]

    with pytest.raises(LocalError, match=r"refuses a second session.*MaxSessions 1"):
        run_commands(1)
    assert run_commands(2) == ["admin\n"] * 10


@pytest.mark.parametrize(("code", "hint"), [("ssh-denied", "first"), ("ssh-failed", "second")])
def test_the_failure_that_stops_the_search_gives_the_hint(code: str, hint: str) -> None:
    connect = Mock(side_effect=[LocalError("ssh-denied", "one", "first"), LocalError(code, "two", "second")])
    with pytest.raises(LocalError) as caught:
        first_accepted([Mock(), Mock()], connect)
    assert (caught.value.problem.code, caught.value.problem.hint) == (code, hint)
