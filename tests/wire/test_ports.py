"""The manual names the same ports as the messages."""

import re
from pathlib import Path

import pytest

from smeg.wire.ports import in_words, inviter_ports, peer_ports

ROOT = Path(__file__).parents[2]


def test_each_mesh_adds_its_ports() -> None:
    ports = peer_ports(443, [51821, 51820], [51820, 0, 51821])
    assert in_words(ports) == "TCP ports 443, 51820 and 51821 and UDP ports 51820 and 51821"
    assert in_words(peer_ports(0, [51820])) == "UDP port 51820"


def test_the_table_of_ports_has_the_required_ones() -> None:
    rows = re.findall(r"^\| (TCP|UDP) (\d+) \|(.*)", (ROOT / "docs/guides/install.md").read_text(), re.MULTILINE)
    required = {(protocol.lower(), int(number)) for protocol, number, text in rows if "optional" not in text}
    assert required == set(inviter_ports())


@pytest.mark.parametrize(
    "page", ["README.md", "docs/start/tutorial.md", "docs/guides/firewall.md", "docs/guides/nat-traversal.md"]
)
def test_the_pages_for_the_first_machine_list_all_its_ports(page: str) -> None:
    assert in_words(inviter_ports()) in " ".join((ROOT / page).read_text().split())
