"""The names of members in /etc/hosts. Lines that others wrote there take precedence, and stay when the names of members
are removed."""

import os
import subprocess
from collections.abc import Callable
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from itertools import count
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.dns.edges.hosts_file import BUSY_TIMEOUT, HostsFile
from actors.dns.hosts_file import BEGIN, END, HostEntry, with_names, writable_entries
from smeg.errors import LocalError
from tests.dns.failing_writes import write_problem
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world

ONE, TWO, LEFT = IPv6Address("fd00::1"), IPv6Address("fd00::2"), IPv6Address("fd01::1")
FOUR = IPv4Address("10.98.0.4")
ZONES = ("home.smeg", "work.smeg")
MESHES = {IPv6Network("fd00::/64"): ZONES, IPv4Network("10.98.0.0/16"): ZONES}
DEBIAN = (
    "127.0.0.1\tlocalhost\n127.0.1.1\tme.example me\n# 192.0.2.1 old\n192.0.2.7 Mail # the server\n"
    "10.98.0.4 nas.example nas # mine\n192.168.1.9 nas\n::1 ip6-localhost\nff02::1 ip6-allnodes\nfd00::1 intranet\n"
    "fd07::1 db.far.smeg db\n"
)

labels = st.sampled_from(["web", "me", "mail", "localhost", "old", "db"])
names: st.SearchStrategy[list[HostEntry]] = st.lists(
    st.tuples(labels, st.sampled_from(["home", "work"]), st.sampled_from([(ONE,), (ONE, TWO), (ONE, FOUR)])),
    unique_by=lambda each: each[:2],
)
texts = st.sampled_from(["", DEBIAN, "\n\n", "caf\udce9 x\n"])


def written(
    text: str | bytes, names: list[HostEntry], known: frozenset[str] = frozenset(), zone: str = "smeg"
) -> bytes:
    raw = text.encode("utf-8", "surrogateescape") if isinstance(text, str) else text
    return with_names(raw, names, known, "me", MESHES, zone)


def of_release_2(names: list[HostEntry]) -> bytes:
    """The block of lines that release 2 wrote for these names."""
    lines = (f"{address} {label}.{mesh}.smeg {label}" for label, mesh, found in names for address in found)
    return b"\n".join([BEGIN, *(line.encode() for line in lines), END, b""]) if names else b""


@given(texts, names, names)
def test_foreign_lines_stay_and_only_the_newest_names_are_there(
    text: str, before: list[HostEntry], now: list[HostEntry]
) -> None:
    others = text.encode("utf-8", "surrogateescape")
    lines = written(written(text, before), now)
    assert sorted(lines.splitlines()) == sorted(written(text, now).splitlines())
    assert lines.startswith(others)
    assert written(lines, []) == others
    assert written(others + of_release_2(before), now) == written(text, now)
    assert written(lines, now) == lines
    assert written(text.rstrip("\n"), now).startswith(others.rstrip(b"\n"))
    assert all(f"{address} {name}.{mesh}.smeg".encode() in lines for name, mesh, found in now for address in found)


def reverse_names(file: bytes) -> dict[bytes, bytes]:
    """A reverse lookup finds the first line with the address."""
    return {words[0]: words[1] for words in map(bytes.split, reversed(file.splitlines()))}


def test_an_address_leads_to_the_name_of_its_member_also_after_that_name_has_got_its_short_form() -> None:
    entries: list[HostEntry] = [("web", "home", (ONE, FOUR)), ("printer", "home", (ONE, FOUR))]
    first = written("", entries, known=frozenset(["web", "printer"]))
    later = written(first, entries, known=frozenset(["printer"]))
    assert set(reverse_names(later).values()) == {b"web.home.smeg"}


@given(names, st.frozensets(labels), st.frozensets(labels), st.integers(0, 3))
def test_reverse_lookups_do_not_depend_on_the_order_in_which_names_and_short_forms_came(
    entries: list[HostEntry], known_before: frozenset[str], known: frozenset[str], late: int
) -> None:
    later = written(written("", entries[late:], known_before), entries, known)
    assert reverse_names(later) == reverse_names(written("", entries, known))


def without_comments(lines: list[bytes]) -> list[bytes]:
    return [kept for line in lines if (kept := line.partition(b"#")[0].rstrip())]


def one_name_a_line(lines: list[bytes]) -> list[bytes]:
    split = []
    for line in lines:
        text, sign, comment = line.partition(b"#")
        address, *names = text.split() or [b""]
        split += [b" ".join(filter(None, [address, name, sign + comment])) for name in names] or [line]
    return split


