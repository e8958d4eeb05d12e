"""When `up` and `doctor` say that a mesh works only in one network."""

import pytest

from smeg.client.configuring import default_config
from smeg.client.doctor.lan_only_meshes import lan_only_warning
from smeg.config.values import parse_public_endpoint
from smeg.util.replacing import replace

PI = {"role": "peer", "endpoints": ["192.168.1.10:51821"]}
CLIENT = {"role": "client", "endpoints": []}


def test_with_only_private_peers_the_hint_names_all_ports_and_the_option():
    public_client = {"role": "client", "endpoints": ["203.0.113.9:51820"], "last_endpoint": "192.168.1.30:51820"}
    message, hint = lan_only_warning("home", [PI, public_client], replace(default_config(), gossip_port=443))
    assert message.endswith("works only in the network of 192.168.1.10")
    assert "TCP ports 443 and 51821 and UDP port 51821" in hint
    assert "--public-endpoint" in hint


def test_a_public_ipv6_address_may_or_may_not_work():
    message, _ = lan_only_warning(
        "home", [{**PI, "endpoints": [*PI["endpoints"], "[2001:db8::1]:1"]}], default_config()
    )
    assert "only over IPv6" in message


@pytest.mark.parametrize(
    "members",
    [
        [],
        [PI, {"role": "peer", "endpoints": ["203.0.113.7:51820"]}],
        [{**PI, "endpoints": ["home.example.org:51820", *PI["endpoints"]]}],
        [{**PI, "endpoints": ["[2001:db8::1]:51820"]}],
        [{**PI, "found_at": "203.0.113.7:51820"}, CLIENT],
        [PI, {**CLIENT, "last_endpoint": "198.51.100.3:40000"}],
    ],
)
def test_nothing_is_said_if_a_public_address_is_published_or_in_use(members):
    assert lan_only_warning("home", members, default_config()) is None


def test_nothing_is_said_if_the_user_has_chosen_the_address():
    assert (
        lan_only_warning("home", [PI], replace(default_config(), public_endpoint=(parse_public_endpoint("10.0.0.1"),)))
        is None
    )
