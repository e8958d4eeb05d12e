"""The way of a device's internet traffic, and the problems that its peer shows."""

import pytest

from actors.host.forwarding import ForwardingPlan
from actors.host.layout import GLOBAL_FORWARDING
from smeg.model.host_setup.forwarding import Mode
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.util.replacing import replace
from tests.host.hosts import DEVICE, HOME, WORK, Case, sysctls
from tests.host.outcomes import NO_NFT, judged, outcome

SERVING = replace(HOME, devices=DEVICE, exit_devices=DEVICE, forwards_between_members=True)


@pytest.mark.parametrize(
    ("switch", "has_exit", "way"),
    [
        (ExitOverride(), False, "device-exit-blocked"),
        (ExitOverride(offer=True), False, "direct"),
        (ExitOverride(use=True, local_names=True), True, HOME.interface),
        (ExitOverride(use=True), False, "device-exit-blocked"),
        (ExitOverride(use=True, or_direct=True), False, "device-exit-blocked"),
        (ExitOverride(use=True, paused_until=1), False, "device-exit-blocked"),
        (ExitOverride(use=True, offer=True, or_direct=True), True, HOME.interface),
        (ExitOverride(use=True, offer=True), False, "device-exit-blocked"),
        (ExitOverride(use=True, offer=True, or_direct=True), False, "direct"),
        (ExitOverride(use=True, offer=True, paused_until=1), False, "direct"),
    ],
)
def test_a_device_has_one_way_to_the_internet_or_its_peer_says_why_not(
    switch: ExitOverride, has_exit: bool, way: str
) -> None:
    found = outcome(Case(switch, meshes=(replace(SERVING, has_ipv4_exit=has_exit),)))
    (host,) = found.for_devices
    ways = (
        host.exit_interface,
        "direct" if host.is_direct else "",
        found.blocked_devices_problem and found.blocked_devices_problem.code,
    )
    assert list(filter(None, ways)) == [way]


def test_an_exit_that_the_certificate_does_not_allow_is_no_way() -> None:
    found = outcome(Case(ExitOverride(offer=True), meshes=(replace(SERVING, forbidden=(DEFAULT_ROUTE,)),)))
    assert (found.for_devices[0].may_be_exit, found.blocked_devices_problem is not None) == (False, True)


def test_a_spare_does_not_lend_the_exit_of_another_mesh() -> None:
    for mesh, is_blocked in ((SERVING, False), (replace(SERVING, foreign_devices=DEVICE), True)):
        found = outcome(Case(ExitOverride(use=True), meshes=(mesh, replace(WORK, has_ipv4_exit=True))))
        assert (found.blocked_devices_problem is not None, "@foreign_devices" in found.plan.packet_path.chains) == (
            is_blocked,
        ) * 2


def test_without_nftables_devices_find_no_names() -> None:
    for mesh in (HOME, SERVING):
        found = outcome(Case(meshes=(mesh,)), table_error=NO_NFT)
        assert found.for_devices[0].problem.code == "device-dns-unusable"
        assert ("device-dns-unusable" in judged(found)[2]) == (mesh is SERVING)


@pytest.mark.parametrize(
    ("is_old", "mode", "forwards"),
    [(False, Mode.MESH, True), (True, Mode.MESH, True), (True, Mode.HOST, True), (False, Mode.NONE, False)],
)
def test_it_is_known_before_the_first_device_whether_ipv6_is_forwarded(
    is_old: bool, mode: Mode, forwards: bool
) -> None:
    assert outcome(Case(mode=mode).with_facts(sysctls=sysctls(is_old=is_old))).for_devices[0].forwards_ipv6 == forwards


@pytest.mark.parametrize("is_filtered", [True, False])
def test_an_older_kernel_forwards_ipv6_for_a_device_only_behind_the_filter(is_filtered: bool) -> None:
    layout, plan = Case(meshes=(SERVING,)).with_facts(sysctls=sysctls(is_old=True)).planned(is_filtered)
    assert (GLOBAL_FORWARDING[6] in plan.sysctls, plan.persistent_sysctls) == (is_filtered, frozenset())
    guarded = ForwardingPlan(layout, is_filtered).enabled_interfaces(6)
    assert guarded == [link.name for link in layout.facts.links if is_filtered and not link.is_for_containers]
