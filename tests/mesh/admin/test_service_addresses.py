"""An admin defines service addresses: their addresses, their providers, and what is refused."""

from base64 import b64encode
from hashlib import blake2b
from ipaddress import IPv4Address

import pytest

from actors.mesh.admin import ipv4_setting, service_definitions
from actors.mesh.admin.service_signing import ServiceSigner
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.routes.shares import LAST_MAPPED_OCTET, Share, allocate_mapped_subnets
from smeg.model.settings.dns_records import SubnetHost
from smeg.util.replacing import replace
from tests.mesh.admin.services import LAN, UNCHECKED, facts, offering, remove, serve
from tests.mesh.admins_world import MESH, AdminsWorld, Member
from tests.mesh.worlds import refusal

SITE_AT_191 = next(
    site
    for site in map("site{}".format, range(1000))
    if allocate_mapped_subnets([Share(LAN, site)], {})[0].mapped_subnet == LAST_MAPPED_OCTET
)
"""A site whose first choice of a mapped subnet is that of the services."""


def notes(host: Member, code: str) -> list[str]:
    return [
        each["message"] for each in host.dashboard.status(None, host.runtime.now())["notes"] if each["code"] == code
    ]


def route_subnet(router: Member, site: str) -> None:
    router.world.hosts[0].do("grant", node=router.name, prefixes=[str(LAN)])
    router.world.run(3.0)
    router.kill()
    router.start(routes=RoutePolicy(shares=(Share(LAN, site),)))
    router.world.run(10.0)


@pytest.fixture(scope="module")
def world() -> AdminsWorld:
    made = AdminsWorld(1, hosts=3, admins=1)
    admin = made.hosts[0]
    admin.do("add-static", name="phone", wireguard=b64encode(b"p" * 32).decode())
    admin.do("add-name", name="git", target="host2")
    serve(admin, "wiki", "host2")
    return made


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ({"name": "host3"}, "resolves to the member"), ({"name": "phone"}, "resolves to a device"),
        ({"name": "git"}, "another target"), ({"name": "wiki"}, "already a service"),
        ({"name": "shop.example.org"}, "single label"), ({"name": "*.shop"}, "single label"),
        ({"providers": []}, "1 to 16 providers"), ({"providers": ["phone"]}, "is a device"),
        ({"providers": ["nobody"]}, "nobody"), ({"ports": []}, "1 to 32 ports"), ({"ports": ["tcp"]}, "a protocol"),
        ({"ports": ["icmp"]}, "a protocol"), ({"ports": ["70000"]}, "ports are 1 to"),
        ({"check": "healthz"}, "not the path"), ({"check": "/a b"}, "not the path"),
        ({"ports": ["53/udp"], "check": "/"}, "needs a TCP port"), ({"ports": ["80,443"]}, "is a list"),
    ],
)  # fmt: skip
def test_services_that_are_refused(world: AdminsWorld, arguments: dict, reason: str) -> None:
    request = {"name": "shop", "providers": ["host3"], "ports": ["80"], **arguments}
    assert reason in refusal(world.hosts[0], "add-service-address", **request).message


def test_only_an_admin_adds_a_service(world: AdminsWorld) -> None:
    problem = refusal(world.hosts[1], "add-service-address", name="shop", providers=["host2"], ports=["80"])
    assert problem.code == "not-an-admin"


def test_a_repeated_command_changes_nothing(world: AdminsWorld) -> None:
    assert not serve(world.hosts[0], "wiki", "host2")["changed"]


def test_a_service_without_a_healthy_provider_has_its_address_in_a_mesh_that_had_no_ipv4(world: AdminsWorld) -> None:
    known = facts(world.hosts[2])
    address = known.settings.service_addresses["wiki"].address
    assert address.packed[:3] == known.network[191 * 256].packed[:3]
    assert replace(known, annexes=MeshFacts.without_documents(known.mesh).annexes).has_ipv4_for_all
    assert not known.shares
    assert known.sites.address_of(SubnetHost("wiki", address)) == address
    assert world.hosts[0].do("add-name", name="wiki.example.org", target=str(address))["changed"]


