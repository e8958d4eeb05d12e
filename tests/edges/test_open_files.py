"""The daemon raises the limit of open files that a login shell has given it."""

import resource

import pytest

from smeg.edges.system.own_process import OPEN_FILES, raise_open_file_limit


@pytest.fixture
def hard():
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    yield before[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, before)


def test_the_limit_is_raised_as_far_as_the_system_permits_and_never_lowered(hard):
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, hard))
    allowed = raise_open_file_limit()

    assert allowed == resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    assert allowed == (OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)) > 1024
    assert raise_open_file_limit() == allowed
