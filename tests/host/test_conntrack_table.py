"""A folder stands for /proc/sys/net/netfilter, because the real limit is that of the whole machine.
`tests/kernel/laptop.sh` checks a real daemon in a guest."""

from pathlib import Path

import pytest

from actors.host.edges.conntrack_table import ConntrackTable


class Kernel:
    def __init__(self, folder: Path, **values: int) -> None:
        self.folder, self.now, self.changes, self.failures = folder, 0, [], []
        self.table = ConntrackTable(lambda *change: self.changes.append(change), self.failures.append, folder)
        self.set(**values)

    def file(self, name: str) -> Path:
        return self.folder / f"nf_conntrack_{name}"

    def set(self, **values: int) -> None:
        for name, value in values.items():
            self.file(name).write_text(f"{value}\n")

    def sizes(self) -> tuple[int, int]:
        return int(self.file("max").read_text()), int(self.file("buckets").read_text())

    def check(self, is_in_use: bool = True) -> list[str]:
        self.now += 10
        self.table.check(is_in_use, self.now)
        return [each.code for each in self.table.problems]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ((7680, 7680), (65536, 65536)),
        ((30000, 262144), (65536, 262144)),
        ((65536, 16384), (65536, 16384)),
        ((262144, 4096), (262144, 4096)),
        ((0, 4096), (0, 4096)),  # No limit.
    ],
)
def test_only_a_small_limit_is_raised_and_nothing_is_ever_lowered(tmp_path, before, after):
    kernel = Kernel(tmp_path, max=before[0], buckets=before[1], count=100)
    assert kernel.check() == kernel.check(is_in_use=False) == []
    assert kernel.sizes() == after
    assert len(kernel.changes) == sum(old != new for old, new in zip(before, after, strict=True))


def test_the_limit_is_raised_once_a_table_of_smegmesh_has_loaded_the_module(tmp_path):
    kernel = Kernel(tmp_path)
    assert (kernel.check(), kernel.failures, list(tmp_path.iterdir())) == ([], [], [])
    kernel.set(max=7680, buckets=7680, count=7680)
    assert (kernel.check(is_in_use=False), kernel.sizes()) == ([], (7680, 7680))
    assert (kernel.check(), kernel.sizes()) == ([], (65536, 65536))


def test_a_daemon_in_a_namespace_as_in_these_tests_leaves_even_a_writable_limit_alone(tmp_path):
    kernel = Kernel(tmp_path, max=7680, buckets=7680, count=100)
    kernel.file("buckets").chmod(0o444)
    assert (kernel.check(), kernel.failures, kernel.sizes()) == ([], [], (7680, 7680))
    kernel.set(count=7000)
    assert kernel.check() == ["conntrack-full"]
    assert "nf_conntrack_max=65536" in kernel.table.problems[0].hint


def test_a_limit_that_cannot_be_raised_is_logged_once_and_is_no_problem(tmp_path):
    kernel = Kernel(tmp_path, max=7680, count=100)
    assert kernel.check() == kernel.check() == []
    assert (len(kernel.failures), kernel.changes) == (1, [])


def test_a_nearly_full_table_is_a_problem_until_it_has_room_again(tmp_path):
    kernel = Kernel(tmp_path, max=100_000, buckets=100_000)
    for count, is_problem in ((89_000, False), (90_000, True), (85_000, True), (79_000, False), (100_000, True)):
        kernel.set(count=count)
        assert kernel.check() == ["conntrack-full"] * is_problem, count
    assert "nf_conntrack_max=200000" in kernel.table.problems[0].hint
    assert kernel.check(is_in_use=False) == []
