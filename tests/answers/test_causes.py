"""`status` shows causes first."""

from smeg.answers.causes import causes_first
from smeg.errors import Problem


def test_a_mesh_without_a_peer_comes_first_and_hides_nothing_about_another_mesh():
    cause = Problem("no-peer", "no peer of home answers", "")
    other = Problem("unreachable", "nothing has reached db in work", "")
    note = Problem("not-alive", "no traffic for web in work: their invitation was used too often", "")
    assert causes_first([other, cause], [note]) == ([cause, other], [note])
