"""`connections` still names a machine after its eviction, removal or renewal."""

import pytest

from tests.access.company import Company

pytestmark = pytest.mark.slow


def judged(admin, source, destination):
    row = {"source": source, "destination": destination, "protocol": "tcp", "port": 22, "outcome": "failed", "age": 1}
    found = admin._query("judge-connections", {"mesh": "demo", "rows": [row], "incomplete": []})["connections"]
    return [(each["from"], each["to"]) for each in found]


def test_the_log_names_machines_that_are_gone_also_after_a_restart():
    world = Company(3)
    admin, bo, nas = world.hosts
    bo.reset("bo")
    of_bo, of_nas, own = world.hire(bo), world.hire(nas), admin.view.address
    phone, mac = (admin.does("device", "add", name, "--public-key", admin.new_key()) for name in ("phone", "mac"))
    ipv4_of_bo = str(admin.view.facts.shown_ipv4(bo.key))
    admin.does("device", "remove", "phone")
    renewed = admin.renew_device("mac")
    admin.do("evict", node=bo.id)
    world.run(3)
    assert judged(admin, ipv4_of_bo, own) == [("bo (gone)", "host1")]

    names = {of_bo: "bo (gone)", mac["address"]: "mac (gone)", mac["ipv4"]: "mac", renewed: "mac"}
    names |= dict.fromkeys((phone["address"], phone["ipv4"]), "phone (gone)")
    for _ in range(2):
        assert {each: judged(admin, each, own)[0][0] for each in names} == names
        assert judged(admin, phone["ipv4"], of_nas) == [("phone (gone)", "host3")]
        assert judged(admin, of_nas, phone["address"]) == [("host3", "phone (gone)")]
        for name, address in (("bo", of_bo), ("mac", mac["address"]), ("phone", phone["address"])):
            assert f"{address}/128" in admin._query("connection-source", {"mesh": "demo", "source": name})["networks"]
        admin.kill()
        admin.start()
        world.run(5)
