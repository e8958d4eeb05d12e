"""No name that a release had goes, and every call stays valid. `smeg/moved.txt` brings back what has moved, and
`smeg/compat/` what the product no longer needs. A new parameter or field has a default, and comes last."""

from pathlib import Path

import pytest

import smeg
from smeg.cli.membership.invite import invite
from tests.released import surface
from tests.released.kept import NEWEST, RELEASES, since

pytestmark = pytest.mark.slow
LOST = {line for line in Path(__file__).with_name("lost_in_release_8.txt").read_text().splitlines() if line[0] != "#"}


@pytest.mark.parametrize("release", [*since(7)[:-1], pytest.param(NEWEST, marks=pytest.mark.also_quick)])
def test_every_name_and_call_is_kept(release):
    broken, lost = surface.breaks(RELEASES[release]["surface"]["python"]), LOST if release == 7 else set()
    assert broken.keys() <= lost, "\n".join(f"{path}: {why}" for path, why in broken.items() if path not in lost)
    assert lost <= broken.keys(), "each exception is needed"


def changed_defaults(release):
    today = surface.option_defaults()
    changed = sorted(RELEASES[release]["surface"]["options"].items() - today.items())
    return [f"{option}: was {before}, and is {today.get(option, 'gone')}" for option, before in changed]


@pytest.mark.also_quick
@pytest.mark.parametrize("release", since(7))
def test_every_option_keeps_its_default(release):
    changed = changed_defaults(release)
    assert not changed, "\n".join(changed)


def test_a_changed_default_of_an_option_is_noticed(monkeypatch):
    monkeypatch.setattr(next(each for each in invite.params if each.name == "uses"), "default", 2)
    assert "smeg-cli invite --uses: was 1, and is 2" in changed_defaults(NEWEST)


SOURCE = """
LIMIT = 1
class Queue:
    def __init__(self): self.size = 0
    def __len__(self): ...
    def put(self, item, wait=True): ...
def _helper(): ...
"""


@pytest.mark.parametrize(
    ("old", "new", "broken"),
    [
        ("LIMIT", "MAXIMUM", ["LIMIT"]), ("Queue", "Stack", ["Queue"]), ("put", "add", ["Queue.put"]),
        ("size", "count", ["Queue.size"]), ("__len__", "length", ["Queue.__len__"]), ("item", "value", ["Queue.put"]),
        ("True", "False", ["Queue.put"]), ("__init__(self", "__init__(self, limit", ["Queue"]),
        ("True", "True, timeout=None", []), ("_helper", "_other", []),
    ],
)  # fmt: skip
def test_a_change_is_noticed_if_it_breaks_a_program(old, new, broken, tmp_path, monkeypatch):
    before, after = f"before_{tmp_path.name}", f"after_{tmp_path.name}"
    (tmp_path / f"{before}.py").write_text(SOURCE)
    (tmp_path / f"{after}.py").write_text(SOURCE.replace(old, new))
    monkeypatch.setattr("smeg.__path__", [*smeg.__path__, str(tmp_path)])
    recorded = {path.replace(before, after): surface.describe(path) for path in surface.paths_in(f"smeg.{before}")}
    assert [path.partition(":")[2] for path in surface.breaks(recorded)] == broken
