"""The options of a service: what `replace` keeps and reports."""

from actors.mesh.admin import service_definitions
from smeg.model.settings import service_addresses
from smeg.model.settings.service_addresses import Selection
from tests.mesh.admin.services import facts, serve
from tests.mesh.admins_world import AdminsWorld
from tests.mesh.worlds import refusal

PRIMARY = "http://:8008/primary"


def options(host):
    service = facts(host).settings.service_addresses["db"]
    return len(service.providers), service.port_texts, str(service.check), service.selection


def change(admin, **given):
    result = admin.do("add-service-address", name="db", replace=True, **given)
    admin.world.run(1.0)
    return result["changes"]


def in_setting_of_1_9(host):
    versions = facts(host).settings.merged_state(service_addresses.SETTING_1_9).concurrent
    return set(service_addresses.in_force(facts(host).settings.merged_names, versions))


def test_replace_keeps_what_is_not_given_and_says_what_has_changed():
    admin, other = AdminsWorld(1, hosts=2, admins=1).hosts
    assert serve(admin, "db", "host1", "host2", ports=["5432/tcp"], check=PRIMARY, failback=True)["changes"] == []

    reordered = change(admin, providers=["host2", "host1"])
    assert reordered == ["the providers are now host2, host1, instead of host1, host2"]
    assert options(other) == (2, ["5432/tcp"], PRIMARY, Selection.FAILBACK)
    assert change(admin, balance=False) == []
    assert change(admin, balance=True) == ["users now spread over the providers, and no longer fail back"]
    assert change(admin, check="none") == [f"the check is now none, instead of {PRIMARY}"]
    assert len(change(admin, providers=["host1"], ports=["53"], check="tcp", balance=False)) == 4
    assert options(other) == (1, ["53"], "", Selection.ORDERED)


def test_only_replace_changes_an_option_and_balance_excludes_failback():
    (admin,) = AdminsWorld(2, hosts=1, admins=1).hosts
    serve(admin, "db", "host1", failback=True)
    request = {"name": "db", "providers": ["host1"], "ports": ["8080"]}
    assert refusal(admin, "add-service-address", **request).code == "name-taken"
    assert "excludes" in refusal(admin, "add-service-address", **request, failback=True, balance=True).message


def test_a_service_from_1_9_ignores_the_order_and_keeps_its_setting_until_it_gets_an_option(monkeypatch):
    admin, _ = AdminsWorld(3, hosts=2, admins=1).hosts
    with monkeypatch.context() as admin_with_1_9:
        admin_with_1_9.setattr(service_definitions, "read_selection", lambda *_: Selection.ANY)
        serve(admin, "db", "host1", "host2", check="/up")
    assert not serve(admin, "db", "host2", "host1", check="/up")["changed"]

    change(admin, providers=["host1"])
    assert (options(admin), in_setting_of_1_9(admin)) == ((1, ["8080"], "/up", Selection.ANY), {"db"})
    change(admin, failback=False)
    assert (options(admin), in_setting_of_1_9(admin)) == ((1, ["8080"], "/up", Selection.ORDERED), set())
