"""A new member accepts the domains in its command, but takes none from another mesh."""

import json
from pathlib import Path

import pytest

from tests.helpers.loopback import daemon_factory
from tests.helpers.nodes import all_at_once

pytestmark = pytest.mark.slow


def test_joining_accepts_the_given_domains_unless_another_mesh_has_them(tmp_path: Path) -> None:
    with daemon_factory() as make:
        admin, laptop = make(tmp_path / "admin"), make(tmp_path / "laptop")
        all_at_once([admin.start, laptop.start])
        admin.ask("new-mesh", name="work")
        laptop.ask("new-mesh", name="home")
        laptop.ask("accept-domain", mesh="home", domain="family.example")

        options = [f"--accept-names={each}" for each in ("family.example", "nas.family.example", "Corp.Example")]
        status, stdout, _ = laptop.cli("join-mesh", "-", *options, input=admin.invite("work"))

        answer = json.loads(stdout)
        assert (status, answer["accepted_names"]) == (3, ["corp.example"])
        assert [each["code"] for each in answer["refused_names"]] == ["name-taken"] * 2
        accepted = {mesh: laptop.ask("list-names", mesh=mesh)["accepted"] for mesh in ("home", "work")}
        assert accepted == {"home": ["family.example"], "work": ["corp.example"]}