@pytest.mark.parametrize("server", ["wiki:8080", "Wiki.demo.smeg:8080"])
def test_the_name_of_a_service_stands_for_its_address_as_a_dns_server(world: AdminsWorld, server: str) -> None:
    admin = world.hosts[0]
    address = facts(admin).settings.service_addresses["wiki"].address
    assert admin.do("forward-domain", domain="office.lan", target=server)["servers"] == [f"{address}:8080"]


def test_name_list_and_the_history_name_the_providers(world: AdminsWorld) -> None:
    user = world.hosts[2]
    rows = user.dashboard.names(user.dashboard.find(MESH)).listed()["names"]
    assert {row["name"]: row["served_by"] for row in rows if row["served_by"]} == {"wiki.demo.smeg": ["host2"]}
    assert "wiki is served by host2 at 8080" in str(user.do("history"))


def test_the_network_cannot_change_under_a_service(world: AdminsWorld) -> None:
    admin = world.hosts[0]
    assert refusal(admin, "set-ipv4", range="172.20.0.0/16").message.endswith(": wiki")
    assert admin.do("set-ipv4", range=str(facts(admin).network))["changed"]


def test_an_ordinary_record_replaces_a_service() -> None:
    world = AdminsWorld(3, hosts=2, admins=1)
    admin, provider = world.hosts
    serve(admin, "wiki", provider.name, ports=UNCHECKED)
    assert offering(admin) == {"wiki": {provider.name}}
    admin.do("add-name", name="wiki", target=provider.name, replace=True)
    world.run(3.0)
    assert (facts(provider).settings.service_addresses, offering(admin)) == ({}, {})


def test_a_service_lapses_with_its_record(monkeypatch) -> None:
    world = AdminsWorld(4, hosts=2, admins=1)
    admin, provider = world.hosts
    serve(admin, "wiki", provider.name, ports=UNCHECKED)
    monkeypatch.setattr(ServiceSigner, "drop_ended", lambda *_: ())
    remove(admin, "wiki")
    assert (facts(provider).settings.service_addresses, offering(admin)) == ({}, {})
    assert not remove(admin, "wiki")["changed"]


@pytest.mark.slow
def test_an_offline_provider_serves_when_it_is_back_and_an_evicted_one_blocks_nothing() -> None:
    world = AdminsWorld(5, hosts=3, admins=1)
    admin, late, evicted = world.hosts
    late.kill()
    serve(admin, "wiki", late.name, evicted.name, ports=UNCHECKED)
    admin.restart()
    late.start()
    admin.do("evict", node=evicted.name)
    world.run(15.0)
    assert offering(admin) == {"wiki": {late.name}}
    request = {"name": "wiki", "providers": [evicted.name], "ports": ["80"], "replace": True}
    assert "evicted" in refusal(admin, "add-service-address", **request).message
    remove(admin, "wiki")
    assert offering(admin) == {}


@pytest.mark.slow
def test_services_whose_names_have_the_same_hash_get_different_addresses() -> None:
    world = AdminsWorld(6, hosts=1, admins=1)
    (admin,) = world.hosts
    names = [f"service{number}" for number in range(32)]
    addresses = [IPv4Address(serve(admin, name, admin.name)["address"]) for name in names]
    assert len(set(addresses)) == len(names)
    assert len({each.packed[:3] for each in addresses}) == 1
    assert "limit" in refusal(admin, "add-service-address", name="more", providers=["host1"], ports=["80"]).message


@pytest.mark.slow
def test_of_two_concurrent_definitions_one_wins_and_repeating_it_settles_the_conflict() -> None:
    world = AdminsWorld(7, hosts=4)
    away, home, first, second = world.hosts
    world.cut_off(away, first)
    serve(away, "wiki", first.name)
    serve(home, "wiki", second.name)
    world.heal()
    assert {facts(each).settings.service_addresses["wiki"].providers for each in world.hosts} == {(second.key,)}
    assert "changed wiki concurrently" in away.told("notes")["names-conflict"]

    assert serve(away, "wiki", second.name)["changed"]
    assert "names-conflict" not in away.told("notes")


