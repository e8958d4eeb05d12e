"""A name in the domain of a `.dns-delegate` file goes to that file's server, or to none."""

from pathlib import Path

import pytest

from actors.dns.edges.resolved_scopes import UnknownScopesError, read_scopes
from actors.dns.scopes import scopes_for
from tests.edges.dns.busctl import listed, write_busctl

GLOBAL, WORK, EVERYTHING = ("192.0.2.1", 53), ("2001:db8::2", 5353), ("192.0.2.3", 53)
OF_WORK = {"work": (listed(*WORK), ["Example.org"], False)}


@pytest.fixture(autouse=True)
def programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")


def asked(name: str) -> set[tuple[str, int]]:
    return {server for scope in scopes_for(name, read_scopes(())) for server in scope.servers}


def test_a_delegate_gets_its_domains_and_other_names_only_as_a_default_route(tmp_path: Path) -> None:
    write_busctl(tmp_path, 258, [listed(*GLOBAL)], delegates=OF_WORK)
    assert (asked("old.example.org"), asked("example.com")) == ({WORK}, {GLOBAL})
    write_busctl(tmp_path, 258, [listed(*GLOBAL)], delegates={**OF_WORK, "all": (listed(*EVERYTHING), [], True)})
    assert (asked("old.example.org"), asked("example.com")) == ({WORK}, {GLOBAL, EVERYTHING})


def test_the_fallback_servers_get_only_the_names_that_no_delegate_takes(tmp_path: Path) -> None:
    write_busctl(tmp_path, 258, fallback=[listed(*GLOBAL)], delegates=OF_WORK)
    assert (asked("old.example.org"), asked("example.com")) == ({WORK}, {GLOBAL})
    write_busctl(tmp_path, 258, fallback=[listed(*GLOBAL)], delegates={"all": (listed(*EVERYTHING), [], True)})
    assert asked("example.com") == {EVERYTHING}


def test_a_delegate_demands_tls_if_the_global_settings_do(tmp_path: Path) -> None:
    write_busctl(tmp_path, 258, delegates=OF_WORK, tls="yes")
    assert [scope.demands_tls for scope in scopes_for("example.org", read_scopes(()))] == [True]


def test_only_a_version_without_delegates_may_fail_to_list_them(tmp_path: Path) -> None:
    write_busctl(tmp_path, 252, [listed(*GLOBAL)])
    assert asked("old.example.org") == {GLOBAL}
    (tmp_path / "delegates").write_text("Call failed: Access denied\n")
    with pytest.raises(UnknownScopesError, match="Access denied"):
        read_scopes(())