TOOLS: dict[str, Callable[[list[bytes]], list[bytes]]] = {
    "sort": sorted,
    "sort -r": lambda lines: sorted(lines, reverse=True),
    "sort -u, ignoring punctuation": lambda lines: sorted(set(lines), key=lambda line: line.strip(b"# ").lower()),
    "without comments": without_comments,
    "without lines that are comments": lambda lines: [line for line in lines if not line.startswith(b"#")],
    "with one mark of two": lambda lines: [line for line in lines if line != END],
    "tabs": lambda lines: [line.replace(b" ", b"\t") for line in lines],
    "CRLF": lambda lines: [line + b"\r" for line in lines],
    "twice": lambda lines: lines + lines,
    "one name a line": one_name_a_line,
}


@given(names, names, st.lists(st.sampled_from(sorted(TOOLS)), min_size=1, max_size=3), st.booleans())
def test_edits_by_other_programs_lose_no_foreign_line_and_leave_no_old_name(
    before: list[HostEntry], now: list[HostEntry], tools: list[str], old: bool
) -> None:
    text = DEBIAN.encode()
    file = (text + of_release_2(before) if old else written(text, before)).splitlines()
    others = text.splitlines()
    for tool in tools:
        file, others = TOOLS[tool](file), TOOLS[tool](others)
    found = written(b"\n".join([*file, b""]), now).split(b"\n")[:-1]
    for line in set(others):
        assert line in found
    ours = sorted(line.split() for line in found if line not in others)
    assert ours == sorted(line.split() for line in written(text, now).removeprefix(text).splitlines())


@pytest.mark.parametrize("marks", [[END], [END, BEGIN]])
def test_an_end_mark_without_a_mark_before_it_claims_no_line(marks: list[bytes]) -> None:
    foreign = b"10.0.0.5 nas.example.org nas\n"
    assert written(foreign + b"\n".join([*marks, b""]), []) == foreign


def test_a_mesh_that_was_left_while_the_daemon_was_down_leaves_no_names() -> None:
    gone: list[HostEntry] = [("web", "gone", (LEFT,))]
    marked = written(DEBIAN, gone, zone="internal").splitlines(keepends=True)
    assert written(b"".join(sorted(marked)), []) == b"".join(sorted(DEBIAN.encode().splitlines(keepends=True)))
    assert written(DEBIAN.encode() + of_release_2(gone), []) == DEBIAN.encode()


def test_names_that_another_program_has_put_together_in_one_line_are_told_apart() -> None:
    assert written(b"fd00::1 web.home.smeg web intranet www.example.com # mine\n", []) == (
        b"fd00::1 intranet www.example.com # mine\n"
    )
    assert written(b"fd00::1 WEB.home.smeg web # mine\n", []) == b"# mine\n"


def test_a_short_name_that_somebody_has_given_to_a_member_stays() -> None:
    own = b"fd00::1 web\n"
    assert written(own + b"fd00::1 web.home.smeg # smeg-node\n", []) == own
    assert written(own + of_release_2([("web", "home", (ONE,))]), []) == own


def test_a_short_name_is_nobody_elses() -> None:
    given: list[HostEntry] = [(name, "home", (ONE,)) for name in ("db", "localhost", "mail", "me", "nas", "old", "web")]
    file = "127.0.0.1 localhost\n# 192.0.2.1 old\n192.0.2.7 Mail\n"
    done = with_names(file.encode(), [*given, ("web", "work", (TWO,))], {"nas"}, "ME.example")
    short = [line.partition(b" #")[0].split()[2:] for line in done.splitlines()[3:]]
    assert short == [[b"db"], [], [], [], [], [b"old"], [b"web"], []]


def test_addresses_of_a_mesh_that_lead_elsewhere_on_this_host_are_left_out() -> None:
    given: list[HostEntry] = [("web", "home", (ONE, FOUR))]
    assert writable_entries([IPv4Network("10.98.0.0/16")], given) == [("web", "home", (ONE,))]
    assert writable_entries([], given) == given


def write(file: HostsFile, names: list[HostEntry], now: float = 0.0, force: bool = False) -> bool:
    return file.write(names, MESHES, (), now, force)


def test_the_file_is_changed_in_place_also_through_a_link(tmp_path: Path) -> None:
    path, link = tmp_path / "hosts", tmp_path / "link"
    path.write_text(DEBIAN)
    link.symlink_to(path)
    inode = path.stat().st_ino
    file = HostsFile(str(link))
    for entries in ([("web", "home", (ONE, TWO))], [("db", "home", (ONE,))], []):
        assert write(file, entries)
        assert path.read_text().startswith(DEBIAN)
        assert (b"smeg-node" in path.read_bytes()) == bool(entries)
    assert (path.read_text(), path.stat().st_ino) == (DEBIAN, inode)
    with pytest.raises(LocalError, match="hostsFile"):
        write(HostsFile(str(tmp_path / "none")), [])


def test_writing_waits_a_limited_time_for_a_program_that_has_the_file_open(tmp_path: Path) -> None:
    path = tmp_path / "hosts"
    path.write_text(DEBIAN)
    file = HostsFile(str(path))
    with path.open("a"):
        assert not write(file, [("web", "home", (ONE,))])
        assert not write(file, [("web", "home", (ONE,))], BUSY_TIMEOUT - 1)
        assert write(file, [("web", "home", (ONE,))], BUSY_TIMEOUT)
    with path.open("a"):
        assert write(HostsFile(str(path)), [], force=True)
    assert path.read_text() == DEBIAN


