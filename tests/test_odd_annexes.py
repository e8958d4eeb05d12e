"""Whatever a member signs, no actor of another member fails, and every command still answers."""

import re
import zlib
from datetime import UTC, datetime
from pathlib import Path

import orjson
import pytest

from smeg.acl.signed_rules import unpack
from smeg.dns.zone_meshes import CHECK_LABEL_PREFIX, SHORT_LABEL
from smeg.documents.annex_readers import READERS
from smeg.model.settings.tag_merging import write_tags
from smeg.model.settings.tags import member_setting_name
from smeg.util.untrusted_json import MAX_DEPTH, parse_json
from tests.helpers.odd_annexes import RULES, MeshWithLiar, odd_bodies
from tests.helpers.odd_values import DEEP, variants

ROOT = Path(__file__).parents[1]
OUTSIDE = ("api", "cli", "client", "edges", "root_helper", "sso")
CORES = {
    file: file.read_text()
    for top in ("smeg", "actors")
    for file in (ROOT / top).rglob("*.py")
    if set(file.relative_to(ROOT).parts).isdisjoint(OUTSIDE)
}


@pytest.fixture(scope="module")
def mesh() -> MeshWithLiar:
    return MeshWithLiar()


def example(mesh: MeshWithLiar, declared: str) -> tuple[str, bytes]:
    found = [each for each in sorted(mesh.examples.items()) if each[0].startswith(declared)]
    assert found, f"tests/helpers/odd_annexes.py has no example of the annex {declared}"
    return found[0]


def test_every_label_has_a_declared_reader() -> None:
    labels = {label for text in CORES.values() for label in re.findall(r'^\w*LABEL(?:_PREFIX)? = "(.+)"', text, re.M)}
    dns_labels = {SHORT_LABEL, CHECK_LABEL_PREFIX}
    assert labels - dns_labels - READERS.keys() == {"paper:"}, "only the body of this annex is a document"


def test_the_cores_parse_json_in_one_place() -> None:
    parsing = [file.name for file, text in CORES.items() if re.search(r"json\.(loads|decode|Decoder)\b", text)]
    assert parsing == ["untrusted_json.py"]


def test_only_the_deep_parts_of_json_are_dropped() -> None:
    for deep in DEEP:
        parsed = parse_json(b'{"known": [1, "[[{"], "later": %b}' % deep)
        assert parsed["known"] == [1, "[[{"]
        assert sum(map(str(parsed["later"]).count, "[{")) == MAX_DEPTH - 1
    wide = [[{"a": []}]] * 100
    assert parse_json(orjson.dumps(wide)) == wide


@pytest.mark.parametrize("siblings", [0, 1, 100])
def test_json_is_cut_exactly_below_the_deepest_level_whatever_stands_beside_it(siblings: int) -> None:
    def nested(levels: int, core: bytes) -> bytes:
        return b"[" + b"[]," * siblings + b"[" * (levels - 1) + core + b"]" * levels

    assert orjson.dumps(parse_json(nested(MAX_DEPTH, b"1"))) == nested(MAX_DEPTH, b"1")
    assert orjson.dumps(parse_json(nested(MAX_DEPTH + 1, b"1"))) == nested(MAX_DEPTH, b"null")


@pytest.mark.parametrize("declared", sorted(READERS))
def test_a_reader_takes_every_odd_body(mesh: MeshWithLiar, declared: str) -> None:
    read, (_, valid) = READERS[declared], example(mesh, declared)
    assert read(valid) != read(b"")
    assert all(read(deep) == read(b"") for deep in DEEP)
    for body in odd_bodies(valid):
        assert repr(read(body))


def test_an_unknown_field_is_ignored_however_deep_it_is(mesh: MeshWithLiar) -> None:
    differing = []
    for declared, read in READERS.items():
        _, valid = example(mesh, declared)
        # The names in `held-for` are claims, and not fields.
        has_fields = valid.startswith((b"[{", b"{")) and declared != "held-for"
        if has_fields and read(valid.replace(b"{", b'{"later":%b,' % DEEP[0], 1)) != read(valid):
            differing.append(declared)
    assert differing == []


@pytest.mark.slow
def test_a_deep_list_in_any_place_of_any_annex_harms_nobody(mesh: MeshWithLiar) -> None:
    for label, valid in mesh.examples.items():
        for body in variants(orjson.loads(valid), DEEP[:1]) if valid.startswith((b"[", b"{")) else DEEP[:1]:
            mesh.publish(label, body)
            mesh.ask_everything()
        mesh.publish(label, valid)


@pytest.mark.parametrize(("signed", "is_over"), [(-(2**63), True), (2**64 - 1, False)])
def test_rules_with_an_impossible_end_of_their_trial_count_as_in_earlier_releases(signed: int, is_over: bool) -> None:
    rules = unpack(zlib.compress(orjson.dumps({"text": RULES, "names": {}, "until": signed})))
    assert rules.text == RULES
    assert rules.until
    assert (datetime.fromtimestamp(rules.until, UTC).year < 2000) == is_over


@pytest.mark.long
def test_no_odd_annex_harms_anybody(mesh: MeshWithLiar) -> None:
    for label, valid in mesh.examples.items():
        read = next((read for declared, read in READERS.items() if label.startswith(declared)), bytes)
        # Other code sees only the result of the reader, so one body for each result is enough.
        for body in (*{repr(read(body)): body for body in odd_bodies(valid)}.values(), valid):
            mesh.publish(label, body)
            mesh.ask_everything()


@pytest.mark.long
def test_no_odd_setting_of_an_admin_harms_anybody() -> None:
    mesh = MeshWithLiar()
    for content in variants({"text": RULES.replace("all,", "a,"), "names": {"a": ["abc"]}, "until": 0}):
        mesh.sign_rules(content)
        mesh.ask_everything()
    for value in odd_bodies(write_tags(["web"], None, taken=["db"], earlier={"web": [["00", 1]]})):
        mesh.sign_setting(member_setting_name(mesh.liar.key), value)
        mesh.ask_everything()
    for value in odd_bodies(b"10.20.0.0/16"):
        mesh.sign_setting("ipv4", value)
        mesh.ask_everything()
