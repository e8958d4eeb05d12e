"""Which nodes have a problem when they reach nobody, and how the results of dialling become a cause and a remedy."""

import pytest

from actors.control.reports.status_cache import StatusCache
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.records import OwnRecord
from smeg.messages import DialResult
from smeg.model.routes.route_policy import RoutePolicy
from smeg.problems.host import NO_DEFAULT_ROUTE
from tests.helpers.builders import MadeMesh, NodeStore

HOME = MadeMesh("home")
OWN, SERVER = HOME.founder("own", serial=1), HOME.founder("server", serial=2)
PUBLIC, PRIVATE = Endpoint("203.0.113.7", 51800), Endpoint("192.168.1.10", 51800)
IPV6, NAME = Endpoint("2001:db8::7", 51800), Endpoint("home.example", 51800)
HERE, FORMER, FORMER_IPV6 = (
    Endpoint("198.51.100.2", 51800),
    Endpoint("198.51.100.1", 51800),
    Endpoint("2001:db8::1", 51800),
)


def silent_mesh(*endpoints, **own):
    """The dashboard of a node that hears nobody. The server has these endpoints, and `own` are fields of a record."""
    store = NodeStore(HOME.id)
    store.take([*OWN.certificates, OWN.record(1, OwnRecord("own", (HERE,), (HERE,), **own)).raw])
    store.take(
        [*SERVER.certificates, SERVER.record(1, OwnRecord("server", endpoints, (Endpoint(PUBLIC.host, 51821),))).raw]
    )
    dashboard = StatusCache(OWN.key, "own", 0.0, RoutePolicy(), 25)
    dashboard.update(m.MeshAnnounced(HOME.id, "home", "active"))
    dashboard.update(m.MembersChanged(HOME.id, store.members))
    dashboard.update(m.IsolationChanged(HOME.id, True))
    return dashboard


def dialled(results):
    return m.PeersDialled(HOME.id, tuple(m.DialledEndpoint(SERVER.key, *each) for each in results.items()))


def problems(dashboard):
    return dashboard.status(None, 0.0)["problems"]


@pytest.mark.parametrize(
    ("results", "remedy"),
    [
        ({PUBLIC: DialResult.NO_ROUTE}, "`ip route get 203.0.113.7`"),
        ({NAME: DialResult.NAME_NOT_FOUND, PRIVATE: DialResult.OTHER_NETWORK}, "`getent hosts home.example`"),
        ({PUBLIC: DialResult.NO_ANSWER, PRIVATE: DialResult.REFUSED}, "start smeg-node on server"),
        ({IPV6: DialResult.NO_ROUTE, PUBLIC: DialResult.NO_ANSWER}, "`gossipPort: 443`"),
        ({PRIVATE: DialResult.NO_ANSWER, PUBLIC: DialResult.NO_ANSWER}, "`gossipPort: 443`"),
        ({PUBLIC: DialResult.OTHER_NODE}, f"`smeg-cli leave-mesh {HOME.id[:12]}`"),
        ({PUBLIC: DialResult.SILENT}, "may no longer have this node as a member"),
        ({PUBLIC: DialResult.NO_HANDSHAKE}, "may hang or be overloaded"),
        ({PRIVATE: DialResult.NO_ANSWER}, "--public-endpoint"),
        (
            {PRIVATE: DialResult.OTHER_NETWORK, IPV6: DialResult.NO_ROUTE},
            "TCP ports 51800 and 51821 and UDP port 51821",
        ),
    ],
)
def test_every_endpoint_is_named_and_the_most_telling_result_gives_the_remedy(results, remedy):
    dashboard = silent_mesh(*results, client="tcp+udp")
    dashboard.update(dialled(results))
    (problem,) = problems(dashboard)
    for endpoint, result in results.items():
        assert problem["message"].partition(str(endpoint))[2].partition("(")[2].startswith(result.value)
    assert remedy in problem["hint"]


@pytest.mark.parametrize(
    ("own", "at_last_contact", "has_problem"),
    [
        ({}, (HERE,), False),
        ({}, (HERE, FORMER_IPV6), False),
        ({}, (Endpoint(HERE.host, 443),), False),
        ({}, (NAME,), False),
        ({}, (FORMER,), True),
        ({}, (FORMER_IPV6,), True),
        ({"diallable": False}, (HERE,), True),
        ({"client": "tcp+udp"}, (HERE,), True),
    ],
)
@pytest.mark.parametrize("has_restarted", [False, True])
def test_only_a_node_to_which_the_others_cannot_come_has_a_problem(own, at_last_contact, has_problem, has_restarted):
    dashboard = silent_mesh(PUBLIC, **own)
    dashboard.update(m.MeshStarted(HOME.id, "home", "fd00::1", "smeg-home", False, at_last_contact * has_restarted))
    if not has_restarted:
        dashboard.update(m.FirstContact(HOME.id, at_last_contact))
    assert [problem["code"] for problem in problems(dashboard)] == ["no-peer"] * has_problem


def test_a_name_is_shown_with_its_address_which_may_be_outdated():
    dashboard = silent_mesh(NAME, client="tcp+udp")
    dashboard.update(m.PeersDialled(HOME.id, (m.DialledEndpoint(SERVER.key, NAME, DialResult.REFUSED, PUBLIC.host),)))
    dashboard.update(m.LivenessChanged(HOME.id, None, frozenset({SERVER.key})))
    (problem,) = problems(dashboard)
    tried = "at 203.0.113.7, the address of home.example:51800 (refused)"
    assert problem["message"] == f"no peer of home answers: server {tried}"
    assert "correct the name home.example" in problem["hint"]
    assert dashboard.why("server", 0)["problem"] == f"server does not answer {tried}"


def test_a_missing_default_route_says_what_was_dialled():
    dashboard = silent_mesh(PUBLIC, client="tcp+udp")
    dashboard.update(dialled({PUBLIC: DialResult.NO_ROUTE}))
    dashboard.update(m.ProblemsChanged("", "host", (NO_DEFAULT_ROUTE.problem("this host has no route"),)))
    (problem,) = problems(dashboard)
    assert problem["code"] == "no-default-route"
    assert problem["message"].endswith("server at 203.0.113.7:51800 (no route)")


def test_the_log_has_each_new_result_once_and_the_end():
    dashboard = silent_mesh(PUBLIC, client="tcp+udp")
    silent, refused = dialled({PUBLIC: DialResult.NO_ANSWER}), dialled({PUBLIC: DialResult.REFUSED})
    messages = (silent, dialled({}), silent, refused, m.IsolationChanged(HOME.id, False), dialled({}))
    events = [event for message in messages for event in dashboard.update(message)]
    assert [(event.kind, event.text.partition("(")[2]) for event in events] == [
        ("problem", "no answer)"), ("problem", "refused)"), ("solved", "refused)"),
    ]  # fmt: skip


def test_the_note_of_a_peer_that_may_be_dialled_has_the_results_and_their_remedy_too():
    dashboard = silent_mesh(PUBLIC)
    dashboard.update(dialled({PUBLIC: DialResult.OTHER_NODE}))
    status = dashboard.status(None, 60.0)
    assert status["problems"] == []
    (note,) = status["notes"]
    assert (note["code"], f"{PUBLIC} ({DialResult.OTHER_NODE.value})" in note["message"]) == ("alone", True)
    assert "leave-mesh" in note["hint"]
