"""The example in the description of `smeg/model/settings/setting_versions.py`."""

from smeg.documents.signed_settings import Setting
from smeg.documents.version_vectors import CausalContext
from smeg.model.settings.merged_state import NO_CLOCK, MergedState
from smeg.model.settings.setting_versions import vector_of

ANN, BOB = b"ann", b"bob"


def merged(*lowest_first: Setting) -> MergedState:
    return MergedState("x", lowest_first[::-1], (), NO_CLOCK)


def change(by: bytes, number: int, at: int, seen: dict[bytes, int]) -> Setting:
    return Setting("x", number, b"%b %d" % (by, number), by, at, bytes([at]), CausalContext(seen))


def test_a_copy_neither_hides_a_lost_change_nor_competes_with_a_later_change() -> None:
    apart = change(ANN, 1, 1, {}), change(ANN, 2, 2, {ANN: 1}), change(BOB, 2, 3, {ANN: 1})
    winner, signer_vector = merged(*apart).winner, vector_of(merged(*apart).versions)
    assert (winner.change.id, signer_vector) == ((BOB, 2), {ANN: 2, BOB: 2})
    copy = Setting(
        "x",
        3,
        winner.setting.value,
        ANN,
        9,
        b"copy",
        CausalContext(signer_vector, is_copy=True, original=winner.change),
    )
    result = merged(*apart, copy, change(BOB, 3, 4, {ANN: 1, BOB: 2}))
    assert [each.change.id for each in result.concurrent] == [(BOB, 3), (ANN, 2)]
    assert [each.change.id for each in result.lost] == [(ANN, 2)]
