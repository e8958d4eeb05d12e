"""Whether systemd-networkd keeps the routing rules of other programs. The last of its configuration files decides
this."""

from importlib import resources

import pytest

from smeg.client.doctor.networkd import networkd_keeps_rules, tracks_own_rules
from smeg.edges.system.service import DROP_INS, NAME

SHIPPED = "# /etc/systemd/networkd.conf\n[Network]\n#ManageForeignRoutingPolicyRules=no\n"
NO, YES = "ManageForeignRoutingPolicyRules=no\n", "[Network]\nManageForeignRoutingPolicyRules = yes\n"


@pytest.mark.parametrize(
    ("configuration", "leaves"),
    [("", False), (SHIPPED, False), (SHIPPED + NO, True), (NO + YES, False), (YES + NO.replace("no", "False"), True)],
)
def test_the_last_word_counts(configuration: str, leaves: bool) -> None:
    assert networkd_keeps_rules(configuration) is leaves


def test_the_service_ships_a_drop_in_that_keeps_the_rules() -> None:
    (file,) = (file for path, file in DROP_INS[NAME].items() if path.startswith("networkd.conf.d/"))
    assert networkd_keeps_rules((resources.files("smeg.edges.system") / "units" / file).read_text())


@pytest.mark.parametrize(
    ("description", "tracks"),
    [
        ('{"RoutingPolicyRules": [{"Protocol": 2}, {"Protocol": 83}]}', True),
        ('{"RoutingPolicyRules": [{"Protocol": 2}]}', False),
        ('{"Interfaces": []}', False),
        ("", False),
    ],
)
def test_a_running_networkd_shows_whether_it_manages_the_rules(description: str, tracks: bool) -> None:
    assert tracks_own_rules(description) is tracks
