"""How many calls the work takes that grows with the size of a mesh."""

import orjson

from actors.heartbeat.detection import DetectionConfig
from smeg.util.untrusted_json import parse_json
from tests.budgets.calls import calls_by_module
from tests.budgets.judging import check
from tests.heartbeat.liveness_bench import OneCore, members

HEADROOM = 0.05


def test_a_peer_that_starts_while_all_its_clients_are_offline() -> None:
    known = members(1, 100)
    peer = OneCore(known.rings.peers[0], known, DetectionConfig(interval=10.0))
    calls = calls_by_module(lambda: peer.pass_time(40))
    assert peer.pruned == set(known.clients)
    check({"calls-until-100-silent-clients-are-pruned": calls}, HEADROOM)


def test_the_limit_on_the_depth_of_json_costs_no_call_for_each_row_of_a_table() -> None:
    def calls(rows: int) -> int:
        table = orjson.dumps({"result": {"rows": [{"port": 80}] * rows}})
        return calls_by_module(lambda: parse_json(table)).total()

    assert 0 < calls(100) == calls(1000)