def test_lines_that_other_programs_write_at_the_same_moment_all_stay(tmp_path: Path) -> None:
    path = tmp_path / "hosts"
    path.write_text(DEBIAN)
    file = HostsFile(str(path))
    script = 'for i in $(seq 300); do echo "192.0.2.1 $0$i" >>hosts; done'
    writers = [subprocess.Popen(["sh", "-c", script, name], cwd=tmp_path) for name in ("a", "b")]
    turns = count()
    while any(writer.poll() is None for writer in writers):
        turn = next(turns)
        write(file, [(f"n{turn}", "home", (ONE, TWO)[: turn % 3])])
    assert write(file, [], force=True)
    assert path.read_text().startswith(DEBIAN)
    assert set(path.read_text().split()[-1200:]) >= {f"{name}{number}" for name in "ab" for number in range(1, 301)}


@pytest.mark.slow
def test_a_file_that_was_replaced_under_systemd_is_called_that() -> None:
    """The systemd unit makes /etc read-only except for the original file. So the new file is read-only for the service,
    and the error has to say how to fix this."""
    with make_world() as world:
        host = world.host("one")
        host.run(
            ["sh", "-ec", "echo 127.0.0.1 localhost > hosts; mount --bind hosts hosts; mount -o remount,bind,ro hosts"]
        )
        problem = call_on(host, write_problem, "hosts", 0)
    assert "another program replaced the file" in str(problem)
    assert "smeg-cli service restart" in str(problem)


@pytest.mark.slow
def test_on_a_full_disk_nothing_of_others_is_lost() -> None:
    """The write would add names of members, and remove an old name in the line before entries of others."""
    before = "fd01::1 old.home.smeg # smeg-node\n" + "".join(f"192.0.2.1 n{i}\n" for i in range(250))
    with make_world() as world:
        host = world.host("one")
        host.run(["sh", "-ec", "mkdir disk; mount -t tmpfs -o size=64k none disk; cat >disk/hosts"], input=before)
        host.run(["dd", "if=/dev/zero", "of=disk/rest", "bs=4k", "count=256"], check=False)
        assert "No space left on device" in call_on(host, write_problem, "disk/hosts", 500).message
        assert host.run(["cat", "disk/hosts"]).stdout == before


@pytest.mark.parametrize("comment", [" # smeg-node", ""], ids=["as written", "without comments"])
def test_outside_names_come_and_go_and_leave_the_lines_of_others_alone(tmp_path: Path, comment: str) -> None:
    path = tmp_path / "hosts"
    path.write_text(DEBIAN)
    file = HostsFile(str(path))
    file.write([], MESHES, long_names=[("nas.example", (FOUR,)), ("shop.example", (FOUR,))])
    assert path.read_text() == f"{DEBIAN}{FOUR} shop.example # smeg-node\n"
    path.write_text(f"{DEBIAN}{FOUR} shop.example{comment}\n")
    file.write([], MESHES)
    assert path.read_text() == DEBIAN


@pytest.mark.parametrize("address", [ONE, FOUR])
def test_own_names_below_a_member_stay_and_each_removal_is_reported(tmp_path: Path, address) -> None:
    path, own = tmp_path / "hosts", f"{address} git.web.home.smeg git  wiki.web.home.smeg # mine\n"
    path.write_text(f"{own}{address} old.home.smeg old shop.web.home.smeg shop\n")
    file = HostsFile(str(path))
    file.write([("web", "home", (address,))], MESHES, long_names=[("shop.web.home.smeg", (address,))])
    assert file.take_removals() == [f"{address} {name}" for name in ("old", "old.home.smeg", "shop.web.home.smeg")]
    file.write([], MESHES)
    assert (path.read_text(), file.take_removals()) == (f"{own}{address} shop\n", [])


def test_others_can_use_the_file_while_its_new_contents_are_computed(tmp_path: Path, monkeypatch) -> None:
    path, appended = tmp_path / "hosts", [b"192.0.2.9 late\n"]
    path.write_text(DEBIAN)

    def computing(*arguments, **named) -> bytes:
        # With O_NONBLOCK, `open` fails instead of waiting for a lease.
        with open(os.open(path, os.O_WRONLY | os.O_APPEND | os.O_NONBLOCK), "ab") as other:
            other.write(appended.pop() if appended else b"")
        return with_names(*arguments, **named)

    monkeypatch.setattr("actors.dns.edges.hosts_file.with_names", computing)
    file = HostsFile(str(path))
    assert [write(file, [("web", "home", (ONE,))]) for _ in range(2)] == [False, True]
    assert path.read_text() == f"{DEBIAN}192.0.2.9 late\n{ONE} web.home.smeg web # smeg-node\n"
