"""Each Compose example begins with its commands, which tests/machines/test_containers.py runs."""

import re

from tests.helpers.pasting import ROOT, blocks, section

GUIDE, HEADING = "docs/guides/docker.md", "Example topologies"


def test_the_guide_has_the_commands_of_the_first_example_and_links_to_all() -> None:
    files = (ROOT / "docs/examples").glob("*.yaml")
    commands = {file.name: "".join(re.findall(r"^#   (\S.*\n)", file.read_text(), re.MULTILINE)) for file in files}
    assert blocks(f"{GUIDE}#{HEADING}", "sh") == [commands["compose.yaml"]]
    linked = re.findall(r"\(\.\./examples/(\S+)\)", section(GUIDE, HEADING))
    assert sorted(linked) == sorted(name for name, text in commands.items() if text)
