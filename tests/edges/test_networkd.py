"""Whether systemd-networkd keeps the routing rules of other programs. The last of its configuration files decides
this."""

import pytest

from smeg.client.doctor.host_facts import networkd_keeps_rules

SHIPPED = "# /etc/systemd/networkd.conf\n[Network]\n#ManageForeignRoutingPolicyRules=no\n"
NO, YES = "ManageForeignRoutingPolicyRules=no\n", "[Network]\nManageForeignRoutingPolicyRules = yes\n"


@pytest.mark.parametrize(
    ("configuration", "leaves"),
    [("", False), (SHIPPED, False), (SHIPPED + NO, True), (NO + YES, False), (YES + NO.replace("no", "False"), True)],
)
def test_the_last_word_counts(configuration: str, leaves: bool) -> None:
    assert networkd_keeps_rules(configuration) is leaves
