"""Without systemd-resolved, the upstream servers come from files, and are never guessed."""

from contextlib import closing
from queue import SimpleQueue
from time import monotonic

import pytest

from actors.dns.edges import resolved, upstream
from actors.dns.edges.upstream import UpstreamReader, is_upstream_known, read_upstream
from smeg.edges.dns import nameservers
from smeg.util.schedule import Schedule

CACHE, ROUTER, SPARE = "127.0.0.1", "198.51.100.53", "198.51.100.54"


def hosts(scopes):
    return [host for scope in scopes for host, _ in scope.servers]


@pytest.mark.parametrize(
    ("of_programs", "chosen_by_network_manager", "is_known", "for_names", "for_endpoints"),
    [
        pytest.param([SPARE, CACHE], [ROUTER], True, [SPARE], [SPARE], id="another host"),
        pytest.param([CACHE], [CACHE], True, [ROUTER], [ROUTER], id="the cache of NetworkManager"),
        pytest.param([CACHE], [ROUTER], False, [], [ROUTER], id="a resolver of its own"),
        pytest.param([CACHE, SPARE], [], False, [], [SPARE, ROUTER], id="a resolver and a spare server"),
    ],
)
def test_the_servers_behind_a_resolver_are_used_only_if_they_are_known(
    tmp_path, monkeypatch, of_programs, chosen_by_network_manager, is_known, for_names, for_endpoints
):
    files = {"programs": of_programs, "resolv.conf": chosen_by_network_manager, "announced": [ROUTER]}
    for name, servers in files.items():
        (tmp_path / name).write_text("".join(f"nameserver {each}\n" for each in servers))
    monkeypatch.setattr(resolved, "is_running", lambda: False)
    monkeypatch.setattr(nameservers, "_RESOLV_CONFS", (tmp_path / "programs",))
    monkeypatch.setattr(nameservers, "_NETWORK_MANAGER_CONF", tmp_path / "announced")
    monkeypatch.setattr(upstream, "libc_servers", lambda: nameservers.libc_servers(tmp_path / "programs"))
    found = read_upstream([])
    assert (is_upstream_known(), hosts(found.scopes), hosts(found.for_endpoints)) == (
        is_known,
        for_names,
        for_endpoints,
    )


def test_no_server_is_asked_if_resolved_runs_but_does_not_name_its_servers(monkeypatch, tmp_path):
    monkeypatch.setattr(resolved, "is_running", lambda: True)
    monkeypatch.setenv("DBUS_SYSTEM_BUS_ADDRESS", f"unix:path={tmp_path}/no-bus")
    found = read_upstream([])
    assert found.error
    assert found.scopes == found.for_endpoints == ()


def test_servers_that_were_read_before_a_change_of_network_are_not_used(monkeypatch):
    current, read, found = [(ROUTER, 53)], SimpleQueue(), []

    def libc_resolvers():
        servers = current.copy()
        read.put(servers)
        return servers

    monkeypatch.setattr(resolved, "is_running", lambda: False)
    monkeypatch.setattr(upstream, "libc_servers", libc_resolvers)
    with closing(UpstreamReader((), list)) as reader:
        reader.when_known(lambda known, now: found.extend(hosts(known.scopes)), 0.0)
        read.get(timeout=10)
        current[0] = (SPARE, 53)
        reader.forget()
        deadline = monotonic() + 10
        while not found and monotonic() < deadline:
            reader.act(Schedule(0.0))
    assert found == [SPARE]
