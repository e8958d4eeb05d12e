"""`down` names who depends on this machine, and nobody else."""

import pytest

from smeg.client.dependents import dependency_warnings

OWN = {"node": "own", "name": "own"}
OFFICE = "192.168.1.0/24"


def member(name, **fields):
    usual = {"self": name == "own", "state": "alive", "role": "peer", "via": [], "shares": [], "exit": False}
    return {"node": name, "name": name, **usual, **fields}


def device(**fields):
    return {"name": "phone", "peer": "own", "spare": None, "disabled": False, **fields}


@pytest.mark.parametrize(
    ("own", "others", "devices", "expected"),
    [
        ({}, [member("web")], [device(peer="web"), device(disabled=True)], None),
        ({}, [member("pc", role="client", via=[OWN])], [], "no other peer is online: pc"),
        ({}, [member("pc", role="client", via=[OWN]), member("web")], [], "move to another peer: pc"),
        ({}, [member("pc", role="client", via=[{"node": "web"}, OWN])], [], None),
        ({}, [member("pc", role="client", via=[OWN], state="pruned")], [], None),
        ({}, [], [device()], "only through this machine: phone"),
        ({}, [], [device(spare="web")], "their spare tunnel: phone"),
        ({"shares": [OFFICE]}, [member("web", shares=[OFFICE])], [], None),
        ({"shares": [OFFICE]}, [member("web", shares=[OFFICE], state="pruned")], [], OFFICE),
        ({"exit": True}, [], [], "is an exit node of home"),
    ],
)
def test_each_dependence_gets_one_sentence(own, others, devices, expected) -> None:
    listed = {"mesh": {"name": "home"}, "members": [member("own", **own), *others], "statics": devices}
    assert [expected in sentence for sentence in dependency_warnings(listed)] == ([] if expected is None else [True])