@pytest.mark.slow
def test_services_avoid_the_sites_and_the_mapped_subnets_in_use() -> None:
    world = AdminsWorld(8, hosts=2, admins=1)
    admin, router = world.hosts
    route_subnet(router, SITE_AT_191)
    request = {"name": SITE_AT_191, "providers": [router.name], "ports": ["80"]}
    assert "is the site of a shared subnet" in refusal(admin, "add-service-address", **request).message
    assert IPv4Address(serve(admin, "wiki", router.name)["address"]).packed[2] == LAST_MAPPED_OCTET - 1


@pytest.mark.slow
@pytest.mark.parametrize("is_unaware", [False, True])
def test_a_subnet_router_skips_the_services_subnet_or_the_admin_is_told(is_unaware: bool, monkeypatch) -> None:
    world = AdminsWorld(9, hosts=2, admins=1)
    admin, router = world.hosts
    serve(admin, "wiki", admin.name)
    if is_unaware:
        monkeypatch.setattr(
            "smeg.model.routes.shares.allocate_mapped_subnets", lambda *given: allocate_mapped_subnets(*given[:3])
        )
    route_subnet(router, SITE_AT_191)
    (share,) = facts(admin).shares[router.key]
    assert (share.mapped_subnet == LAST_MAPPED_OCTET) is is_unaware
    assert [len(notes(each, "service-address-conflict")) for each in (admin, router)] == [int(is_unaware), 0]


@pytest.mark.slow
def test_a_service_is_moved_into_the_network_that_an_unaware_admin_has_chosen(monkeypatch) -> None:
    world = AdminsWorld(10, hosts=2, admins=1)
    admin, provider = world.hosts
    serve(admin, "wiki", provider.name)
    monkeypatch.setattr(ipv4_setting, "_check_services_stay", lambda *_: None)
    admin.do("set-ipv4", range="172.20.0.0/16")
    world.run(3.0)
    assert "outside the mesh's network" in notes(admin, "service-address-conflict")[0]
    address = serve(admin, "wiki", provider.name, replace=True)["address"]
    assert address.startswith("172.20.191.")
    assert notes(admin, "service-address-conflict") == []


@pytest.mark.slow
def test_a_provider_keeps_serving_with_a_new_key_until_its_access_ends() -> None:
    world = AdminsWorld(11, hosts=2, admins=1)
    admin, provider = world.hosts
    admin.do("grant", node=provider.name, lasts=60)
    world.run(1.0)
    before = facts(admin).members[provider.key].certified
    result = serve(admin, "wiki", provider.name, ports=["7000/udp"])
    assert ["no health check" in result["warnings"][0], "access ends" in result["warnings"][1]] == [True, True]
    provider.do("rotate-key")
    world.run(10.0)
    after = facts(admin).members[provider.key].certified
    assert (after.wireguard != before.wireguard, after.expires) == (True, before.expires)
    assert list(facts(admin).shares) == [provider.key]

    world.run(60.0)
    assert not facts(admin).shares
    request = {"name": "shop", "providers": [provider.name], "ports": ["80"]}
    assert "has ended" in refusal(admin, "add-service-address", **request).message


@pytest.mark.slow
@pytest.mark.parametrize(("earlier", "later"), [("wiki", "shop"), ("shop", "wiki")])
def test_of_two_services_with_one_address_the_later_fails_until_it_is_added_again(earlier, later, monkeypatch) -> None:
    monkeypatch.setattr(service_definitions, "blake2b", lambda *_, **__: blake2b(digest_size=4))
    world = AdminsWorld(14, hosts=2)
    away, home = world.hosts
    world.cut_off(away)
    address = serve(home, earlier, home.name, ports=UNCHECKED)["address"]
    assert serve(away, later, away.name, ports=UNCHECKED)["address"] == address
    world.heal()
    assert serve(home, earlier, home.name, ports=["54/udp"], replace=True)["address"] == address

    assert offering(home) == offering(away) == {earlier: {home.name}}
    assert facts(away).sites.address_of(SubnetHost(later, IPv4Address(address))) is None
    assert "an earlier service has the same address" in notes(away, "no-provider")[0]
    (note,) = notes(home, "service-address-conflict")
    assert note.endswith(f"of the service {later} in demo is also that of {earlier}")

    assert serve(home, later, away.name, ports=UNCHECKED, replace=True)["address"] != address
    assert offering(home) == {earlier: {home.name}, later: {away.name}}
    assert notes(home, "service-address-conflict") == []


