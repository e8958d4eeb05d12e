"""Today's program passes every scenario script of the library, in today's version and in that of each release. Only
those with `speaks: release-3` are refused."""

from dataclasses import replace

import pytest

from scenarios.planned_runs import Run
from scenarios.run import play
from scenarios.script.files import library
from scenarios.script.model import Script
from scenarios.script.reading import parse
from scenarios.script.writing import write
from smeg.errors import LocalError
from tests.released.kept import RELEASES, each
from tests.scenarios.running import failed

pytestmark = pytest.mark.slow

NODES = 8
SEEDS = (1, 4)
LONG = frozenset({
    "two-homes", "udp-blocked", "one-family-only", "peers-lose-each-other", "slow-bridges", "ring-of-meshes",
    "far-away", "state-started-twice", "return-after-a-week", "one-way-partition", "even-split", "flapping-link",
    "rules-in-a-divided-mesh", "bridge-dies-without-a-second", "a-day-of-jobs", "jobs-cut-off",
    "crowded-peer-has-mishaps", "crowded-peers", "slow-relay", "own-dropout", "chain-of-meshes", "lossy-relay",
    "relay-drops-offloaded", "crowded-peer", "roaming-peer", "comings-and-goings", "corrupt-state", "return-too-late",
    "rules-of-an-evicted-admin", "late-leader", "all-short-of-time", "bad-weather",
})  # fmt: skip
"""Scripts that take longest or vary another one. `make test-slow` plays the others, with the first seed."""
MORE = {
    "return-after-a-week": 10, "slow-bridges": 10, "crowded-peer": 62, "crowded-peers": 34, "late-leader": 20,
    "always-late": 56, "crowded-peer-has-mishaps": 64, "all-short-of-time": 24,
}  # fmt: skip
"""Scripts that need more hosts than `NODES`."""
REFUSED = "jobs-beside-release-3"


def distinct_scripts() -> dict[str, Script]:
    """The scripts of today and of the releases, by name. Scripts that differ only in comments and descriptions count
    once."""
    texts = {path.stem: path.read_text() for path in library()}
    for release, name in each("scripts"):
        text = RELEASES[release]["scripts"][name]
        if "drawn" not in name and name != REFUSED and text not in texts.values():
            texts[f"{name}-of-release-{release}"] = text
    by_meaning: dict[str, tuple[str, Script]] = {}
    for name, text in texts.items():
        script = parse(text, name)
        by_meaning.setdefault(write(replace(script, name="", about="")), (name, script))
    return dict(by_meaning.values())


SCRIPTS = distinct_scripts()


def marks(name: str, seed: int) -> list[pytest.MarkDecorator]:
    return [pytest.mark.long] if name in LONG or "-of-release" in name or seed != SEEDS[0] else []


@pytest.mark.parametrize(
    ("name", "seed"), [pytest.param(name, seed, marks=marks(name, seed)) for name in SCRIPTS for seed in SEEDS]
)
def test_all_expectations_hold(name: str, seed: int) -> None:
    nodes = MORE.get(name.partition("-of-release")[0], NODES)
    done, _ = play(Run(SCRIPTS[name], nodes, seed, "simulated"), quiet=True)
    assert failed(done) == []


@pytest.mark.parametrize("release", [release for release, name in each("scripts") if name == REFUSED])
def test_a_script_with_hosts_of_release_3_is_refused_with_the_reason(release: int) -> None:
    with pytest.raises(LocalError, match=r"release-3.* no longer"):
        parse(RELEASES[release]["scripts"][REFUSED], REFUSED)
