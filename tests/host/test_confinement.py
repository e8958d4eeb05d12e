"""A confinement lasts as long as the tunnel can, and counts only in a table that survives a flush."""

from actors.host.confinement import Confinement
from smeg import messages as m
from smeg.documents.addresses import host_prefix, overlay_address
from tests.dns.named_meshes import HOME

KEY = b"p" * 32
PHONE = host_prefix(overlay_address(HOME.id, KEY))
REQUEST = m.ConfinementWanted(HOME.id, frozenset([KEY]), asked_at=0)


def test_an_inherited_confinement_stays_until_its_mesh_lifts_it_or_has_no_interface() -> None:
    lifted, gone = Confinement([PHONE]), Confinement([PHONE])
    for confinement in (lifted, gone):
        confinement.forget_gone_meshes([overlay_address(HOME.id, b"o" * 32)])
        assert confinement.addresses == {PHONE}
    lifted.update(m.ConfinementWanted(HOME.id, frozenset(), asked_at=0))
    gone.forget_gone_meshes([])
    assert lifted.addresses == gone.addresses == frozenset()


def test_a_running_mesh_keeps_its_confinement_while_its_interface_is_recreated() -> None:
    confinement = Confinement([])
    confinement.update(REQUEST)
    confinement.forget_gone_meshes([])
    assert confinement.addresses == {PHONE}


def test_a_request_is_answered_once_it_is_loaded_and_fails_without_an_owned_copy() -> None:
    confinement = Confinement([])
    confinement.update(REQUEST)
    assert not list(confinement.answers(frozenset(), is_held=True))
    for is_held in (True, False):
        (answer,) = confinement.answers(frozenset([PHONE]), is_held)
        assert (answer.request, answer.has_failed) == (REQUEST, not is_held)
