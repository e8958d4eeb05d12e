"""Rules may replace only a version that their author has seen, or its own."""

from contextlib import nullcontext

import pytest

from smeg.acl.version_check import check_base
from smeg.documents.signed_settings import seal_setting
from smeg.errors import LocalError
from smeg.model.settings.enforced_rules import SETTING
from smeg.model.settings.merged_state import merged_state_of
from tests.helpers.builders import WALL, MadeMesh, remove_of

MESH = MadeMesh("versions")


@pytest.mark.parametrize("base", [None, 1, 2])
@pytest.mark.parametrize("is_own", [False, True])
def test_only_the_newest_version_may_be_the_base_for_another_admin(base, is_own):
    signed = seal_setting(MESH.id, SETTING, 2, b"rules", MESH.admin, MESH.admin_seed, WALL)
    state = merged_state_of(SETTING, map(remove_of, signed))
    with nullcontext() if is_own or base == 2 else pytest.raises(LocalError, match="another admin"):
        check_base(state, base, [MESH.admin.hash] if is_own else [])
