"""firewalld is not reloaded while its runtime settings differ from the permanent ones."""

import pytest

from smeg.edges.firewalls.firewall_cmd import _parse_settings


@pytest.mark.parametrize(
    ("runtime", "permanent", "is_same"),
    [
        ("forward: no\n  masquerade: yes", "forward: yes\n  masquerade: no", False),
        ("rule source A destination B drop", "rule source B destination A drop", False),
        ("rule A drop\n\trule B accept", "rule B accept\n\trule A drop", True),
        ("interfaces: eth0\n  services: ssh dns\n\t\n", "interfaces:\n  services: dns ssh", True),
    ],
)
def test_settings_are_compared_line_by_line(runtime: str, permanent: str, is_same: bool) -> None:
    running, saved = (_parse_settings(f"public\n  {each}\nwork") for each in (runtime, permanent))
    assert (running == saved) == is_same
