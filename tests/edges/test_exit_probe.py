"""The probe of an exit node passes only if that node's daemon answers, for each IP version."""

from collections.abc import Callable, Mapping

import dns.message
import pytest

from actors.control.edges import exit_probe
from actors.control.edges.exit_probe import ExitProbe
from smeg.dns.exit_queries import HiddenMeshes, read_query
from smeg.errors import LocalError, Problem

Probe = Callable[[Mapping[int, str | None]], Problem | None]


@pytest.fixture
def probe(monkeypatch: pytest.MonkeyPatch) -> Probe:
    """Probes the exit nodes `one` and `two` without sockets. It takes the id that answers for each IP version: None for
    a DNS server that is no exit node. A missing version gets no answer."""
    monkeypatch.setattr(exit_probe, "_mesh_target", exit_probe._Target)
    monkeypatch.setattr(ExitProbe, "_gets_tcp_response", lambda self, target: True)
    monkeypatch.setattr(ExitProbe, "_check_own_resolvers", lambda self: None)

    def run(answering: Mapping[int, str | None]) -> Problem | None:
        def respond(self, target, query, seconds, repeat_every=0.0) -> dns.message.Message | None:
            if target.address.version not in answering:
                return None
            local = read_query(query.to_wire(), HiddenMeshes(), answering[target.address.version])
            return dns.message.from_wire(local) if isinstance(local, bytes) else dns.message.make_response(query)

        monkeypatch.setattr(ExitProbe, "_query", respond)
        return ExitProbe([4, 6], ["one", "two"]).run()

    return run


def test_each_ip_version_may_reach_another_of_the_exit_nodes(probe: Probe) -> None:
    assert probe({4: "one", 6: "two"}) is None


@pytest.mark.parametrize(
    ("answering", "message"),
    [
        ({4: "one"}, "IPv6 gets no answer"),
        ({4: None, 6: None}, "nothing answers"),
        ({4: "three", 6: "three"}, "another exit node"),
    ],
)
def test_the_probe_fails_unless_an_exit_node_answers_for_each_version(probe: Probe, answering, message: str) -> None:
    with pytest.raises(LocalError, match=message):
        probe(answering)
