"""A change is planned only for the members that it concerns, and the interface is still what a full plan gives."""

import pytest

from smeg.documents.certificates import Role
from smeg.errors import LocalError
from smeg.model.tracked_map import changed_keys
from smeg.model.tunnels.interface import InterfaceState
from smeg.model.tunnels.operations import difference
from smeg.paths.desired_state import desired_state
from smeg.util.replacing import replace
from tests.helpers.variations import long_cases
from tests.wireguard_device.changing_mesh import ChangingMesh

ROLES = (Role.PEER, Role.CLIENT)
PLANS = 100


def apply(mesh: ChangingMesh) -> InterfaceState:
    state = mesh.planner.update_plan(0.0)
    assert state is not None
    mesh.interface.apply(state)
    return state


def full_plan(mesh: ChangingMesh) -> InterfaceState:
    view, endpoints = replace(mesh.planner.view), mesh.planner.endpoints
    state = desired_state(view, lambda members: endpoints.choose(members, view, 0.0))
    assert state is not None
    peers = endpoints.with_keepalives(state, view).peers
    return replace(state, peers={key: replace(peer, preshared=mesh.preshared.get(key)) for key, peer in peers.items()})


def check_random_changes(seed: int) -> None:
    size = (4, 10, 30)[seed % 3]
    mesh = ChangingMesh(seed, ROLES[seed % 4 == 0], size, has_oddities=seed % 5 == 0)
    for number in range(PLANS):
        changes = mesh.random.choices(mesh.changes(), k=mesh.random.choice((1, 1, 1, 2, 6)))
        for change in changes:
            change()
        story = f"seed {seed}, plan {number}, after {[change.__name__ for change in changes]}"
        state, wanted, view = apply(mesh), full_plan(mesh), mesh.planner.view
        assert replace(state, peers=dict(state.peers)) == wanted, story
        assert difference(mesh.backend.read(), wanted, {}) == (), story
        assert dict(mesh.planner.relayed) == view.hops.relayed, story
        assert mesh.planner.relayed_keys() == set(mesh.planner.wireguard_keys(view.hops.relayed).values()), story


@pytest.mark.slow_variations
@pytest.mark.parametrize("seed", [19, *range(6), *long_cases(*range(6, 19))])
def test_after_any_changes_the_interface_is_what_a_full_plan_gives(seed: int) -> None:
    check_random_changes(seed)


@pytest.mark.long
@pytest.mark.parametrize("first", range(20, 520, 100))
def test_that_holds_for_many_more_seeds(first: int) -> None:
    for seed in range(first, first + 100):
        check_random_changes(seed)


def test_a_client_is_decrypted_as_soon_as_its_relay_cannot_pass_on_encrypted_packets() -> None:
    mesh = ChangingMesh(1, Role.CLIENT, 60)
    mesh.name_relays()
    before, rings = apply(mesh), mesh.members.rings
    relay = min({rings.preferred_peers(key)[0] for key in rings.clients} - {*rings.preferred_peers(mesh.own)})
    member = mesh.members[relay]
    mesh.set_member(relay, replace(member, record=replace(member.record, relays=False)))
    state = apply(mesh)
    assert len(state.peers) < len(before.peers)
    assert state == full_plan(mesh)


@pytest.mark.slow_variations
@pytest.mark.parametrize("role", ROLES)
def test_a_join_or_a_death_plans_a_few_members_of_hundreds(role: Role, monkeypatch: pytest.MonkeyPatch) -> None:
    mesh = ChangingMesh(1, role, 400)
    mesh.name_relays()
    before, choose, planned = apply(mesh), mesh.planner.endpoints.choose, []
    monkeypatch.setattr(
        mesh.planner.endpoints, "choose", lambda *given: planned.append(len(given[0])) or choose(*given)
    )
    for change in (mesh.join, mesh.die) * 5:
        change()
        state = apply(mesh)
        assert changed_keys(before.peers, state.peers)
        before = state
    assert max(planned) < 20


def test_a_peer_is_still_reset_after_a_plan_has_failed(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(operations: object) -> None:
        raise LocalError("device-failed", "the device is busy")

    mesh = ChangingMesh(1, Role.PEER, 4)
    state = apply(mesh)
    key = min(state.peers)
    mesh.interface.reset_peers([key])
    monkeypatch.setattr(mesh.backend, "apply", refuse)
    with pytest.raises(LocalError):
        mesh.interface.apply(state)
    monkeypatch.undo()
    assert [mesh.interface.apply(state)[1] for _ in range(2)] == [[key], []]
