"""Adding a group to an ACL that has entries already, as a file inherits them from its folder's default ACL."""

import errno
import os
import stat
import struct

import pytest

from smeg.edges.control_socket.control_group import let_group_enter

OWNER, NAMED_USER, GROUP, MASK, OTHERS = 0x01, 0x02, 0x04, 0x10, 0x20
NO_ID = 0xFFFFFFFF


def set_acl(path, *, user, group, mask):
    entries = [(OWNER, 7, NO_ID), (NAMED_USER, user, os.getuid()), (GROUP, group, NO_ID), (MASK, mask, NO_ID)]
    packed = b"".join(struct.pack("<HHI", *entry) for entry in [*entries, (OTHERS, 0, NO_ID)])
    try:
        os.setxattr(path, "system.posix_acl_access", struct.pack("<I", 2) + packed)
    except OSError as error:
        if error.errno != errno.EOPNOTSUPP:
            raise
        pytest.skip("this file system has no ACLs")


def test_a_named_user_keeps_its_permissions(tmp_path):
    set_acl(tmp_path, user=4, group=0, mask=4)
    assert let_group_enter(tmp_path, os.getgid())
    assert stat.S_IMODE(tmp_path.stat().st_mode) == 0o750


def test_permissions_that_chmod_has_masked_stay_masked(tmp_path):
    set_acl(tmp_path, user=7, group=5, mask=7)
    tmp_path.chmod(0o710)
    assert let_group_enter(tmp_path, os.getgid())
    assert stat.S_IMODE(tmp_path.stat().st_mode) == 0o710
