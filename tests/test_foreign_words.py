"""The words of another VPN get advice that works here."""

import pytest

from smeg.acl.parser import read
from smeg.config.values import bridge_switch


@pytest.mark.parametrize(
    ("name", "advice"),
    [
        ("autogroup:internet", "did you mean internet?"),
        ("autogroup:internet:*", "did you mean internet?"),
        ("autogroup:member", "use a tag"),
        ("autogroup:self:22", "use a tag"),
        ("ada@example.org", "user:NAME"),
        ("ada@github:22", "user:NAME"),
    ],
)
def test_autogroups_and_users_lead_to_their_counterparts(name, advice):
    ((_, message),) = read(f'allow: [{{from: all, to: "{name}"}}]').mistakes
    assert advice in message


@pytest.mark.parametrize("subnets", ["192.168.1.0/24", "10.0.0.0/8,2001:db8::/32"])
def test_a_subnet_in_advertise_routes_leads_to_share(subnets):
    with pytest.raises(ValueError, match="smeg-cli share"):
        bridge_switch(subnets)