def test_a_metered_provider_gets_a_warning() -> None:
    world = AdminsWorld(15, hosts=2, admins=1)
    admin, provider = world.hosts
    provider.kill()
    provider.start(role="metered")
    world.run(10.0)
    (warning,) = serve(admin, "wiki", provider.name)["warnings"]
    assert "host2 has a metered link" in warning


def test_a_userspace_member_is_refused(world: AdminsWorld, monkeypatch) -> None:
    monkeypatch.setattr(service_definitions, "published_ports", lambda *_: [80])
    problem = refusal(world.hosts[0], "add-service-address", name="shop", providers=["host2"], ports=["80"])
    assert "userspace networking" in problem.message


@pytest.mark.slow
def test_an_eviction_names_the_services_of_the_machine() -> None:
    world = AdminsWorld(16, hosts=4, admins=1)
    admin, first, second, other = world.hosts
    serve(admin, "wiki", first.name, second.name, ports=["8080", "7000/udp"], check="/up?a&b")
    options = "--port 8080 --port 7000/udp --check '/up?a&b' --replace"
    assert admin.do("evict", node=other.name)["warnings"] == []

    (warning,) = admin.do("evict", node=first.name)["warnings"]
    assert warning["message"] == "the service wiki has host2 as a provider, and does not pass to a replacement"
    assert f"`smeg-cli name add demo wiki --served-by host2 --served-by host3 {options}`" in warning["hint"]
    assert "name remove" not in warning["hint"]
    world.run(3.0)

    (warning,) = admin.do("evict", node=second.name)["warnings"]
    assert warning["message"] == "the service wiki has host3 as its only provider, and does not pass to a replacement"
    assert f"`smeg-cli name add demo wiki --served-by host3 {options}`" in warning["hint"]
    assert "`smeg-cli name remove demo wiki`" in warning["hint"]


def test_a_record_in_place_of_a_service_is_refused_with_what_it_would_end(world: AdminsWorld) -> None:
    problem = refusal(world.hosts[0], "add-name", name="wiki", target="host3")
    assert (problem.code, problem.message) == ("name-taken", "wiki.demo.smeg is already a service")
    assert "--replace, which ends its failover" in problem.hint


@pytest.mark.parametrize("edit", [{"ports": ["81"]}, {"providers": ["host2"]}, {"check": "none"}])
def test_a_change_of_a_service_that_is_gone_says_so(world: AdminsWorld, edit: dict) -> None:
    problem = refusal(world.hosts[0], "add-service-address", name="gone", replace=True, **edit)
    assert problem.message == "there is no service gone to change"


def test_the_records_that_lose_their_target_are_named_before_and_after() -> None:
    admin, router, spare = AdminsWorld(2, hosts=3, admins=1).hosts
    route_subnet(router, "office")
    address = serve(admin, "shop", router.name, ports=UNCHECKED)["address"]
    admin.do("add-name", name="store", target=address)
    admin.do("add-name", name="printer", target=str(LAN[20]))
    admin.do("forward-domain", domain="office.lan", target=admin.name, second=str(LAN[1]))
    admin.world.run(3.0)

    def stranded(prefix: str) -> list[str]:
        return admin.do("stranded-records", node=router.name, prefixes=[prefix])["warnings"]

    in_subnet = [f"these DNS records point into {LAN}, and lose that target: office.lan, printer"]
    assert [stranded(each) for each in (str(LAN), "::/0", "172.16.0.0/12")] == [in_subnet, in_subnet, []]
    assert router.do("stranded-records", network=str(LAN))["warnings"] == in_subnet

    at_service = ["these DNS records point at the service shop, and lose that target: store"]
    assert admin.do("check-name", name="shop")["warnings"] == at_service
    assert remove(admin, "shop")["warnings"] == at_service

    def revoke(host: Member) -> list[str]:
        warnings = admin.do("grant", node=host.name, prefixes=[str(LAN)], revoke=True)["warnings"]
        admin.world.run(3.0)
        return [each["message"] for each in warnings]

    route_subnet(spare, "office")
    assert (revoke(spare), revoke(router)) == ([], in_subnet)
